# docs/kubernetes.md has the steps.

# Required: the image in your registry, and an existing Secret with the keys `kek` and `join-secret`.
image: ""
existingSecret: ""
imagePullPolicy: ""
imagePullSecrets: []
# All objects are named after the release, or after this value. Set it in a subchart, and never change it afterward.
fullnameOverride: ""

# There are three pods unless you set `replicas`. An upgrade removes pods only if you have set it.
# replicas: 3
# To grow, raise `peers` first, and then `replicas`. 0 stands for the number of replicas.
peers: 0
# If false, empty pods join a cluster or wait for a restore, but never create one.
createCluster: true
# During a rotation, the pods also load the Secret's key `next-kek`.
nextKey: false
# One pod without services, which waits for `restore --trial`, and can only read `backups.existingClaim`.
rehearsal: false
# The nightly drill runs at 3:30 in this time zone.
timeZone: UTC

data:
  size: 5Gi
  storageClass: ""
backups:
  enabled: true
  existingClaim: ""
  size: 20Gi
  storageClass: "" # it must support ReadWriteMany, and should have the reclaim policy Retain

resources:
  requests: {cpu: 250m, memory: 1Gi}
# Without `affinity`, the pods prefer different nodes.
affinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""

# The pods run as the user and group 10001. With `true`, the platform chooses the IDs, as OpenShift requires.
omitUserIds: false
# Each field replaces that of the chart's own security context, such as `runAsUser` or `sysctls`.
podSecurityContext: {}
# Watchword never calls the Kubernetes API, so the pods get no token for it.
serviceAccount:
  create: false
  name: ""
  annotations: {}

commonLabels: {}
commonAnnotations: {}
podLabels: {}
podAnnotations: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# The Service NAME-sign-in, for gateways outside the cluster.
loadBalancer:
  enabled: false
  type: LoadBalancer # or NodePort, or ClusterIP
  class: ""
  sourceRanges: []
  # Some of radius, accounting, ldaps, ldap, https and http. Default: all, but with `web.enabled` only the first four.
  ports: []
  # If true, gateways also reach pods that have no quorum or are still starting. RADIUS's `on_unavailable` needs this.
  publishNotReadyAddresses: false
  annotations: {}

# The Service NAME-web, for the portal and the console behind an Ingress controller or a gateway.
web:
  enabled: false
  # Required: a Secret of the type kubernetes.io/tls, for both the Ingress and the pods.
  tlsSecret: ""
  # Required: the controller, as the `from` list of the NetworkPolicy. Nothing else reaches the pages.
  allowFrom: []
  annotations: {}
  ingress:
    enabled: false
    host: ""
    className: ""
    annotations: {}

# For the Prometheus Operator.
podMonitor:
  enabled: false
  labels: {}
