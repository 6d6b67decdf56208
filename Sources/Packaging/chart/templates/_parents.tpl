{{/* The templates of Bitnami's chart that parent charts call with .Subcharts.etcd. */}}

{{/* Template names are global, so this one must also return the right name for any other chart. */}}
{{- define "common.names.fullname" -}}
{{ .Values.fullnameOverride | default (include "martlet.name" . | replace "." "-") | trunc 63 | trimSuffix "-" }}
{{- end }}

{{- define "etcd.secretName" -}}
{{ include "martlet.passwordSecret" . }}
{{- end }}

{{- define "etcd.secretPasswordKey" -}}
{{ include "martlet.passwordKey" . }}
{{- end }}
