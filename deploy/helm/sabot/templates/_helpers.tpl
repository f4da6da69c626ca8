{{/* The name of all objects. With a suffix such as -coordinator it fits into the 63 characters of a Service. */}}
{{- define "sabot.name" -}}
{{ .Release.Name | trunc 50 | trimSuffix "-" }}
{{- end }}

{{- define "sabot.selector" -}}
app.kubernetes.io/name: sabot
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "sabot.labels" -}}
{{ include "sabot.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{/* A scalar as a quoted string. Helm reads numbers as floating point and would print a million as 1e+06. */}}
{{- define "sabot.string" -}}
{{ ternary . (toJson .) (kindIs "string" .) | quote }}
{{- end }}

{{/* Labels or annotations. Kubernetes rejects the numbers and booleans that --set produces. */}}
{{- define "sabot.strings" -}}
{{- $lines := list }}
{{- range $name, $value := . }}
{{- $lines = append $lines (printf "%q: %s" $name (include "sabot.string" $value)) }}
{{- end }}
{{- join "\n" $lines }}
{{- end }}

{{/* Empty if the release runs only the SQL server. */}}
{{- define "sabot.hasJob" -}}
{{ if or .Values.image .Values.jobFile }}true{{ end }}
{{- end }}

{{/* Empty unless coordinators and workers run the job. */}}
{{- define "sabot.hasCluster" -}}
{{ if not .Values.container.enabled }}{{ include "sabot.hasJob" . }}{{ end }}
{{- end }}

{{- define "sabot.defaultImage" -}}
ghcr.io/sabot-stream/sabot:{{ .Chart.AppVersion }}
{{- end }}

{{- define "sabot.image" -}}
{{ .Values.image | default (include "sabot.defaultImage" .) }}
{{- end }}

{{- define "sabot.secret" -}}
{{ .Values.tokenSecret | default (printf "%s-control-token" (include "sabot.name" .)) }}
{{- end }}

{{/*
Environment of the job's processes, which need the same parameters. Each name may be there only once, so values
for the engine are defaults of the parameters. The token may cross the network without TLS, because the NetworkPolicy
keeps other pods out.
*/}}
{{- define "sabot.env" -}}
{{- $defaults := dict "bucket" .Values.bucket "http" "0.0.0.0:8080" "log-format" "json" "token-without-tls" true }}
{{- if .Values.jobFile }}
{{- $_ := set $defaults "job-file" "/etc/sabot/job.sql" }}
{{- /* A job is named after its file, so all releases would be the job "job". */}}
{{- if not (regexMatch `(?im)(^|;)\s*set\s+job\b` .Values.jobFile) }}
{{- $_ := set $defaults "as" .Release.Name }}
{{- end }}
{{- end -}}
- name: SABOT_TOKEN
  valueFrom: {secretKeyRef: {name: {{ include "sabot.secret" . }}, key: token}}
{{- range $name, $value := mergeOverwrite $defaults .Values.parameters }}
- {name: SABOT_{{ $name | upper | replace "-" "_" }}, value: {{ include "sabot.string" $value }}}
{{- end }}
{{- with .Values.env }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* Fields that all pods share. */}}
{{- define "sabot.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false # a release named sabot would get variables that look like flags
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* Fields that the job's containers share. */}}
{{- define "sabot.container" -}}
image: {{ include "sabot.image" . }}
{{- with .Values.envFrom }}
envFrom: {{- toYaml . | nindent 2 }}
{{- end }}
{{ include "sabot.process" . }}
{{- end }}

{{/* Fields that all containers share. */}}
{{- define "sabot.process" -}}
livenessProbe: {httpGet: {path: /livez, port: http}, timeoutSeconds: 10} # a busy process may need over a second
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The checksum starts new pods when the job file changes. */}}
{{- define "sabot.annotations" -}}
{{- $all := deepCopy .Values.podAnnotations }}
{{- with .Values.jobFile }}
{{- $_ := set $all "checksum/job" (sha256sum .) }}
{{- end }}
{{- with $all -}}
annotations: {{- include "sabot.strings" . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "sabot.mounts" -}}
- {name: tmp, mountPath: /tmp}
{{- if .Values.jobFile }}
- {name: job, mountPath: /etc/sabot, readOnly: true}
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "sabot.volumes" -}}
- {name: tmp, emptyDir: {}}
{{- if .Values.jobFile }}
- {name: job, configMap: {name: {{ include "sabot.name" . }}-job}}
{{- end }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}
