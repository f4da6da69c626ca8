{{- if and (include "sabot.hasJob" .) .Values.httpSources.ports }}
{{- if not .Values.container.enabled }}
# Routes to any coordinator, which relays each connection to the worker that reads the source.
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "sabot.name" . }}-source
  labels: {{- include "sabot.labels" . | nindent 4 }}
  {{- with .Values.httpSources.service.annotations }}
  annotations: {{- include "sabot.strings" . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.httpSources.service.type }}
  selector: {{- include "sabot.selector" . | nindent 4 }}
    app.kubernetes.io/component: {{ ternary "job" "coordinator" .Values.container.enabled }}
  ports:
    {{- range .Values.httpSources.ports }}
    - {name: source-{{ . }}, port: {{ . }}, targetPort: source-{{ . }}}
    {{- end }}
{{- end }}
