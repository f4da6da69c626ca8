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
    - ports: [{port: 8081}]
      from:
        - podSelector: # for the relay
            matchLabels:
              app.kubernetes.io/name: sabot
              app.kubernetes.io/instance: flights
              app.kubernetes.io/component: coordinator
        - ipBlock:
            cidr: 10.0.0.0/8
    - ports: [{port: 8082}]
      from:
        - podSelector: # for the relay
            matchLabels:
              app.kubernetes.io/name: sabot
              app.kubernetes.io/instance: flights
              app.kubernetes.io/component: coordinator
        - ipBlock:
            cidr: 10.0.0.0/8
    - ports: [{port: http}]
      from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring

---
# Source: sabot/templates/worker.yaml
# A node drain evicts one worker at a time, so that its partitions can move first.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: flights-worker
  labels:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: sabot-0.1.0
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: sabot
      app.kubernetes.io/instance: flights
      app.kubernetes.io/component: worker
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
  annotations:
    iam.gke.io/gcp-service-account: jobs@example.iam.gserviceaccount.com
automountServiceAccountToken: false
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
  job.sql: "SET job = 'words';\nCREATE MATERIALIZED VIEW total AS SELECT count(*) FROM 'gs://jobs/words/*.jsonl';\n"

---
# Source: sabot/templates/coordinator.yaml
# The name has the addresses of all coordinators. Workers try each of them, and any of them can answer KEDA.
apiVersion: v1
kind: Service
metadata:
  name: flights-coordinator
  labels:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: sabot-0.1.0
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/component: coordinator
  ports: [{name: control, port: 7070, targetPort: control}, {name: http, port: 8080, targetPort: http}]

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
# Routes to any coordinator, which relays each connection to the worker that reads the source.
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
    app.kubernetes.io/component: coordinator
  ports:
    - {name: source-8081, port: 8081, targetPort: source-8081}
    - {name: source-8082, port: 8082, targetPort: source-8082}

---
# Source: sabot/templates/coordinator.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: flights-coordinator
  labels:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: sabot-0.1.0
spec:
  replicas: 2
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  selector:
    matchLabels:
      app.kubernetes.io/name: sabot
      app.kubernetes.io/instance: flights
      app.kubernetes.io/component: coordinator
  template:
    metadata:
      labels:
        app.kubernetes.io/name: sabot
        app.kubernetes.io/instance: flights
        app.kubernetes.io/version: "0.1.0"
        app.kubernetes.io/managed-by: Helm
        helm.sh/chart: sabot-0.1.0
        app.kubernetes.io/component: coordinator
        "team": "data"
      annotations:
        "checksum/job": "625c85acb1dd2b8d78305c044ad4c5945f67fbb400c074bfae83a158d7255629"
        "prometheus.io/port": "8080"
        "prometheus.io/scrape": "true"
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
      nodeSelector:
        kubernetes.io/arch: arm64
      tolerations:
        - key: jobs
          operator: Exists
      imagePullSecrets:
        - name: registry
      # Standbys on other nodes survive the leader's node.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: sabot
              app.kubernetes.io/instance: flights
              app.kubernetes.io/component: coordinator
      containers:
        - name: coordinator
          image: ghcr.io/sabot-stream/sabot:0.1.0
          envFrom:
            - secretRef:
                name: credentials
          livenessProbe: {httpGet: {path: /livez, port: http}, timeoutSeconds: 10} # a busy process may need over a second
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          args:
            - coordinator
            - --listen=0.0.0.0:7070
            - --min-workers=1
            - --max-workers=40
            - "--relay=orders=0.0.0.0:8081"
            - "--relay=refunds=0.0.0.0:8082"
          env:
            - name: SABOT_TOKEN
              valueFrom: {secretKeyRef: {name: shared, key: token}}
            - {name: SABOT_BUCKET, value: "gs://jobs/state"}
            - {name: SABOT_HTTP, value: "0.0.0.0:8080"}
            - {name: SABOT_JOB_FILE, value: "/etc/sabot/job.sql"}
            - {name: SABOT_LOG_FORMAT, value: "json"}
            - {name: SABOT_TOKEN_WITHOUT_TLS, value: "true"}
            - name: GOOGLE_CLOUD_PROJECT
              value: example
          ports: [{name: control, containerPort: 7070}, {name: http, containerPort: 8080}, {name: source-8081, containerPort: 8081}, {name: source-8082, containerPort: 8082}]
          # Standbys are ready too, or helm --wait and Argo CD would wait for them forever.
          readinessProbe: {httpGet: {path: /startupz, port: http}, periodSeconds: 2, timeoutSeconds: 5}
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 100m
              memory: 128Mi
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: job, mountPath: /etc/sabot, readOnly: true}
            - mountPath: /etc/kafka
              name: kafka
              readOnly: true
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: job, configMap: {name: flights-job}}
        - name: kafka
          secret:
            secretName: kafka-tls
