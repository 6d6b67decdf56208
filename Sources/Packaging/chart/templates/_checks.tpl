{{/* Mistakes that the schema cannot explain. Each check prints one line for each mistake. */}}

{{- define "martlet.check" -}}
{{- $lines := list }}
{{- range list "bitnami" "workload" "authentication" "tls" "variables" "running" }}
{{- $lines = include (print "martlet.check." .) $ | splitList "\n" | compact | concat $lines }}
{{- end }}
{{- with $lines }}{{ fail (print "invalid values:\n- " (join "\n- " .)) }}{{ end }}
{{- end }}

{{/* The value as text, or nothing if it is missing, empty or false. Arguments: the values and a dotted path. */}}
{{- define "martlet.valueAt" -}}
{{- $value := first . }}
{{- range last . | splitList "." }}{{ $value = get ($value | default dict) . }}{{ end }}
{{- $value | default "" }}
{{- end }}

{{- define "martlet.check.bitnami" -}}
{{- $table := .Files.Get "bitnami-values.yaml" | fromYaml }}
{{- range $row := $table.unsupported }}
{{- range $row.values }}
{{- if not (has (include "martlet.valueAt" (list $.Values .)) (list "" $row.accepted)) }}
{{ . }} is not supported: {{ $row.advice }}
{{- end }}
{{- end }}
{{- end }}
{{- if not (contains "/charts/" .Template.BasePath) }}
{{- range $table.ofParents }}
{{- if include "martlet.valueAt" (list $.Values .) }}
{{ . }} has a meaning only for a parent chart: remove it
{{- end }}
{{- end }}
{{- if eq (toString .Values.enabled) "false" }}
enabled has a meaning only for a parent chart: set replicaCount=0 to stop the cluster
{{- end }}
{{- end }}
{{- if or (eq (base .Values.image.repository) "etcd") (regexMatch `^v?3\.\d+\.\d+` (toString .Values.image.tag)) }}
image names an etcd image: set image.registry, image.repository and image.tag to those of the image martlet
{{- end }}
{{- end }}

{{- define "martlet.check.workload" -}}
{{- $name := include "martlet.name" . }}
{{- /* Kubernetes appends 11 characters for a label of the pods, which may have 63. */}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,50}[a-z0-9])?$" $name) }}
the name {{ $name }} must be a DNS label of at most 52 characters that starts with a letter: set fullnameOverride
{{- end }}
{{- range $label, $own := include "martlet.selector" . | fromYaml }}
{{- if ne $own (coalesce (get ($.Values.podLabels | default dict) $label) (get ($.Values.commonLabels | default dict) $label) $own) }}
podLabels and commonLabels cannot change the selector's label {{ $label }}
{{- end }}
{{- end }}
{{- with .Values.persistentVolumeClaimRetentionPolicy }}
{{- if and .enabled (eq (toString .whenScaled) "Delete") (eq (int $.Values.replicaCount) 0) }}
replicaCount=0 would delete all data: set persistentVolumeClaimRetentionPolicy.whenScaled=Retain first
{{- end }}
{{- end }}
{{- if not (or .Values.serviceAccount.create .Values.serviceAccount.name) }}
serviceAccount.create=false requires serviceAccount.name; every pod with that account can join the cluster
{{- end }}
{{- if ne (values .Values.containerPorts | toStrings | uniq | len) (len .Values.containerPorts) }}
containerPorts must differ from each other
{{- end }}
{{- if and (include "martlet.text" .Values.pdb.minAvailable) (include "martlet.text" .Values.pdb.maxUnavailable) }}
set only one of pdb.minAvailable and pdb.maxUnavailable
{{- end }}
{{- if and .Values.service.nodePorts.client (eq .Values.service.type "ClusterIP") }}
service.nodePorts.client requires service.type NodePort or LoadBalancer
{{- end }}
{{- if and .Values.metrics.prometheusRule.enabled (not .Values.metrics.podMonitor.enabled) }}
metrics.prometheusRule.enabled requires metrics.podMonitor.enabled, whose job the rules select
{{- end }}
{{- end }}

