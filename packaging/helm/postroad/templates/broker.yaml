{{- $scheme := ternary "HTTPS" "HTTP" .Values.tls.enabled -}}
{{- $clustered := include "postroad.clustered" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "postroad.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  # In order, a pod that never gets ready would not be replaced by a rollback, and the members of a cluster would wait for each other.
  podManagementPolicy: Parallel
  serviceName: {{ .Release.Name }}{{ if $clustered }}-members{{ end }}
  {{- if $clustered }}
  # A restarted member catches up before the next one stops.
  minReadySeconds: 10
  {{- end }}
  selector:
    matchLabels: {{- include "postroad.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "postroad.labels" . | nindent 8 }}
      annotations:
        # Only a pod with an empty volume uses `join`, so scaling restarts no member.
        checksum/config: {{ regexReplaceAll "(?m)^ *join = \\[\".*$" (include (print .Template.BasePath "/config.yaml") .) "" | sha256sum }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      {{- if $clustered }}
      {{- $apart := dict "topologyKey" .Values.cluster.topologyKey "labelSelector" (dict "matchLabels" (include "postroad.labels" . | fromYaml)) }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.cluster.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $apart }}]
          {{- else if eq .Values.cluster.antiAffinity "preferred" }}
          preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, podAffinityTerm: {{ toJson $apart }} }]
          {{- else }}
          {{- fail "cluster.antiAffinity must be required or preferred" }}
          {{- end }}
      {{- end }}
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
          {{- $env := .Values.env }}
          {{- if $clustered }}
          {{- $own := list
            (dict "name" "POD_NAME" "valueFrom" (dict "fieldRef" (dict "fieldPath" "metadata.name")))
            (dict "name" "POSTROAD_ADVERTISE" "value" (printf "$(POD_NAME).%s:8161" (include "postroad.domain" .)))
            (dict "name" "POSTROAD_USER" "value" "admin")
            (dict "name" "POSTROAD_PASSWORD" "valueFrom" (dict "secretKeyRef" (dict "name" .Values.passwordSecret "key" "admin"))) }}
          {{- /* For commands that are run with `kubectl exec`. */}}
          {{- $own = append $own (dict "name" "POSTROAD_URL" "value" (printf "%s://$(POSTROAD_ADVERTISE)" (lower $scheme))) }}
          {{- if .Values.tls.enabled }}
          {{- $own = append $own (dict "name" "POSTROAD_CA" "value" (printf "/etc/postroad/tls/%s" .Values.tls.caKey)) }}
          {{- end }}
          {{- $env = concat $own $env }}
          {{- end }}
          env: {{ toJson $env }}
          envFrom: {{ toJson .Values.envFrom }}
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
