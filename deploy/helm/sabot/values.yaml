# URL of the job's state, such as s3://my-bucket/jobs. Required.
bucket: ""

# Image with the job's program, as make image builds it. With jobFile, it is the image of Sabot: by default, that of
# the chart's version.
image: ""

# Text of a job file (docs/write/sqljobs.md): --set-file jobFile=flights.sql
# The job takes its name from parameters.as or SET job, or else from the release.
jobFile: ""

# Parameters of the job and flags of the engine by name. Each becomes an environment variable: SABOT_INPUT for input.
#   parameters: {input: "s3://my-bucket/flights/*.parquet", checkpoint: 5s}
# The params of a job file share one entry: {param: "input=s3://shop/orders;output=s3://shop/totals"}
parameters: {}

# More environment variables of coordinators and workers, in Kubernetes' format. Keep credentials in a secret:
#   envFrom: [{secretRef: {name: aws}}]
env: []
envFrom: []

# Name of a secret with the token that coordinators, workers and tools share, under the key "token". Without one,
# Kubernetes generates the token in the secret RELEASE-control-token.
tokenSecret: ""

serviceAccount:
  # How a cloud grants access to the bucket: {eks.amazonaws.com/role-arn: "arn:aws:iam::..."}
  annotations: {}

# Runs jobFile, the SQL server and the page in one pod, instead of coordinators and workers. Of the values below sql, it
# uses passwordSecret, tlsSecret and service.
container:
  enabled: false
  resources:
    requests: {cpu: 250m, memory: 1Gi}
    limits: {memory: 1Gi}

coordinators:
  # One leads, the others stand by.
  replicas: 2
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 512Mi}

workers:
  # Number of workers without autoscaling.
  replicas: 2
  # The memory limit also sets --memory. Larger state is read from the bucket.
  resources:
    requests: {cpu: "1", memory: 2Gi}
    limits: {memory: 2Gi}
  # Size of the disk cache for state.
  cache: 10Gi

# Starts as many workers as the coordinator asks for. Needs KEDA, from version 2.18 on.
autoscaling:
  enabled: false
  min: 1
  max: 16

httpSources:
  # The port of each HTTP source by its name. {orders: 8081} routes RELEASE-source:8081 to the source orders, which must
  # have listen = ':8081'.
  ports: {}
  service:
    type: ClusterIP
    annotations: {}

# Serves the views of all jobs in the bucket to Postgres clients, at RELEASE-sql:5432. Without image and jobFile, the
# release runs only this server.
sql:
  enabled: false
  # Name of a secret with the password file (docs/reference/sql.md#the-sql-server), under the key "passwords". Required.
  passwordSecret: ""
  # Name of a secret with the keys tls.crt and tls.key, as from cert-manager. Required, except that one container
  # falls back to a self-signed certificate.
  tlsSecret: ""
  # Image of Sabot. By default, the one that runs jobFile, or else that of the chart's version.
  image: ""
  # Statements that each pod runs before it accepts clients, such as CREATE VIEW.
  script: ""
  # Flags of sabot sql by name: {max-connections: 200, timeout: 5m}
  parameters: {}
  replicas: 1
  # The server derives its memory limits from this one.
  resources:
    requests: {cpu: 500m, memory: 2Gi}
    limits: {memory: 2Gi}
  service:
    type: ClusterIP
    annotations: {}
  # The server inherits none of these from the job. Use them to let it read the bucket, and write _requests/JOB there.
  serviceAccount:
    annotations: {}
  env: []
  envFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  podAnnotations: {}

networkPolicy:
  # Only workers, coordinators and, at the HTTP port, httpFrom can connect.
  enabled: true
  # Peers in Kubernetes' format that can read metrics and the wanted number of workers: Prometheus and KEDA. Empty: all.
  # The SQL server of this release is always admitted. For fresh reads, list that of another release.
  httpFrom: []
  # Peers that can connect to the SQL server. Empty: all.
  sqlFrom: []
  # Peers that can send to the HTTP sources. Empty: all.
  sourceFrom: []

# Makes Prometheus scrape all pods. Needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 30s
  # Labels that your Prometheus selects monitors by: {release: kube-prometheus-stack}
  labels: {}
  # If env or envFrom sets SABOT_HTTP_TOKEN: the name of a secret with that token, under the key "token". KEDA uses it too,
  # even without a monitor. One container takes its read-only token from this secret. Without it, the page accepts only
  # the control token.
  tokenSecret: ""

# Additional volumes of coordinators and workers, for files such as certificates and tokens, in Kubernetes' format:
#   extraVolumes: [{name: kafka, secret: {secretName: kafka-tls}}]
#   extraVolumeMounts: [{name: kafka, mountPath: /etc/kafka, readOnly: true}]
extraVolumes: []
extraVolumeMounts: []

# Applied to all pods, in Kubernetes' format. The SQL server has its own podAnnotations.
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
imagePullSecrets: []
