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
http{{ if or .Values.managed .Values.auth.client.secureTransport }}s{{ end }}
{{- end }}

{{- define "martlet.job" -}}
{{ .Release.Namespace }}/{{ include "martlet.name" . }}
{{- end }}

{{- define "martlet.selector" -}}
app.kubernetes.io/name: {{ include "martlet.application" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: etcd
{{- end }}
