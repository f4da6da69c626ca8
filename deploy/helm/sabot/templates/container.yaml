{{- if .Values.container.enabled }}
{{- $sql := .Values.sql }}
{{- if not .Values.jobFile }}
{{- fail "container.enabled needs jobFile, because only the sabot program has the SQL server" }}
{{- end }}
{{- if or $sql.enabled .Values.autoscaling.enabled }}
{{- fail "one container has its own SQL server and no workers: turn off sql.enabled and autoscaling.enabled" }}
{{- end }}
{{- if and .Values.serviceMonitor.enabled (not .Values.serviceMonitor.tokenSecret) }}
{{- fail "the metrics of one container need a token: set serviceMonitor.tokenSecret" }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "sabot.name" . }}-job
  labels: {{- include "sabot.labels" . | nindent 4 }}
spec:
  replicas: 1
  # Beside the old pod, the new one would be a ready standby, and the rollout would succeed before it had tried to
  # resume the job.
  strategy: {type: Recreate}
  selector:
    matchLabels: {{- include "sabot.selector" . | nindent 6 }}
      app.kubernetes.io/component: job
  template:
    metadata:
      labels: {{- include "sabot.labels" . | nindent 8 }}
        app.kubernetes.io/component: job
        {{- with .Values.podLabels }}
        {{- include "sabot.strings" . | nindent 8 }}
        {{- end }}
      {{- include "sabot.annotations" . | nindent 6 }}
    spec:
      serviceAccountName: {{ include "sabot.name" . }}
      {{- include "sabot.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: 120 # a last checkpoint may take 90 seconds
      containers:
        - name: job
          {{- include "sabot.container" . | nindent 10 }}
          args:
            - run
            - --wait # an evicted pod may still hold the lease
            - --cache-dir=/cache
            - --sql=0.0.0.0:5432
            - --password-file=/etc/sql/users/passwords
            {{- if $sql.tlsSecret }}
            - --tls-cert=/etc/sql/tls/tls.crt
            - --tls-key=/etc/sql/tls/tls.key
            {{- else }}
            - --tls-cert=self-signed
            {{- end }}
          env: {{- include "sabot.env" . | nindent 12 }}
            - name: SABOT_HTTP_TOKEN
              valueFrom: {secretKeyRef: {name: {{ .Values.serviceMonitor.tokenSecret | default (include "sabot.secret" .) }}, key: token}}
          ports: [{name: postgres, containerPort: 5432}, {name: http, containerPort: 8080}
            {{- range .Values.httpSources.ports }}, {name: source-{{ . }}, containerPort: {{ . }}}{{ end }}]
          # This stays up while the job fails or the bucket is down, so that clients get the last rows or the cause.
          readinessProbe: {httpGet: {path: /startupz, port: http}, periodSeconds: 5, timeoutSeconds: 5}
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{- toYaml .Values.container.resources | nindent 12 }}
          volumeMounts: {{- include "sabot.mounts" . | nindent 12 }}
            - {name: cache, mountPath: /cache}
            - {name: sql-users, mountPath: /etc/sql/users, readOnly: true}
            {{- if $sql.tlsSecret }}
            - {name: sql-tls, mountPath: /etc/sql/tls, readOnly: true}
            {{- end }}
      volumes: {{- include "sabot.volumes" . | nindent 8 }}
        - {name: cache, emptyDir: {}}
        - name: sql-users
          secret: {secretName: {{ required "set sql.passwordSecret to the secret with the password file" $sql.passwordSecret }}}
        {{- with $sql.tlsSecret }}
        - {name: sql-tls, secret: {secretName: {{ . }}}}
        {{- end }}
{{- end }}
