# Values of Bitnami's etcd chart that have no effect here. templates/_checks.tpl rejects them with the advice,
# unless they are empty, false or equal to `accepted`. The schema admits them so that the advice is shown.
unsupported:
  - values: [initialClusterState, initialClusterToken, removeMemberOnContainerTermination, preUpgradeJob.enabled]
    advice: remove it; the members manage the membership themselves
  - values: [disasterRecovery.enabled]
    advice: set backup.url for a continuous backup
  - values: [startFromSnapshot.enabled]
    advice: existing volumes do not need it; for new ones, mount the file with extraVolumes, and set restoreFrom to its path
  - values: [defrag.enabled]
    advice: remove it; members defragment themselves
  - values: [volumePermissions.enabled]
    advice: existing volumes do not need it; for new ones that ignore fsGroup, use initContainers
  - values: [configuration, existingConfigmap, command, args]
    advice: use extraArgs or extraEnvVars
  - values: [customLivenessProbe, customReadinessProbe, customStartupProbe]
    advice: tune livenessProbe, readinessProbe or startupProbe
  - values: [lifecycleHooks, diagnosticMode.enabled]
    advice: remove it; the image has no shell
  - values: [maxProcs]
    advice: set resources.limits.cpu
  - values: [resourcesPreset]
    accepted: none
    advice: set resources
  - values: [podAffinityPreset]
    advice: set affinity
  - values: [podManagementPolicy]
    accepted: Parallel
    advice: remove it; the pods must start in parallel
  - values: [persistence.accessMode]
    accepted: ReadWriteOnce
    advice: set persistence.accessModes
  - values: [service.nodePorts.peer, service.nodePorts.peerPort]
    advice: remove it; the peer port is not exposed
  - values: [client.secureTransport, peer.secureTransport]
    advice: use auth.client and auth.peer
  - values: [debug]
    advice: set logLevel=debug
  - values: [metrics.podAnnotations]
    advice: set podAnnotations
  - values: [networkPolicy.extraEgress]
    advice: add your own policy with extraDeploy
  - values: [networkPolicy.ingressNSMatchLabels, networkPolicy.ingressNSPodMatchLabels]
    advice: set networkPolicy.extraIngress

# APISIX, Milvus and Mayastor keep these for their own templates under `etcd`. Only a subchart accepts them.
ofParents: [prefix, timeout, auth.tls, name, externalUrl, localpvScConfig, persistence.reclaimPolicy]
