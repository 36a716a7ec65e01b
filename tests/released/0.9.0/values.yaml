# docs/kubernetes.md has the steps. All objects are named after the release.

# Required: the image in your registry, and an existing Secret with the keys `kek` and `join-secret`.
image: ""
existingSecret: ""
imagePullPolicy: ""
imagePullSecrets: []

# To grow, raise `peers` first, and then `replicas`. 0 stands for the number of replicas.
replicas: 3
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

# Publishes RADIUS, the LDAP proxy and the web pages.
loadBalancer:
  enabled: false
  annotations: {}
# For the Prometheus Operator.
podMonitor:
  enabled: false
  labels: {}
