{{- if .Values.serviceMonitor.enabled }}
# Lists all pods, including those that are not ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "sabot.name" . }}-metrics
  labels: {{- include "sabot.labels" . | nindent 4 }}
    app.kubernetes.io/component: metrics
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "sabot.selector" . | nindent 4 }}
  ports: [{name: http, port: 8080, targetPort: http}]
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "sabot.name" . }}
  labels: {{- include "sabot.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- include "sabot.strings" . | nindent 4 }}
    {{- end }}
spec:
  jobLabel: app.kubernetes.io/name # the alert SabotDown looks for job="sabot"
  selector:
    matchLabels: {{- include "sabot.selector" . | nindent 6 }}
      app.kubernetes.io/component: metrics
  endpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      {{- if .Values.container.enabled }}
      scheme: https
      tlsConfig: {insecureSkipVerify: true} # no certificate names the pod's address
      {{- end }}
      {{- with .Values.serviceMonitor.tokenSecret }}
      authorization: {credentials: {name: {{ . }}, key: token}}
      {{- end }}
{{- end }}
