bucket: s3://jobs/prod
jobFile: CREATE MATERIALIZED VIEW totals AS SELECT 7 AS n
container: {enabled: true}
sql: {passwordSecret: sql-users}
httpSources:
  ports: {orders: 8081}
serviceMonitor: {enabled: true, tokenSecret: metrics}
