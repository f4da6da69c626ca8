{{- if and (include "sabot.hasJob" .) .Values.httpSources.ports }}
# Routes to the leading coordinator, which relays each connection to the worker that reads the source.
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
    app.kubernetes.io/component: coordinator
  ports:
    {{- range .Values.httpSources.ports }}
    - {name: source-{{ . }}, port: {{ . }}, targetPort: source-{{ . }}}
    {{- end }}
{{- end }}
