bucket: s3://jobs/state
envFrom: [{secretRef: {name: writer}}] # the server must not get it
sql:
  enabled: true
  passwordSecret: users
  tlsSecret: certificate
  replicas: 2
  parameters: {max-connections: 200}
  service: {type: LoadBalancer, annotations: {networking.gke.io/load-balancer-type: Internal}}
  serviceAccount: {annotations: {iam.gke.io/gcp-service-account: reader@example.iam.gserviceaccount.com}}
  env: [{name: AWS_REGION, value: eu-central-1}]
  envFrom: [{secretRef: {name: reader}}]
  extraVolumes: [{name: ca, configMap: {name: ca}}]
  extraVolumeMounts: [{name: ca, mountPath: /etc/ca, readOnly: true}]
  podAnnotations: {prometheus.io/scrape: true}
networkPolicy: {sqlFrom: [{ipBlock: {cidr: 10.0.0.0/8}}], httpFrom: [{ipBlock: {cidr: 10.1.0.0/16}}]}
serviceMonitor: {enabled: true, tokenSecret: metrics}
