{{- $sql := .Values.sql }}
{{- $name := printf "%s-sql" (include "sabot.name" .) }}
{{- if $sql.enabled }}
{{- /* Without a job file, the job's image holds a Go program, which has no command sql. */}}
{{- $image := include (ternary "sabot.defaultImage" "sabot.image" (empty .Values.jobFile)) . }}
# The server only reads, so it gets none of the job's credentials.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- include "sabot.labels" . | nindent 4 }}
  {{- with $sql.serviceAccount.annotations }}
  annotations: {{- include "sabot.strings" . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- include "sabot.labels" . | nindent 4 }}
spec:
  replicas: {{ $sql.replicas }}
  selector:
    matchLabels: {{- include "sabot.selector" . | nindent 6 }}
      app.kubernetes.io/component: sql
  template:
    metadata:
      labels: {{- include "sabot.labels" . | nindent 8 }}
        app.kubernetes.io/component: sql
        {{- with .Values.podLabels }}
        {{- include "sabot.strings" . | nindent 8 }}
        {{- end }}
      {{- $annotations := merge (dict "checksum/script" (sha256sum $sql.script)) $sql.podAnnotations }}
      annotations: {{- include "sabot.strings" $annotations | nindent 8 }}
    spec:
      serviceAccountName: {{ $name }}
      {{- include "sabot.pod" . | nindent 6 }}
      containers:
        - name: sql
          image: {{ $sql.image | default $image }}
          {{- include "sabot.process" . | nindent 10 }}
          args:
            - sql
            - --listen=0.0.0.0:5432
            - --http=0.0.0.0:8080
            - {{ printf "--bucket=%s" .Values.bucket | quote }}
            - --file=/etc/sabot/script/server.sql
            - --password-file=/etc/sabot/users/passwords
            - --tls-cert=/etc/sabot/tls/tls.crt
            - --tls-key=/etc/sabot/tls/tls.key
          env:
            - {name: TMPDIR, value: /tmp} # for cursors
            - {name: XDG_CACHE_HOME, value: /tmp} # for the disk cache
            {{- with .Values.serviceMonitor.tokenSecret }}
            - name: SABOT_HTTP_TOKEN
              valueFrom: {secretKeyRef: {name: {{ . }}, key: token}}
            {{- end }}
            {{- range $flag, $value := $sql.parameters }}
            - {name: SABOT_{{ $flag | upper | replace "-" "_" }}, value: {{ include "sabot.string" $value }}}
            {{- end }}
            {{- with $sql.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with $sql.envFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          ports: [{name: postgres, containerPort: 5432}, {name: http, containerPort: 8080}]
          readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 5, timeoutSeconds: 5}
          resources: {{- toYaml $sql.resources | nindent 12 }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: script, mountPath: /etc/sabot/script, readOnly: true}
            - {name: users, mountPath: /etc/sabot/users, readOnly: true}
            - {name: tls, mountPath: /etc/sabot/tls, readOnly: true}
            {{- with $sql.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: script, configMap: {name: {{ $name }}}}
        - name: users
          secret: {secretName: {{ required "set sql.passwordSecret to the secret with the password file" $sql.passwordSecret }}}
        - name: tls
          secret: {secretName: {{ required "set sql.tlsSecret to the secret with the certificate" $sql.tlsSecret }}}
        {{- with $sql.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "sabot.labels" . | nindent 4 }}
data:
  server.sql: {{ $sql.script | quote }}
{{- end }}
{{- if or $sql.enabled .Values.container.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "sabot.labels" . | nindent 4 }}
  {{- with $sql.service.annotations }}
  annotations: {{- include "sabot.strings" . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $sql.service.type }}
  {{- if gt (int $sql.replicas) 1 }}
  sessionAffinity: ClientIP # a cancel request is a new connection, which must reach the same pod
  {{- end }}
  selector: {{- include "sabot.selector" . | nindent 4 }}
    app.kubernetes.io/component: {{ ternary "sql" "job" $sql.enabled }}
  ports: [{name: postgres, port: 5432, targetPort: postgres}]
{{- end }}
