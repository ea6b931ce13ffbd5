{{- $monitor := .Values.podMonitor | default dict }}
{{- if $monitor.enabled }}
{{- $secret := required "set podMonitor.secret: a Secret with the keys 'username' and 'password'" $monitor.secret }}
# Each pod is a target, because only the leader reports queues and alarms.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{ merge (include "postroad.labels" . | fromYaml) ($monitor.labels | default dict) | toJson }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "postroad.labels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      basicAuth:
        username: { name: {{ $secret }}, key: username }
        password: { name: {{ $secret }}, key: password }
      {{- if .Values.tls.enabled }}
      scheme: https
      tlsConfig:
        serverName: {{ include "postroad.host" . | quote }}
        {{- with .Values.tls.caKey }}
        ca: { secret: { name: {{ $.Values.tls.secret }}, key: {{ . }} } }
        {{- end }}
      {{- end }}
{{- end }}
