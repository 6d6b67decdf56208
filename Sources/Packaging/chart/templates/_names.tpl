{{/* Names and selectors equal those of Bitnami's chart, so that its volumes and clients carry over. */}}

{{- define "martlet.application" -}}
{{ .Values.nameOverride | default (eq .Chart.Name "martlet" | ternary "etcd" .Chart.Name) }}
{{- end }}

{{- define "martlet.name" -}}
{{- $application := include "martlet.application" . }}
{{- $suffix := contains $application .Release.Name | ternary "" (print "-" $application) }}
{{- .Values.fullnameOverride | default (print .Release.Name $suffix) }}
{{- end }}

{{- define "martlet.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (include "martlet.name" .) }}
{{- end }}

{{- define "martlet.domain" -}}
{{ include "martlet.name" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "martlet.servicePort" -}}
{{ .Values.service.port | default .Values.service.ports.client }}
{{- end }}

{{- define "martlet.serviceAddress" -}}
{{ include "martlet.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:{{ include "martlet.servicePort" . }}
{{- end }}

{{- define "martlet.scheme" -}}
{{ or .Values.managed .Values.auth.client.secureTransport | ternary "https" "http" }}
{{- end }}

{{- define "martlet.selector" -}}
app.kubernetes.io/name: {{ include "martlet.application" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: etcd
{{- end }}

{{/* An object's metadata. Arguments: root, and optionally name, suffix, namespace, labels and annotations. */}}
{{- define "martlet.metadata" -}}
{{- $root := .root }}
{{- $labels := dict "app.kubernetes.io/managed-by" $root.Release.Service "app.kubernetes.io/version" $root.Chart.AppVersion }}
{{- $labels = merge (dict) (.labels | default dict) (include "martlet.selector" $root | fromYaml) $labels $root.Values.commonLabels -}}
name: {{ .name | default (print (include "martlet.name" $root) (.suffix | default "")) | quote }}
namespace: {{ .namespace | default $root.Release.Namespace | quote }}
{{ include "martlet.fields" (list $root (dict "labels" $labels "annotations" (merge (dict) (.annotations | default dict) $root.Values.commonAnnotations))) }}
{{- end }}

{{/* The entries of a map that are not empty, with their templates expanded. Arguments: the root and the map. */}}
{{- define "martlet.fields" -}}
{{- $fields := dict }}
{{- range $key, $value := last . }}
{{- if $value }}{{ $_ := set $fields $key $value }}{{ end }}
{{- end }}
{{- if $fields }}{{ tpl (toYaml $fields) (first .) }}{{ end }}
{{- end }}
