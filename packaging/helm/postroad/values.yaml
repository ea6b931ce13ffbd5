image:
  # The chart of a release names its image. Otherwise: where you pushed the image of packaging/Containerfile.
  repository: postroad
  # The default is the chart's appVersion.
  tag: ""
  pullSecrets: []

# Unique in your network of brokers. The default is the name of the release.
brokerName: ""

# 1: a single broker. 3: a cluster, which survives the loss of one pod or volume. 5 survive the loss of two.
# Before you lower it, remove the members: see "Kubernetes" in the manual.
replicas: 1

cluster:
  # "required": one member per topologyKey. "preferred": the same where possible.
  antiAffinity: required
  topologyKey: kubernetes.io/hostname
  # Member N is reached at RELEASE-N.DOMAIN. The default is RELEASE-members.NAMESPACE.svc. The certificate must be valid for *.DOMAIN.
  domain: ""
  # [cluster] site, for disaster recovery.
  site: ""
  # Members of another site, as HOST:PORT. With these, this release joins that cluster, and never founds one.
  join: []
  # [cluster] min_voters with three or more replicas. 0 leaves the key out.
  minVoters: 2
  # Further keys of the table [cluster].
  config: ""

# A Secret with the key `admin`: the administrator's password. Its other keys are files in `secrets/` too, for users of `config`.
passwordSecret: ""

tls:
  # false: passwords and messages cross the network unencrypted.
  enabled: true
  # A Secret with `tls.crt` and `tls.key`, as cert-manager writes it. The broker takes a renewed one without a restart.
  secret: ""
  # Keys of that Secret with the authorities of neighbours and of clients, such as `ca.crt`.
  caKey: ""
  clientCaKey: ""
  # A name in the certificate, for the PodMonitor and for commands in a single broker's pod. The default is the name of the release.
  serverName: ""

# Besides HTTP: amqp, mqtt, stomp, openwire. Each has its usual port.
protocols: [amqp]

# Further keys of the [[listener]] of a protocol, as in `openwire: 'dialect = "activemq"'`.
listenerConfig: {}

# "[::]" where pods have IPv6.
listenAddress: 0.0.0.0

# Further keys of the table [broker].
brokerConfig: ""

# Further tables of postroad.toml: queues, channels, joins, links, users, traces. A change restarts the pods, and applies once all have restarted.
# Queues have the redelivery backoff of `postroad init`, unless this has a table [defaults.queue].
config: ""

# Environment variables of the broker, as in a container's specification. `password_env` in `config` reads a secret from one.
env: []
envFrom: []

service:
  type: ClusterIP
  # For NodePort and LoadBalancer. Local keeps the clients' addresses, by which wrong logins are slowed down.
  externalTrafficPolicy: Local
  annotations: {}

storage:
  size: 20Gi
  className: ""

resources:
  requests: { cpu: 500m, memory: 1Gi }
  # With `limits: { memory: 1Gi }` the broker's limits for memory follow that one.

# The user and group id of the pods: a number, "assigned" to leave them to the platform, or "auto": assigned on OpenShift, else 65532.
userId: auto

# For the Prometheus Operator.
podMonitor:
  enabled: false
  # A Secret with `username` and `password` of a user who may view the broker.
  secret: ""
  labels: {}

# For `helm template` only: a pod that runs one command, such as `backup`, `restore` or `recover`.
task:
  args: []
  # Volume claims by their directory, as in `data: data-hamburg-0`.
  claims: {}

podAnnotations: {}
nodeSelector: {}
tolerations: []
