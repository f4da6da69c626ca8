{{- if .Values.httpSource.port }}
{{- if or .Values.autoscaling.enabled (gt (int .Values.workers.replicas) 1) }}
{{- fail "only the worker that reads an HTTP source listens: set workers.replicas to 1, without autoscaling" }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "sabot.name" . }}-source
  labels: {{- include "sabot.labels" . | nindent 4 }}
  {{- with .Values.httpSource.service.annotations }}
  annotations: {{- include "sabot.strings" . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.httpSource.service.type }}
  selector: {{- include "sabot.selector" . | nindent 4 }}
    app.kubernetes.io/component: worker
  ports: [{name: source, port: {{ .Values.httpSource.port }}, targetPort: source}]
{{- end }}
