# Values that have an effect only `with` another value, or only `without` it. templates/_warnings.tpl reports them,
# unless they are empty, false or equal to `default`.
rules:
  - values: [encryption.keyFilename]
    default: key
    with: encryption.existingSecret
  - values: [auth.client.certFilename]
    default: cert.pem
    with: auth.client.existingSecret
  - values: [auth.client.certKeyFilename]
    default: key.pem
    with: auth.client.existingSecret
  - values: [auth.peer.certFilename]
    default: cert.pem
    with: auth.peer.existingSecret
  - values: [auth.peer.certKeyFilename]
    default: key.pem
    with: auth.peer.existingSecret
  - values: [auth.token.privateKey.filename]
    default: jwt-token.pem
    with: auth.token.privateKey.existingSecret
  - values: [auth.rbac.allowNoneAuthentication]
    without: managed
  - values: [persistence.storageClass, persistence.annotations, persistence.labels, persistence.selector,
             persistentVolumeClaimRetentionPolicy.enabled]
    with: persistence.enabled
  - values: [persistence.size]
    default: 8Gi
    with: persistence.enabled
  - values: [persistence.storageClass]
    without: global.storageClass
  - values: [persistentVolumeClaimRetentionPolicy.whenDeleted, persistentVolumeClaimRetentionPolicy.whenScaled]
    default: Retain
    with: persistentVolumeClaimRetentionPolicy.enabled
  - values: [nodeAffinityPreset.key, nodeAffinityPreset.values]
    with: nodeAffinityPreset.type
  - values: [nodeAffinityPreset.type]
    without: affinity
  - values: [podAntiAffinityPreset]
    default: soft
    without: affinity
  - values: [pdb.minAvailable, pdb.maxUnavailable]
    with: pdb.create
  - values: [serviceAccount.annotations, serviceAccount.labels]
    with: serviceAccount.create
  - values: [startupProbe.initialDelaySeconds, startupProbe.periodSeconds, startupProbe.timeoutSeconds,
             startupProbe.failureThreshold]
    with: startupProbe.enabled
  - values: [service.ports.client]
    default: "2379"
    without: service.port
  - values: [service.ports.peer]
    default: "2380"
    without: service.peerPort
  - values: [networkPolicy.extraIngress]
    with: networkPolicy.enabled
  - values: [metrics.podMonitor.namespace, metrics.podMonitor.additionalLabels, metrics.podMonitor.interval,
             metrics.podMonitor.scrapeTimeout, metrics.podMonitor.relabelings]
    with: metrics.podMonitor.enabled
  - values: [metrics.prometheusRule.namespace, metrics.prometheusRule.additionalLabels, metrics.prometheusRule.rules]
    with: metrics.prometheusRule.enabled
  - values: [metrics.dashboard.namespace]
    with: metrics.dashboard.enabled
  - values: [logLevel]
    without: image.debug
