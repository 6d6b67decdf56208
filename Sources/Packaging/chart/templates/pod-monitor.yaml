{{- $monitor := .Values.metrics.podMonitor }}
{{- if $monitor.enabled }}
{{- $job := dict "action" "replace" "targetLabel" "job" "replacement" (include "martlet.job" .) }}
{{- /* A pod's address changes at every restart. */}}
{{- $instance := dict "action" "replace" "targetLabel" "instance" "sourceLabels" (list "__meta_kubernetes_pod_name") }}
{{- $relabelings := concat (list $job $instance) ($monitor.relabelings | default list) -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- include "martlet.metadata" (dict "root" . "namespace" $monitor.namespace "labels" $monitor.additionalLabels) | nindent 2 }}
spec:
  namespaceSelector:
    matchNames: [{{ quote .Release.Namespace }}]
  selector:
    matchLabels: {{- include "martlet.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      {{- include "martlet.fields" (list . (set (pick $monitor "interval" "scrapeTimeout") "relabelings" $relabelings)) | nindent 6 }}
{{- end }}
