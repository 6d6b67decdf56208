{{/* One warning on each line. They also annotate the StatefulSet, because the notes of a subchart are not shown. */}}
{{- define "martlet.warnings" -}}
{{- if include "martlet.holdsUpdate" . }}
the rolling update is on hold, because a pod is not ready and another restart would lose the quorum. Only a pod that you delete gets the new values. Repeat the upgrade when all pods are ready
{{- end }}
{{- range $rule := (.Files.Get "dependent-values.yaml" | fromYaml).rules }}
{{- $other := or $rule.with $rule.without }}
{{- if ne (empty $rule.with) (include "martlet.valueAt" (list $.Values $other) | empty) }}
{{- range $rule.values }}
{{- if not (has (include "martlet.valueAt" (list $.Values .)) (list "" $rule.default)) }}
{{ . }} has no effect {{ if $rule.with }}without{{ else }}with{{ end }} {{ $other }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- if not (has (include "martlet.openShiftMode" .) (list "" "auto" "force" "disabled")) }}
global.compatibility.openshift.adaptSecurityContext has no effect unless it is auto, force or disabled
{{- end }}
{{- if and (include "martlet.valueAt" (list .Values "auth.tls.enabled")) (eq (include "martlet.scheme" .) "http") }}
auth.tls.enabled configures only the parent's client: also set auth.client.secureTransport
{{- end }}
{{- if and .Values.auth.rbac.existingSecretPasswordKey (not (include "martlet.passwordSecret" .)) }}
auth.rbac.existingSecretPasswordKey has no effect without auth.rbac.existingSecret
{{- end }}
{{- if not (or .Values.networkPolicy.enabled .Values.networkPolicy.allowExternal) }}
networkPolicy.allowExternal=false has no effect without networkPolicy.enabled
{{- end }}
{{- if and .Values.service.nodePorts.clientPort (eq .Values.service.type "ClusterIP") }}
service.nodePorts.clientPort has no effect with service.type ClusterIP
{{- end }}
{{- if not (contains "/charts/" .Template.BasePath) }}
{{- range $key, $_ := omit .Values.global "imageRegistry" "imagePullSecrets" "storageClass" "defaultStorageClass" "compatibility" }}
global.{{ $key }} is not used by this chart
{{- end }}
{{- end }}
{{- end }}
