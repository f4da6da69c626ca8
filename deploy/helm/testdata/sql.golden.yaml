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
            matchExpressions: [{key: app.kubernetes.io/component, operator: NotIn, values: [sql]}]
      ports: [{port: control}]
    - ports: [{port: postgres}]
      from:
        - ipBlock:
            cidr: 10.0.0.0/8
    - ports: [{port: http}]
      from:
        - podSelector: # for fresh reads
            matchLabels:
              app.kubernetes.io/name: sabot
              app.kubernetes.io/instance: flights
              app.kubernetes.io/component: sql
        - ipBlock:
            cidr: 10.1.0.0/16

---
# Source: sabot/templates/sql.yaml
# The server only reads, so it gets none of the job's credentials.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: flights-sql
  labels:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: sabot-0.1.0
  annotations:
    "iam.gke.io/gcp-service-account": "reader@example.iam.gserviceaccount.com"
automountServiceAccountToken: false
---
# Source: sabot/templates/sql.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: flights-sql
  labels:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: sabot-0.1.0
data:
  server.sql: ""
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
  annotations:
    "networking.gke.io/load-balancer-type": "Internal"
spec:
  type: LoadBalancer
  sessionAffinity: ClientIP # a cancel request is a new connection, which must reach the same pod
  selector:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/component: sql
  ports: [{name: postgres, port: 5432, targetPort: postgres}]

---
# Source: sabot/templates/sql.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: flights-sql
  labels:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: sabot-0.1.0
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: sabot
      app.kubernetes.io/instance: flights
      app.kubernetes.io/component: sql
  template:
    metadata:
      labels:
        app.kubernetes.io/name: sabot
        app.kubernetes.io/instance: flights
        app.kubernetes.io/version: "0.1.0"
        app.kubernetes.io/managed-by: Helm
        helm.sh/chart: sabot-0.1.0
        app.kubernetes.io/component: sql
      annotations:
        "checksum/script": "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
        "prometheus.io/scrape": "true"
    spec:
      serviceAccountName: flights-sql
      automountServiceAccountToken: false
      enableServiceLinks: false # a release named sabot would get variables that look like flags
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: sql
          image: ghcr.io/sabot-stream/sabot:0.1.0
          livenessProbe: {httpGet: {path: /livez, port: http}, timeoutSeconds: 10} # a busy process may need over a second
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          args:
            - sql
            - --listen=0.0.0.0:5432
            - --http=0.0.0.0:8080
            - "--bucket=s3://jobs/state"
            - --file=/etc/sabot/script/server.sql
            - --password-file=/etc/sabot/users/passwords
            - --tls-cert=/etc/sabot/tls/tls.crt
            - --tls-key=/etc/sabot/tls/tls.key
          env:
            - {name: TMPDIR, value: /tmp} # for cursors
            - {name: XDG_CACHE_HOME, value: /tmp} # for the disk cache
            - name: SABOT_HTTP_TOKEN
              valueFrom: {secretKeyRef: {name: metrics, key: token}}
            - {name: SABOT_MAX_CONNECTIONS, value: "200"}
            - name: AWS_REGION
              value: eu-central-1
          envFrom:
            - secretRef:
                name: reader
          ports: [{name: postgres, containerPort: 5432}, {name: http, containerPort: 8080}]
          readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 5, timeoutSeconds: 5}
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 2Gi
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: script, mountPath: /etc/sabot/script, readOnly: true}
            - {name: users, mountPath: /etc/sabot/users, readOnly: true}
            - {name: tls, mountPath: /etc/sabot/tls, readOnly: true}
            - mountPath: /etc/ca
              name: ca
              readOnly: true
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: script, configMap: {name: flights-sql}}
        - name: users
          secret: {secretName: users}
        - name: tls
          secret: {secretName: certificate}
        - configMap:
            name: ca
          name: ca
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
      authorization: {credentials: {name: metrics, key: token}}
