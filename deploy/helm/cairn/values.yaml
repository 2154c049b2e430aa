# The manual is server/docs/kubernetes.md in Cairn's repository.

# Required, and from the same release as the chart. It can also have a `digest`, or be one string such as
# registry.example.com/cairn:1.2.3. To switch from a string, set both fields.
image: {repository: "", tag: ""}
imagePullPolicy: IfNotPresent
imagePullSecrets: []  # [{name: registry}]

# 1, or 3 to 9. Each pod is a member.
replicas: 3
# The number of the first pod. Change it only to adopt volumes whose numbers start higher.
firstId: 1
clusterDomain: cluster.local
# The name of the Service, with which all other names begin. It can't change after the installation.
fullnameOverride: ""

init:
  # A Job creates the cluster, unless the bucket has a backup or can't be read.
  # Helm runs it once. With `helm template` or Argo CD, turn it off after the installation.
  enabled: true

upgradeHooks:
  # They refuse an upgrade that would stop the majority or that they can't check, and remove members when `replicas` shrinks.
  enabled: true

# The memory limit decides how much data fits. If you lower it, lower the request too.
resources:
  requests: {cpu: 500m, memory: 2Gi}
  limits: {memory: 2Gi}
# To change these after the installation, see "Enlarge the volumes" in the manual.
storage:
  size: 10Gi
  className: ""

# More options of the nodes, such as {CAIRN_HISTORY: 1h, CAIRN_CLIENT_CA: /etc/cairn/ca.crt}.
# It can also be a container's list of variables. The backup gets those that don't begin with CAIRN_.
env: {}
# These three are for the nodes, and for all pods that use the bucket.
envFrom: []
extraVolumes: []
extraVolumeMounts: []
# More objects, such as an Ingress or a NetworkPolicy. Each is a map or a string, and can contain templates.
extraObjects: []

# The Service for clients. It also takes loadBalancerClass, loadBalancerSourceRanges and externalTrafficPolicy.
service:
  type: ""  # the default is ClusterIP
  labels: {}
  annotations: {}
# More names or IP addresses by which clients reach the Service. They are added to the certificate.
extraHosts: []

# `required`: one node on each machine. `preferred` also runs on fewer machines, whose failure can then stop the cluster.
antiAffinity: required
# affinity.podAntiAffinity replaces antiAffinity. affinity.nodeAffinity applies to all pods.
affinity: {}
# By default, the nodes spread over zones if possible. A constraint without a labelSelector selects Cairn's nodes.
topologySpreadConstraints: []

# These are for all of the chart's own objects, except volume claims. They don't replace its own labels.
commonLabels: {}
commonAnnotations: {}

# These are for all pods.
podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
serviceAccount:
  # The pre-upgrade hook runs before such an account exists, so it uses the default one.
  create: false
  name: ""
  # For example, the cloud role that may use the bucket.
  annotations: {}
  automount: false
# These are the defaults, which your keys replace. On OpenShift, set runAsUser, runAsGroup and fsGroup to null.
# podSecurityContext:
#   runAsNonRoot: true
#   runAsUser: 65532
#   runAsGroup: 65532
#   fsGroup: 65532
#   seccompProfile: {type: RuntimeDefault}

# The pods of `cairn init`, the upgrade hooks and `helm test`.
jobs:
  # By default, they request 50m and 64Mi, and have a limit of 256Mi. If the nodes have a CPU limit, theirs is 200m.
  resources: {}
  # For example, to turn off a sidecar that would never end.
  podAnnotations: {}

# By default, the chart creates a CA for 10 years and a certificate for 825 days.
tls:
  # Change this number to renew that certificate.
  generation: 1
  # A secret with ca.crt, tls.crt and tls.key.
  existingSecret: ""
  # The existing secret has HOST.crt and HOST.key for each pod instead, as `cairn certs` writes them.
  perPod: false
  # An issuer of cert-manager that fills in ca.crt, such as {name: cairn-ca, kind: Issuer}.
  issuerRef: {}

adminToken:
  # A secret with admin.token. By default, the chart creates one.
  existingSecret: ""

# Lets the pods of this Kubernetes cluster use their service account tokens. See identities.md in the manual.
clusterIssuer:
  enabled: false
  # For `cairn token create --issuer`.
  name: kubernetes
  # The `issuer` in `kubectl get --raw /.well-known/openid-configuration`.
  # The default is https://kubernetes.default.svc.CLUSTER_DOMAIN, which most managed clusters don't use.
  url: ""
  # The audience that pods request. The default is the name of the Service with its namespace, as in cairn.shop.
  audience: ""
# Other issuers, with the keys of the file for --issuers. Mount the files that they name with extraVolumes.
issuers: {}  # {github: {url: "https://token.actions.githubusercontent.com", audience: cairn-prod}}

bucket:
  # A secret with rclone.conf. Without it, the backup stays on its volume.
  existingSecret: ""
  # A remote of that file, with an optional path.
  remote: "offsite:"
  # The source of a statically linked rclone and of the CAs that it trusts.
  image: docker.io/rclone/rclone:1.71.0

backup:
  enabled: false
  # Durations have the units d, h, m and s.
  keep: 7d
  uploadInterval: 1m
  # Creates an empty cluster even if the bucket has a backup or can't be read. That backup stays as it is.
  acceptNewCluster: false
  # The founding id of a cluster that may take over the bucket's backup, although it wasn't restored from it.
  # The other cluster's data then expires.
  newClusterId: ""
  # A secret whose key `token` has the output of `cairn token create NAME --backup --all-stores`.
  # By default, the backup uses the administrator's token.
  tokenSecret: ""
  # The backup pod checks each full backup of a store in memory.
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 2Gi}
  storage:
    size: 20Gi
    className: ""

restore:
  # Creates the cluster from the backup in the bucket, if all volumes are empty. Turn it off as soon as the pods are ready.
  enabled: false
  # A time such as 2026-12-26T14:05:00Z. The default is the newest.
  to: ""
  # Required with `to`. `keep` restores the tokens and users of that time, including any that were revoked later.
  # With `drop`, only the administrator's token works.
  tokens: ""
  # `earlier` or `later`: which moment to take if a wrong clock gives `to` two meanings.
  inDoubt: ""
  # Names of stores to leave out, because their backup can't be read.
  skipStores: []

monitoring:
  serviceMonitor: false
  # Required for the ServiceMonitor: a secret whose key `token` has any access token.
  tokenSecret: ""
  # A PrometheusRule. It covers all Cairn clusters of a Prometheus, so turn it on for one of them.
  alerts: false
  # A ConfigMap for Grafana's sidecar.
  dashboard: false
  # The labels by which your Prometheus selects these objects.
  labels: {}
