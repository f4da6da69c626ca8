{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "sabot.name" . }}
  labels: {{- include "sabot.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "sabot.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "sabot.selector" . | nindent 14 }}
            {{- if .Values.sql.enabled }}
            matchExpressions: [{key: app.kubernetes.io/component, operator: NotIn, values: [sql]}]
            {{- end }}
      ports: [{port: control}]
    {{- if or .Values.sql.enabled .Values.container.enabled }}
    - ports: [{port: postgres}]
      {{- with .Values.networkPolicy.sqlFrom }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- range .Values.httpSources.ports }}
    - ports: [{port: {{ . }}}]
      {{- with $.Values.networkPolicy.sourceFrom }}
      from:
        - podSelector: # for the relay
            matchLabels: {{- include "sabot.selector" $ | nindent 14 }}
              app.kubernetes.io/component: coordinator
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    - ports: [{port: http}]
      {{- with .Values.networkPolicy.httpFrom }}
      from:
        {{- if $.Values.sql.enabled }}
        - podSelector: # for fresh reads
            matchLabels: {{- include "sabot.selector" $ | nindent 14 }}
              app.kubernetes.io/component: sql
        {{- end }}
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
