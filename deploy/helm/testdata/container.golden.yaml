---
# Source: sabot/templates/network.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: flights
  labels:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: sabot-0.1.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: sabot
      app.kubernetes.io/instance: flights
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: sabot
              app.kubernetes.io/instance: flights
      ports: [{port: control}]
    - ports: [{port: postgres}]
    - ports: [{port: 8081}]
    - ports: [{port: http}]

---
# Source: sabot/templates/shared.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: flights
  labels:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: sabot-0.1.0
automountServiceAccountToken: false
---
# Source: sabot/templates/shared.yaml
# Kubernetes fills in the token below, so every rendering is the same and contains no secret. No pod runs as this
# account. Never grant it any permissions.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: flights-control-token
  labels:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: sabot-0.1.0
automountServiceAccountToken: false
---
# Source: sabot/templates/shared.yaml
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  name: flights-control-token
  labels:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: sabot-0.1.0
  annotations: {kubernetes.io/service-account.name: flights-control-token}
---
# Source: sabot/templates/shared.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: flights-job
  labels:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: sabot-0.1.0
data:
  job.sql: "CREATE MATERIALIZED VIEW totals AS SELECT 7 AS n"

---
# Source: sabot/templates/monitoring.yaml
# Lists all pods, including those that are not ready.
apiVersion: v1
kind: Service
metadata:
  name: flights-metrics
  labels:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: sabot-0.1.0
    app.kubernetes.io/component: metrics
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
  ports: [{name: http, port: 8080, targetPort: http}]
---
# Source: sabot/templates/source.yaml
apiVersion: v1
kind: Service
metadata:
  name: flights-source
  labels:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: sabot-0.1.0
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/component: job
  ports:
    - {name: source-8081, port: 8081, targetPort: source-8081}

---
# Source: sabot/templates/sql.yaml
apiVersion: v1
kind: Service
metadata:
  name: flights-sql
  labels:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: sabot-0.1.0
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/component: job
  ports: [{name: postgres, port: 5432, targetPort: postgres}]

---
# Source: sabot/templates/container.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: flights-job
  labels:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: sabot-0.1.0
spec:
  replicas: 1
  # Beside the old pod, the new one would be a ready standby, and the rollout would succeed before it had tried to
  # resume the job.
  strategy: {type: Recreate}
  selector:
    matchLabels:
      app.kubernetes.io/name: sabot
      app.kubernetes.io/instance: flights
      app.kubernetes.io/component: job
  template:
    metadata:
      labels:
        app.kubernetes.io/name: sabot
        app.kubernetes.io/instance: flights
        app.kubernetes.io/version: "0.1.0"
        app.kubernetes.io/managed-by: Helm
        helm.sh/chart: sabot-0.1.0
        app.kubernetes.io/component: job
      annotations:
        "checksum/job": "10b55609505ce2a77e16928be3820d309dbdeb22bc2b00cfb5c8ba9762e1f8f0"
    spec:
      serviceAccountName: flights
      automountServiceAccountToken: false
      enableServiceLinks: false # a release named sabot would get variables that look like flags
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      terminationGracePeriodSeconds: 120 # a last checkpoint may take 90 seconds
      containers:
        - name: job
          image: ghcr.io/sabot-stream/sabot:0.1.0
          livenessProbe: {httpGet: {path: /livez, port: http}, timeoutSeconds: 10} # a busy process may need over a second
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          args:
            - run
            - --wait # an evicted pod may still hold the lease
            - --cache-dir=/cache
            - --sql=0.0.0.0:5432
            - --password-file=/etc/sql/users/passwords
            - --tls-cert=self-signed
          env:
            - name: SABOT_TOKEN
              valueFrom: {secretKeyRef: {name: flights-control-token, key: token}}
            - {name: SABOT_AS, value: "flights"}
            - {name: SABOT_BUCKET, value: "s3://jobs/prod"}
            - {name: SABOT_HTTP, value: "0.0.0.0:8080"}
            - {name: SABOT_JOB_FILE, value: "/etc/sabot/job.sql"}
            - {name: SABOT_LOG_FORMAT, value: "json"}
            - {name: SABOT_TOKEN_WITHOUT_TLS, value: "true"}
            - name: SABOT_HTTP_TOKEN
              valueFrom: {secretKeyRef: {name: metrics, key: token}}
          ports: [{name: postgres, containerPort: 5432}, {name: http, containerPort: 8080}, {name: source-8081, containerPort: 8081}]
          # This stays up while the job fails or the bucket is down, so that clients get the last rows or the cause.
          readinessProbe: {httpGet: {path: /startupz, port: http}, periodSeconds: 5, timeoutSeconds: 5}
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 250m
              memory: 1Gi
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: job, mountPath: /etc/sabot, readOnly: true}
            - {name: cache, mountPath: /cache}
            - {name: sql-users, mountPath: /etc/sql/users, readOnly: true}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: job, configMap: {name: flights-job}}
        - {name: cache, emptyDir: {}}
        - name: sql-users
          secret: {secretName: sql-users}

---
# Source: sabot/templates/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: flights
  labels:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: sabot-0.1.0
spec:
  jobLabel: app.kubernetes.io/name # the alert SabotDown looks for job="sabot"
  selector:
    matchLabels:
      app.kubernetes.io/name: sabot
      app.kubernetes.io/instance: flights
      app.kubernetes.io/component: metrics
  endpoints:
    - port: http
      path: /metrics
      interval: 30s
      scheme: https
      tlsConfig: {insecureSkipVerify: true} # no certificate names the pod's address
      authorization: {credentials: {name: metrics, key: token}}
