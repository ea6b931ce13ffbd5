apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "postroad.labels" . | nindent 4 }}
data:
  postroad.toml: |
    [broker]
    name = {{ .Values.brokerName | default .Release.Name | quote }}
    data_dir = "/data/broker"
    {{- .Values.brokerConfig | nindent 4 }}

    [[user]]
    name = "admin"
    groups = ["admin"]
    password_file = "secrets/admin"
    {{- range $protocol, $port := include "postroad.ports" . | fromYaml }}

    [[listener]]
    protocol = "{{ $protocol }}"
    address = "{{ $.Values.listenAddress }}:{{ $port }}"
    tls = {{ $.Values.tls.enabled }}
    {{- with get $.Values.listenerConfig $protocol }}{{ . | nindent 4 }}{{ end }}
    {{- end }}
    {{- if include "postroad.clustered" . }}
    {{- $members := list }}
    {{- range until (int .Values.replicas) }}
    {{- $members = append $members (printf "%s-%d.%s:8161" $.Release.Name . (include "postroad.domain" $)) }}
    {{- end }}

    [cluster]
    join = {{ concat $members .Values.cluster.join | toJson }}
    bootstrap = {{ empty .Values.cluster.join }}
    {{- if and (ge (int .Values.replicas) 3) (gt (int .Values.cluster.minVoters) 0) (not (regexMatch "(?m)^[^#\n]*min_voters" .Values.cluster.config)) }}
    min_voters = {{ int .Values.cluster.minVoters }}
    {{- end }}
    {{- with .Values.cluster.site }}
    site = {{ . | quote }}
    {{- end }}
    {{- .Values.cluster.config | nindent 4 }}
    {{- end }}
    {{- if .Values.tls.enabled }}

    [tls]
    certificate = "tls/tls.crt"
    key = "tls/tls.key"
    {{- if and (include "postroad.clustered" .) (not .Values.tls.caKey) }}
    {{- fail "set tls.caKey: the members of a cluster verify each other's certificates with it" }}
    {{- end }}
    {{- with .Values.tls.caKey }}
    ca = "tls/{{ . }}"
    {{- end }}
    {{- with .Values.tls.clientCaKey }}
    client_ca = "tls/{{ . }}"
    {{- end }}
    {{- end }}
    {{- if not (regexMatch "(?m)^\\s*\\[\\s*defaults\\s*(\\.\\s*queue\\s*)?\\]" .Values.config) }}

    [defaults.queue]
    redelivery_delay = "1s"
    redelivery_multiplier = 2.0
    max_redelivery_delay = "1m"
    {{- end }}
    {{- .Values.config | nindent 4 }}
