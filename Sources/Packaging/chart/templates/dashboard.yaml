{{- $dashboard := .Values.metrics.dashboard }}
{{- if $dashboard.enabled -}}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "martlet.metadata" (dict "root" . "suffix" "-dashboard" "namespace" $dashboard.namespace "labels" $dashboard.additionalLabels) | nindent 2 }}
data: {{- (.Files.Glob "monitoring/*.json").AsConfig | nindent 2 }}
{{- end }}
