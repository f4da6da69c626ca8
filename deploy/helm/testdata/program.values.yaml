bucket: s3://jobs/state
image: ghcr.io/me/flights:1
parameters: {input: "s3://jobs/flights/*.parquet", rate: 1000000, until-idle: false, log-format: text, memory: 1GiB}
autoscaling: {enabled: true}
env: [{name: SABOT_HTTP_TOKEN, valueFrom: {secretKeyRef: {name: page, key: token}}}]
