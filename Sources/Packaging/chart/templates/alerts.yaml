{{- $alerts := .Values.metrics.prometheusRule }}
{{- if $alerts.enabled }}
{{- /* Restricted to this release's job, so that several releases do not repeat each other's alerts. */}}
{{- $job := printf "job=%q" (include "martlet.job" .) }}
{{- $groups := (regexReplaceAllLiteral `job=~"[^"]*"` (.Files.Get "monitoring/martlet-alerts.yaml") $job | fromYaml).groups }}
{{- range $groups }}
{{- range .rules }}
{{- $_ := set . "expr" (printf "(%s) and on (job) up{%s}" .expr $job) }}
{{- end }}
{{- end }}
{{- with $alerts.rules }}
{{- $groups = append $groups (dict "name" "custom" "rules" (tpl (toYaml .) $ | fromYamlArray)) }}
{{- end -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "martlet.metadata" (dict "root" . "namespace" $alerts.namespace "labels" $alerts.additionalLabels) | nindent 2 }}
spec:
  groups: {{- toYaml $groups | nindent 4 }}
{{- end }}
