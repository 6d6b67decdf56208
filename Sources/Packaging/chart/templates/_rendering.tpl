{{/* An object's metadata. Arguments: root, and optionally name, suffix, namespace, labels and annotations. */}}
{{- define "martlet.metadata" -}}
{{- $root := .root }}
{{- $labels := dict "app.kubernetes.io/managed-by" $root.Release.Service "app.kubernetes.io/version" $root.Chart.AppVersion }}
{{- $labels = merge (dict) (.labels | default dict) (include "martlet.selector" $root | fromYaml) $labels ($root.Values.commonLabels | default dict) -}}
name: {{ .name | default (print (include "martlet.name" $root) (.suffix | default "")) | quote }}
namespace: {{ .namespace | default $root.Release.Namespace | quote }}
{{ include "martlet.fields" (list $root (dict "labels" $labels "annotations" (merge (dict) (.annotations | default dict) ($root.Values.commonAnnotations | default dict)))) }}
{{- end }}

{{/* The entries of a map that are not empty, with their templates expanded. Arguments: the root and the map. */}}
{{- define "martlet.fields" -}}
{{- $fields := dict }}
{{- range $key, $value := last . }}
{{- if $value }}{{ $_ := set $fields $key $value }}{{ end }}
{{- end }}
{{- if $fields }}{{ tpl (toYaml $fields) (first .) }}{{ end }}
{{- end }}

{{/* A string or a number as text. Unlike toString, it prints null as nothing, and a million without an exponent. */}}
{{- define "martlet.text" -}}
{{ if not (kindIs "invalid" .) }}{{ toJson . | trimAll "\"" }}{{ end }}
{{- end }}
