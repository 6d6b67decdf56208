{{- if .Values.pdb.create -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "martlet.metadata" (dict "root" .) | nindent 2 }}
spec:
  {{- with include "martlet.text" .Values.pdb.minAvailable }}
  minAvailable: {{ . }}
  {{- else }}
  maxUnavailable: {{ include "martlet.text" .Values.pdb.maxUnavailable | default 1 }}
  {{- end }}
  selector:
    matchLabels: {{- include "martlet.selector" . | nindent 6 }}
{{- end }}
