bucket: gs://jobs/state
jobFile: |
  SET job = 'words';
  CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM 'gs://jobs/words/*.jsonl';
tokenSecret: shared
serviceAccount: {annotations: {iam.gke.io/gcp-service-account: jobs@example.iam.gserviceaccount.com}}
env: [{name: GOOGLE_CLOUD_PROJECT, value: example}]
envFrom: [{secretRef: {name: credentials}}]
networkPolicy:
  httpFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
  sourceFrom: [{ipBlock: {cidr: 10.0.0.0/8}}]
nodeSelector: {kubernetes.io/arch: arm64}
tolerations: [{key: jobs, operator: Exists}]
imagePullSecrets: [{name: registry}]
podAnnotations: {prometheus.io/scrape: true, prometheus.io/port: 8080}
podLabels: {team: data}
extraVolumes: [{name: kafka, secret: {secretName: kafka-tls}}]
extraVolumeMounts: [{name: kafka, mountPath: /etc/kafka, readOnly: true}]
serviceMonitor: {enabled: true, labels: {release: prometheus}, tokenSecret: metrics}
httpSources: {ports: {orders: 8081, refunds: 8082}}
autoscaling: {enabled: true, max: 40}