---
# Source: sabot/templates/worker.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: flights-worker
  labels:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: sabot-0.1.0
spec:
  # Each change of the workers restarts the job and delays the advice, so a rollout starts all new pods at once.
  strategy: {rollingUpdate: {maxSurge: 100%, maxUnavailable: 25%}}
  selector:
    matchLabels:
      app.kubernetes.io/name: sabot
      app.kubernetes.io/instance: flights
      app.kubernetes.io/component: worker
  template:
    metadata:
      labels:
        app.kubernetes.io/name: sabot
        app.kubernetes.io/instance: flights
        app.kubernetes.io/version: "0.1.0"
        app.kubernetes.io/managed-by: Helm
        helm.sh/chart: sabot-0.1.0
        app.kubernetes.io/component: worker
        "team": "data"
      annotations:
        "checksum/job": "625c85acb1dd2b8d78305c044ad4c5945f67fbb400c074bfae83a158d7255629"
        "prometheus.io/port": "8080"
        "prometheus.io/scrape": "true"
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
      nodeSelector:
        kubernetes.io/arch: arm64
      tolerations:
        - key: jobs
          operator: Exists
      imagePullSecrets:
        - name: registry
      terminationGracePeriodSeconds: 120 # a last checkpoint may take 90 seconds
      containers:
        - name: worker
          image: ghcr.io/sabot-stream/sabot:0.1.0
          envFrom:
            - secretRef:
                name: credentials
          livenessProbe: {httpGet: {path: /livez, port: http}, timeoutSeconds: 10} # a busy process may need over a second
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          args:
            - worker
            - --coordinator=flights-coordinator:7070
            - --cache-dir=/cache
          env:
            - name: SABOT_TOKEN
              valueFrom: {secretKeyRef: {name: shared, key: token}}
            - {name: SABOT_BUCKET, value: "gs://jobs/state"}
            - {name: SABOT_HTTP, value: "0.0.0.0:8080"}
            - {name: SABOT_JOB_FILE, value: "/etc/sabot/job.sql"}
            - {name: SABOT_LOG_FORMAT, value: "json"}
            - {name: SABOT_TOKEN_WITHOUT_TLS, value: "true"}
            - name: GOOGLE_CLOUD_PROJECT
              value: example
            - name: SABOT_MEMORY
              valueFrom: {resourceFieldRef: {resource: limits.memory}}
            - {name: SABOT_CACHE_SIZE, value: "10GiB"}
          # There is no readiness probe: a worker without an assignment is not ready, and a rollout would wait for it.
          ports: [{name: http, containerPort: 8080}]
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: "1"
              memory: 2Gi
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: job, mountPath: /etc/sabot, readOnly: true}
            - mountPath: /etc/kafka
              name: kafka
              readOnly: true
            - {name: cache, mountPath: /cache}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: job, configMap: {name: flights-job}}
        - name: kafka
          secret:
            secretName: kafka-tls
        - {name: cache, emptyDir: {}} # the worker limits its size; exceeding a sizeLimit would evict the pod
---
# Source: sabot/templates/worker.yaml
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: flights-worker
  labels:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: sabot-0.1.0
spec:
  scaleTargetRef: {name: flights-worker}
  minReplicaCount: 1
  maxReplicaCount: 40
  pollingInterval: 15
  advanced:
    horizontalPodAutoscalerConfig:
      # The number is stabilized and limited already, so Kubernetes must run it as it is.
      behavior:
        scaleUp:
          stabilizationWindowSeconds: 0
          policies: [{type: Pods, value: 40, periodSeconds: 15}]
          tolerance: 0 # by default, it ignores a change of up to a tenth, such as from 10 to 11 workers
        scaleDown:
          stabilizationWindowSeconds: 0
          policies: [{type: Pods, value: 40, periodSeconds: 15}]
          tolerance: 0 # by default, it ignores a change of up to a tenth, such as from 10 to 11 workers
  triggers:
    - type: metrics-api
      metricType: AverageValue
      metadata:
        url: http://flights-coordinator.jobs.svc:8080/v1/scaling
        valueLocation: workers
        targetValue: "1" # one worker for each that is asked for
        authMode: bearer
      authenticationRef: {name: flights-worker}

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
    "release": "prometheus"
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

---
# Source: sabot/templates/worker.yaml
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  name: flights-worker
  labels:
    app.kubernetes.io/name: sabot
    app.kubernetes.io/instance: flights
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: sabot-0.1.0
spec:
  secretTargetRef: [{parameter: token, name: metrics, key: token}]
