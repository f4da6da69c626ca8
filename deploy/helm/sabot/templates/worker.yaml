{{- if include "sabot.hasCluster" . }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "sabot.name" . }}-worker
  labels: {{- include "sabot.labels" . | nindent 4 }}
spec:
  {{- if not .Values.autoscaling.enabled }}
  replicas: {{ .Values.workers.replicas }}
  {{- end }}
  # Each change of the workers restarts the job and delays the advice, so a rollout starts all new pods at once.
  strategy: {rollingUpdate: {maxSurge: 100%, maxUnavailable: 25%}}
  selector:
    matchLabels: {{- include "sabot.selector" . | nindent 6 }}
      app.kubernetes.io/component: worker
  template:
    metadata:
      labels: {{- include "sabot.labels" . | nindent 8 }}
        app.kubernetes.io/component: worker
        {{- with .Values.podLabels }}
        {{- include "sabot.strings" . | nindent 8 }}
        {{- end }}
      {{- with include "sabot.annotations" . }}
      {{- . | nindent 6 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "sabot.name" . }}
      {{- include "sabot.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: 120 # a last checkpoint may take 90 seconds
      containers:
        - name: worker
          {{- include "sabot.container" . | nindent 10 }}
          args:
            - worker
            - --coordinator={{ include "sabot.name" . }}-coordinator:7070
            - --cache-dir=/cache
          env: {{- include "sabot.env" . | nindent 12 }}
            {{- if not (hasKey .Values.parameters "memory") }}
            - name: SABOT_MEMORY
              valueFrom: {resourceFieldRef: {resource: limits.memory}}
            {{- end }}
            {{- if not (hasKey .Values.parameters "cache-size") }}
            - {name: SABOT_CACHE_SIZE, value: "{{ .Values.workers.cache }}B"}
            {{- end }}
          # There is no readiness probe: a worker without an assignment is not ready, and a rollout would wait for it.
          ports: [{name: http, containerPort: 8080}]
          resources: {{- toYaml .Values.workers.resources | nindent 12 }}
          volumeMounts: {{- include "sabot.mounts" . | nindent 12 }}
            - {name: cache, mountPath: /cache}
      volumes: {{- include "sabot.volumes" . | nindent 8 }}
        - {name: cache, emptyDir: {}} # the worker limits its size; exceeding a sizeLimit would evict the pod
---
# A node drain evicts one worker at a time, so that its partitions can move first.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "sabot.name" . }}-worker
  labels: {{- include "sabot.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "sabot.selector" . | nindent 6 }}
      app.kubernetes.io/component: worker
{{- if .Values.autoscaling.enabled }}
{{- if and (hasKey .Values.parameters "http-token-file") (not .Values.serviceMonitor.tokenSecret) }}
{{- fail "KEDA cannot read parameters.http-token-file: set serviceMonitor.tokenSecret to a secret with that token" }}
{{- end }}
{{- $needsToken := or .Values.serviceMonitor.tokenSecret (hasKey .Values.parameters "http-token") }}
{{- range .Values.env }}
{{- $needsToken = or $needsToken (eq .name "SABOT_HTTP_TOKEN") }}
{{- end }}
{{- if $needsToken }}
---
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  name: {{ include "sabot.name" . }}-worker
  labels: {{- include "sabot.labels" . | nindent 4 }}
spec:
  {{- with .Values.serviceMonitor.tokenSecret }}
  secretTargetRef: [{parameter: token, name: {{ . }}, key: token}]
  {{- else }}
  env: [{parameter: token, name: SABOT_HTTP_TOKEN, containerName: worker}]
  {{- end }}
{{- end }}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: {{ include "sabot.name" . }}-worker
  labels: {{- include "sabot.labels" . | nindent 4 }}
spec:
  scaleTargetRef: {name: {{ include "sabot.name" . }}-worker}
  minReplicaCount: {{ .Values.autoscaling.min }}
  maxReplicaCount: {{ .Values.autoscaling.max }}
  pollingInterval: 15
  advanced:
    horizontalPodAutoscalerConfig:
      # The number is stabilized and limited already, so Kubernetes must run it as it is.
      behavior:
        {{- range list "scaleUp" "scaleDown" }}
        {{ . }}:
          stabilizationWindowSeconds: 0
          policies: [{type: Pods, value: {{ $.Values.autoscaling.max }}, periodSeconds: 15}]
          {{- if semverCompare ">=1.35-0" $.Capabilities.KubeVersion.Version }}
          tolerance: 0 # by default, it ignores a change of up to a tenth, such as from 10 to 11 workers
          {{- end }}
        {{- end }}
  triggers:
    - type: metrics-api
      metricType: AverageValue
      metadata:
        url: http://{{ include "sabot.name" . }}-coordinator.{{ .Release.Namespace }}.svc:8080/v1/scaling
        valueLocation: workers
        targetValue: "1" # one worker for each that is asked for
        {{- if $needsToken }}
        authMode: bearer
      authenticationRef: {name: {{ include "sabot.name" . }}-worker}
        {{- end }}
{{- end }}
{{- end }}
