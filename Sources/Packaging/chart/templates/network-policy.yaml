{{- if .Values.networkPolicy.enabled }}
{{- $ports := .Values.containerPorts -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "martlet.metadata" (dict "root" .) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "martlet.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: {{ $ports.client }}}, {port: {{ $ports.peer }}}, {port: {{ $ports.probe }}}]
      from:
        - podSelector:
            matchLabels: {{- include "martlet.selector" . | nindent 14 }}
    - ports: [{port: {{ $ports.client }}}]
      {{- if not .Values.networkPolicy.allowExternal }}
      from:
        - podSelector:
            matchLabels:
              {{ include "martlet.name" . }}-client: "true"
      {{- end }}
    {{- if include "martlet.servesMetrics" . }}
    - ports: [{port: {{ $ports.metrics }}}]
    {{- end }}
    {{- with .Values.networkPolicy.extraIngress }}
    {{- tpl (toYaml .) $ | nindent 4 }}
    {{- end }}
{{- end }}
