{{- $scheme := ternary "HTTPS" "HTTP" .Values.tls.enabled -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "postroad.labels" . | nindent 4 }}
spec:
  # A second replica would be another broker of the same name.
  replicas: 1
  # In order, a pod that never gets ready would not be replaced by a rollback.
  podManagementPolicy: Parallel
  serviceName: {{ .Release.Name }}
  selector:
    matchLabels: {{- include "postroad.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "postroad.labels" . | nindent 8 }}
      annotations:
        checksum/config: {{ include (print .Template.BasePath "/config.yaml") . | sha256sum }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: postroad
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          args: [serve, --config, /etc/postroad/postroad.toml, --log-json]
          ports:
            {{- range $protocol, $port := include "postroad.ports" . | fromYaml }}
            - { name: {{ $protocol }}, containerPort: {{ $port }} }
            {{- end }}
          # /healthz answers during a recovery, however long that takes.
          startupProbe:
            httpGet: { path: /healthz, port: http, scheme: {{ $scheme }} }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /healthz, port: http, scheme: {{ $scheme }} }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: {{ $scheme }} }
            timeoutSeconds: 6
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: config, mountPath: /etc/postroad/postroad.toml, subPath: postroad.toml }
            - { name: secrets, mountPath: /etc/postroad/secrets }
            {{- if .Values.tls.enabled }}
            - { name: tls, mountPath: /etc/postroad/tls }
            {{- end }}
      volumes:
        - name: config
          configMap: { name: {{ .Release.Name }} }
        - name: secrets
          secret: { secretName: {{ required "set passwordSecret: a Secret with the key 'admin'" .Values.passwordSecret }} }
        {{- if .Values.tls.enabled }}
        - name: tls
          secret: { secretName: {{ required "set tls.secret: a Secret with tls.crt and tls.key" .Values.tls.secret }} }
        {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.storage.size }} }
