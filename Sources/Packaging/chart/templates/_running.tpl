{{/* Safeguards that depend on the running release. Without a connection, as in `helm template`, they find nothing. */}}

{{- define "martlet.runningSet" -}}
{{ lookup "apps/v1" "StatefulSet" .Release.Namespace (include "martlet.name" .) | dig "spec" dict | toJson }}
{{- end }}

{{/* One character for each current replica, in the order of the ordinals: + if its pod is ready, and - otherwise. */}}
{{- define "martlet.readiness" -}}
{{- range (include "martlet.runningSet" . | fromJson).replicas | int | until }}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (print (include "martlet.name" $) "-" .) }}
{{- $mark := "-" }}
{{- range dig "status" "conditions" list $pod }}
{{- if and (eq .type "Ready") (eq .status "True") (not $pod.metadata.deletionTimestamp) }}{{ $mark = "+" }}{{ end }}
{{- end }}
{{- $mark }}
{{- end }}
{{- end }}

{{/* Whether a rolling update would cost the quorum. With podManagementPolicy Parallel, Kubernetes replaces the pods from
the last to the first, and waits only for those that it has replaced. */}}
{{- define "martlet.holdsUpdate" -}}
{{- $pods := include "martlet.readiness" . | trunc (int .Values.replicaCount) }}
{{- $overlooked := regexFind `.*\+` $pods | replace "+" "" | len }}
{{- if and $overlooked (ge (mul 2 (add1 $overlooked)) (len $pods)) (ne (toString (.Values.updateStrategy).type) "OnDelete") }}true{{ end }}
{{- end }}

{{- define "martlet.updateStrategy" -}}
{{- if include "martlet.holdsUpdate" . -}}
type: OnDelete
rollingUpdate: null
{{- else if eq (toString (.Values.updateStrategy).type) "OnDelete" }}
{{- toYaml .Values.updateStrategy }}
{{- else }}
{{- /* Without a partition, a pod that is deleted during an update can return with its old values. */}}
{{- merge (deepCopy (.Values.updateStrategy | default dict)) (dict "rollingUpdate" (dict "partition" 0)) | toYaml }}
{{- end }}
{{- end }}

{{- define "martlet.check.running" -}}
{{- range include "martlet.runningSet" . | fromJson | dig "template" "spec" "containers" list }}
{{- if and (eq .name "etcd") (not (has "pod" (.args | default list))) }}
the StatefulSet {{ include "martlet.name" $ }} runs etcd, which a rolling update cannot replace: first stop it as in bitnami.md
{{- end }}
{{- end }}
{{- $claim := print (include "martlet.name" .) "-snapshotter" }}
{{- with lookup "v1" "PersistentVolumeClaim" .Release.Namespace $claim }}
{{- $annotations := .metadata.annotations | default dict }}
{{- if and (eq (get $annotations "meta.helm.sh/release-name") $.Release.Name) (ne (get $annotations "helm.sh/resource-policy") "keep") }}
the upgrade would delete the snapshots in {{ $claim }}: first run kubectl annotate pvc {{ $claim }} helm.sh/resource-policy=keep
{{- end }}
{{- end }}
{{- $pods := include "martlet.readiness" . }}
{{- $remaining := trunc (int .Values.replicaCount) $pods }}
{{- if and $remaining (ne $remaining $pods) (contains "+" $pods) (le (replace "-" "" $remaining | len | mul 2) (len $remaining)) }}
replicaCount={{ len $remaining }} would lose the quorum: most of the pods that remain must be ready first
{{- end }}
{{- end }}
