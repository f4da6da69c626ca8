{{- if include "sabot.hasJob" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "sabot.name" . }}
  labels: {{- include "sabot.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- if not .Values.tokenSecret }}
---
# Kubernetes fills in the token below, so every rendering is the same and contains no secret. No pod runs as this
# account. Never grant it any permissions.
{{- /* A random token would change with every sync of Argo CD, one derived from the values would be guessable, and a
hook would need permission to write secrets. */}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "sabot.secret" . }}
  labels: {{- include "sabot.labels" . | nindent 4 }}
automountServiceAccountToken: false
---
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  name: {{ include "sabot.secret" . }}
  labels: {{- include "sabot.labels" . | nindent 4 }}
  annotations: {kubernetes.io/service-account.name: {{ include "sabot.secret" . }}}
{{- end }}
{{- if .Values.jobFile }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "sabot.name" . }}-job
  labels: {{- include "sabot.labels" . | nindent 4 }}
data:
  job.sql: {{ .Values.jobFile | quote }}
{{- end }}
{{- end }}
