# The guide "Helm chart" (helm.md) has examples. Unknown values are rejected.

# 0 to 9 members. 0 stops the cluster, and keeps its membership and data.
replicaCount: 3

# true: the members issue and renew their certificates, and require authentication.
# false: no TLS and no authentication, unless `auth` enables them.
# Existing volumes cannot change their mode.
managed: true

image:
  registry: localhost
  repository: martlet
  # Default: the chart's version.
  tag: ""
  # Takes precedence over the tag.
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The certificate in the Secret NAME-client. Only for a managed cluster.
client:
  user: app
  # The keys that the user may read and write, instead of all keys. To change it afterwards, also change the user's role.
  prefix: ""
  # Additional names of the Service for the members' certificates, such as a load balancer's.
  extraHosts: []

auth:
  # With a password, every start enables authentication, and creates the user root if it is missing.
  # An existing root keeps its password.
  rbac:
    rootPassword: ""
    existingSecret: ""
    # Default: etcd-root-password.
    existingSecretPasswordKey: ""
  # With a private key, authentication tokens are JWTs.
  token:
    privateKey:
      existingSecret: ""
      filename: jwt-token.pem
    signMethod: RS256
    ttl: 10m
  # Your own TLS for the client port and the peer port. Only with managed: false.
  client:
    secureTransport: false
    # A self-signed certificate instead of existingSecret.
    useAutoTLS: false
    existingSecret: ""
    # Require a certificate of the authority in caFilename (default: ca.crt). Setting caFilename also does.
    enableAuthentication: false
    certFilename: cert.pem
    certKeyFilename: key.pem
    caFilename: ""
  peer:
    secureTransport: false
    useAutoTLS: false
    existingSecret: ""
    enableAuthentication: false
    certFilename: cert.pem
    certKeyFilename: key.pem
    caFilename: ""

backup:
  # s3://BUCKET/PREFIX, or a directory in an extra volume that all pods share.
  url: ""
  region: ""
  # The URL of a server other than Amazon's.
  endpoint: ""
  # A Secret with AWS_* variables. Without it, the service account's identity is used.
  existingSecret: ""

encryption:
  # A Secret with the key for encryption at rest, and the name of its entry.
  existingSecret: ""
  keyFilename: key
  # For a rotation: the entry with the next or the previous key.
  otherKeyFilename: ""

# A Secret whose entry `key` lets a restore keep the certificate authorities. Set it before the disaster.
recoveryKey:
  existingSecret: ""

# After a disaster: the value that the pods' status names. `backup` restores a new installation, and `copy`
# makes copied volumes a cluster of their own.
recover: ""
# The URL of the backup to restore, or the path of a snapshot file in an extra volume. Default: backup.url.
restoreFrom: ""

# Server flags. An empty value keeps the server's default.
autoCompactionMode: ""
autoCompactionRetention: ""
logLevel: ""
extraArgs: []
extraEnvVars: []
# The names of a ConfigMap and a Secret with more variables.
extraEnvVarsCM: ""
extraEnvVarsSecret: ""

persistence:
  # false: a member's data is lost with its pod.
  enabled: true
  # Default: the cluster's default class. "-" selects volumes without a class.
  storageClass: ""
  size: 8Gi
  accessModes: [ReadWriteOnce]
  annotations: {}
  labels: {}
  selector: {}
persistentVolumeClaimRetentionPolicy:
  enabled: false
  whenDeleted: Retain
  whenScaled: Retain

# Default: requests of 100m CPU and 128Mi memory, and no limits.
resources: {}

# Spreading across nodes: soft, hard, or "" for none. `affinity` replaces the presets.
podAntiAffinityPreset: soft
nodeAffinityPreset:
  type: ""
  key: ""
  values: []
affinity: {}
# Default: spread across zones where possible.
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
priorityClassName: ""
schedulerName: ""
runtimeClassName: ""
hostAliases: []
updateStrategy:
  type: RollingUpdate
# When you scale down, a pod uses this time to leave the cluster.
terminationGracePeriodSeconds: 60

pdb:
  create: true
  # Set at most one. Default: maxUnavailable 1.
  minAvailable: ""
  maxUnavailable: ""

podSecurityContext:
  enabled: true
  runAsUser: 1001
  fsGroup: 1001
  fsGroupChangePolicy: OnRootMismatch
containerSecurityContext:
  enabled: true
  runAsUser: 1001
  runAsGroup: 1001
  runAsNonRoot: true
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities:
    drop: [ALL]
  seccompProfile:
    type: RuntimeDefault

serviceAccount:
  create: true
  name: ""
  annotations: {}
  labels: {}

# A member is live while it starts, repairs itself or restores, so it needs no startup probe.
livenessProbe:
  enabled: true
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  enabled: true
  periodSeconds: 2
  timeoutSeconds: 5
  failureThreshold: 3
startupProbe:
  enabled: false

clusterDomain: cluster.local
containerPorts:
  client: 2379
  peer: 2380
  metrics: 2381
  probe: 2382
service:
  type: ClusterIP
  ports:
    client: 2379
    peer: 2380
  nodePorts:
    client: ""
  clusterIP: ""
  loadBalancerIP: ""
  loadBalancerClass: ""
  loadBalancerSourceRanges: []
  externalIPs: []
  externalTrafficPolicy: ""
  sessionAffinity: ""
  annotations: {}
  headless:
    annotations: {}

# Only the members can reach the peer port. Outgoing connections are not restricted.
networkPolicy:
  enabled: true
  # false: clients must be in this namespace and have the label NAME-client: "true", or match extraIngress.
  allowExternal: true
  extraIngress: []

metrics:
  # Serve /metrics on containerPorts.metrics, without TLS. The PodMonitor also opens that port.
  enabled: false
  podMonitor:
    enabled: false
    namespace: ""
    additionalLabels: {}
    interval: ""
    scrapeTimeout: ""
    relabelings: []
  # Martlet's alerts for this release, and your own `rules`. Requires the PodMonitor.
  prometheusRule:
    enabled: false
    namespace: ""
    additionalLabels: {}
    rules: []
  # A ConfigMap for Grafana's sidecar. One dashboard shows all releases.
  dashboard:
    enabled: false
    namespace: ""
    additionalLabels:
      grafana_dashboard: "1"

# NAME is RELEASE-etcd, or RELEASE if that contains "etcd". nameOverride replaces "etcd".
nameOverride: ""
fullnameOverride: ""
commonLabels: {}
commonAnnotations: {}
podLabels: {}
podAnnotations: {}
extraVolumes: []
extraVolumeMounts: []
initContainers: []
sidecars: []
extraDeploy: []

# imageRegistry, imagePullSecrets, storageClass and defaultStorageClass are used.
# compatibility.openshift.adaptSecurityContext omits the user and group IDs: auto (on OpenShift; the default for
# a new release), force or disabled.
global: {}
