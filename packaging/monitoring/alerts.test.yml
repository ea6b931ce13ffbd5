rule_files: [alerts.yml]
tests:
  - name: a link that an operator has stopped is no alert
    interval: 1m
    input_series:
      - { series: 'postroad_link_up{instance="a", link="cut"}', values: 1 0x9 }
      - { series: 'postroad_link_enabled{instance="a", link="cut"}', values: 1x10 }
      - { series: 'postroad_link_up{instance="a", link="stopped"}', values: 0x10 }
      - { series: 'postroad_link_enabled{instance="a", link="stopped"}', values: 0x10 }
    alert_rule_test:
      - { eval_time: 3m, alertname: PostroadLinkCut }
      - eval_time: 8m
        alertname: PostroadLinkCut
        exp_alerts:
          - exp_labels: { severity: critical, instance: a, link: cut }
            exp_annotations: { summary: Link cut of a is cut, description: "Run 'postroad link list' for the reason." }
