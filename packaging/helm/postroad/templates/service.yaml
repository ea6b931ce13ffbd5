apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "postroad.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  {{- if ne .Values.service.type "ClusterIP" }}
  externalTrafficPolicy: {{ .Values.service.externalTrafficPolicy }}
  {{- end }}
  selector: {{- include "postroad.labels" . | nindent 4 }}
  ports:
    {{- range $protocol, $port := include "postroad.ports" . | fromYaml }}
    - { name: {{ $protocol }}, port: {{ $port }}, targetPort: {{ $protocol }} }
    {{- end }}
