{{- if include "sabot.hasCluster" . }}
{{- if gt (int .Values.autoscaling.min) (int .Values.autoscaling.max) }}
{{- fail "autoscaling.min exceeds autoscaling.max: raise the maximum too" }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "sabot.name" . }}-coordinator
  labels: {{- include "sabot.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.coordinators.replicas }}
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  selector:
    matchLabels: {{- include "sabot.selector" . | nindent 6 }}
      app.kubernetes.io/component: coordinator
  template:
    metadata:
      labels: {{- include "sabot.labels" . | nindent 8 }}
        app.kubernetes.io/component: coordinator
        {{- with .Values.podLabels }}
        {{- include "sabot.strings" . | nindent 8 }}
        {{- end }}
      {{- with include "sabot.annotations" . }}
      {{- . | nindent 6 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "sabot.name" . }}
      {{- include "sabot.pod" . | nindent 6 }}
      # Standbys on other nodes survive the leader's node.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "sabot.selector" . | nindent 14 }}
              app.kubernetes.io/component: coordinator
      containers:
        - name: coordinator
          {{- include "sabot.container" . | nindent 10 }}
          args:
            - coordinator
            - --listen=0.0.0.0:7070
            - --min-workers={{ .Values.autoscaling.min }}
            - --max-workers={{ .Values.autoscaling.max }}
            {{- range $name, $port := .Values.httpSources.ports }}
            - {{ printf "--relay=%s=0.0.0.0:%d" $name (int $port) | quote }}
            {{- end }}
          env: {{- include "sabot.env" . | nindent 12 }}
          ports: [{name: control, containerPort: 7070}, {name: http, containerPort: 8080}
            {{- range .Values.httpSources.ports }}, {name: source-{{ . }}, containerPort: {{ . }}}{{ end }}]
          # Standbys are ready too, or helm --wait and Argo CD would wait for them forever.
          readinessProbe: {httpGet: {path: /startupz, port: http}, periodSeconds: 2, timeoutSeconds: 5}
          resources: {{- toYaml .Values.coordinators.resources | nindent 12 }}
          volumeMounts: {{- include "sabot.mounts" . | nindent 12 }}
      volumes: {{- include "sabot.volumes" . | nindent 8 }}
---
# The name has the addresses of all coordinators. Workers try each of them, and any of them can answer KEDA.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "sabot.name" . }}-coordinator
  labels: {{- include "sabot.labels" . | nindent 4 }}
spec:
  clusterIP: None
  selector: {{- include "sabot.selector" . | nindent 4 }}
    app.kubernetes.io/component: coordinator
  ports: [{name: control, port: 7070, targetPort: control}, {name: http, port: 8080, targetPort: http}]
{{- end }}