{{- define "martlet.check.authentication" -}}
{{- $rbac := .Values.auth.rbac }}
{{- $hasPassword := or $rbac.rootPassword $rbac.existingSecret }}
{{- $isOn := or $rbac.create $rbac.enabled }}
{{- $isOff := and (not $isOn) (has false (list $rbac.create $rbac.enabled)) }}
{{- if and $isOff .Values.managed }}
auth.rbac disables authentication, which a managed cluster requires: set managed=false
{{- end }}
{{- if and $isOff $hasPassword }}
auth.rbac has a password, but disables authentication: remove the password, or set auth.rbac.create=true
{{- end }}
{{- if and (or $isOn (and (not .Values.managed) (has false (list $rbac.allowNoneAuthentication)))) (not $hasPassword) }}
auth.rbac requires a password, and the chart generates none: set auth.rbac.existingSecret or auth.rbac.rootPassword. To keep the password of Bitnami's chart, see bitnami.md
{{- end }}
{{- if and $rbac.rootPassword $rbac.existingSecret }}
set only one of auth.rbac.rootPassword and auth.rbac.existingSecret
{{- end }}
{{- if and .Values.encryption.otherKeyFilename (not .Values.encryption.existingSecret) }}
encryption.otherKeyFilename requires encryption.existingSecret
{{- end }}
{{- if and (.Values.recoveryKey).existingSecret (not .Values.managed) }}
recoveryKey requires managed=true
{{- end }}
{{- $token := .Values.auth.token }}
{{- $isSimple := or (has false (list $token.enabled)) (eq (toString $token.type) "simple") }}
{{- if $token.privateKey.existingSecret }}
{{- if $isSimple }}
auth.token has a private key, but selects simple tokens: remove one of the two
{{- end }}
{{- else if and (not $isSimple) (or $token.enabled $token.type (ne $token.ttl "10m") (ne $token.signMethod "RS256")) }}
auth.token configures JWTs, and the chart generates no key: set auth.token.privateKey.existingSecret
{{- end }}
{{- if and (not .Values.managed) (or .Values.client.prefix .Values.client.extraHosts (ne .Values.client.user "app")) }}
client.user, client.prefix and client.extraHosts require managed=true
{{- end }}
{{- if and .Values.client.prefix (eq .Values.client.user "root") }}
client.prefix cannot restrict root: choose another client.user
{{- end }}
{{- end }}

{{- define "martlet.check.tls" -}}
{{- range $port, $tls := pick .Values.auth "client" "peer" }}
{{- $usesFiles := or $tls.existingSecret $tls.enableAuthentication $tls.caFilename }}
{{- if not (or $tls.secureTransport $tls.useAutoTLS $usesFiles) }}
{{- else if $.Values.managed }}
auth.{{ $port }} configures your own TLS, but a managed cluster issues its certificates: set managed=false
{{- else if not $tls.secureTransport }}
auth.{{ $port }} has no effect without auth.{{ $port }}.secureTransport=true
{{- else if and $tls.useAutoTLS $usesFiles }}
auth.{{ $port }}.useAutoTLS excludes existingSecret, enableAuthentication and caFilename
{{- else if not (or $tls.useAutoTLS $tls.existingSecret) }}
auth.{{ $port }}.secureTransport requires existingSecret or useAutoTLS
{{- end }}
{{- end }}
{{- end }}

{{- define "martlet.check.variables" -}}
{{- $flags := include "martlet.flags" . }}
{{- range .Values.extraEnvVars }}
{{- $flag := .name | replace "ETCD_" "--" | replace "_" "-" | lower }}
{{- if regexMatch "^ETCD_(INITIAL_(CLUSTER|ADVERTISE)|ADVERTISE_|LISTEN_(CLIENT|PEER)_|DISCOVERY|WAL_DIR|CONFIG_FILE|FORCE_NEW_CLUSTER)" .name }}
extraEnvVars: remove {{ .name }}; a pod determines its addresses, files and membership itself
{{- else if eq "ETCD_ROOT_PASSWORD" .name }}
extraEnvVars: remove {{ .name }}; set auth.rbac.existingSecret
{{- else if regexMatch "^ETCD_(CFG_|DISABLE_(PRESTOP|STORE_MEMBER_ID)|START_FROM_SNAPSHOT|DISASTER_RECOVERY)" .name }}
extraEnvVars: remove {{ .name }}; only Bitnami's scripts read it
{{- else if and (hasPrefix "ETCD_" .name) (contains (print $flag "=") $flags) }}
extraEnvVars: remove {{ .name }}; the chart sets {{ $flag }}
{{- end }}
{{- end }}
{{- end }}
