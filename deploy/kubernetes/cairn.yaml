# For clients: nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: cairn
  labels: {app: cairn}
spec:
  selector: {app: cairn}
  ports: [{name: https, port: 8080}]
---
# For the nodes, which find each other by name, also before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: cairn-nodes
  labels: {app: cairn}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: cairn}
  ports: [{name: raft, port: 7080}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cairn
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: cairn}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: cairn
  labels: {app: cairn}
spec:
  serviceName: cairn-nodes
  replicas: 3
  # The number of a pod is the id of its node, which is never used again. See README.md before you change it.
  ordinals: {start: 1}
  # Nodes are ready only when a majority runs.
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: cairn}}
  template:
    metadata:
      labels: {app: cairn}
    spec:
      # SIGTERM makes a leader hand over; then the node finishes its requests.
      terminationGracePeriodSeconds: 60
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: cairn}}}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      automountServiceAccountToken: false
      enableServiceLinks: false
      containers:
        - name: cairn
          image: cairn
          imagePullPolicy: IfNotPresent
          env:
            - name: CAIRN_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: DOMAIN, value: cairn-nodes.$(NAMESPACE).svc.cluster.local}
            - {name: HOST, value: cairn-$(CAIRN_ID).$(DOMAIN)}
            - {name: CAIRN_RAFT, value: "$(HOST):7080"}
            - {name: CAIRN_ADVERTISE_HTTP, value: "$(HOST):8080"}
            # These nodes start the cluster, all others join it.
            - {name: CAIRN_INITIAL_CLUSTER, value: "1=cairn-1.$(DOMAIN):7080,2=cairn-2.$(DOMAIN):7080,3=cairn-3.$(DOMAIN):7080"}
            - {name: CAIRN_JOIN, value: "https://cairn.$(NAMESPACE).svc:8080"}
            - {name: CAIRN_ALLOWED_HOST, value: "cairn,cairn.$(NAMESPACE),cairn.$(NAMESPACE).svc,cairn.$(NAMESPACE).svc.cluster.local"}
            - {name: CAIRN_TLS_CERT, value: /etc/cairn/$(HOST).crt}
            - {name: CAIRN_TLS_KEY, value: /etc/cairn/$(HOST).key}
            - {name: CAIRN_PEER_CERT, value: /etc/cairn/$(HOST).crt}
            - {name: CAIRN_PEER_KEY, value: /etc/cairn/$(HOST).key}
            - {name: CAIRN_PEER_CA, value: /etc/cairn/ca.crt}
            - {name: CAIRN_ADMIN_TOKEN_FILE, value: /etc/cairn/admin.token}
            # For commands in the container, such as `kubectl exec cairn-1 -- cairn get NAME`.
            - {name: CAIRN_ENDPOINT, value: "https://$(HOST):8080"}
            - {name: CAIRN_CA, value: /etc/cairn/ca.crt}
          ports:
            - {name: https, containerPort: 8080}
            - {name: raft, containerPort: 7080}
          startupProbe:  # it may load many values
            httpGet: {path: /livez, port: https, scheme: HTTPS}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /livez, port: https, scheme: HTTPS}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: "/readyz?timeout=1s", port: https, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 2
          lifecycle:
            preStop: {sleep: {seconds: 5}}  # until the Service sends no more clients
          resources:
            requests: {cpu: 500m, memory: 2Gi}
            limits: {memory: 2Gi}  # the limit for the data follows from this
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/cairn}
            - {name: secrets, mountPath: /etc/cairn, readOnly: true}
      volumes:
        - name: secrets
          secret: {secretName: cairn, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 10Gi}}
