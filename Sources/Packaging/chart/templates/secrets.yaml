{{- /* The members fill the first two. They have no `data` here, so an upgrade keeps their content. */ -}}
apiVersion: v1
kind: Secret
metadata: {{- include "martlet.metadata" (dict "root" . "suffix" "-state") | nindent 2 }}
type: Opaque
{{- if .Values.managed }}
---
apiVersion: v1
kind: Secret
metadata: {{- include "martlet.metadata" (dict "root" . "suffix" "-client") | nindent 2 }}
type: Opaque
{{- end }}
{{- with .Values.auth.rbac.rootPassword }}
---
apiVersion: v1
kind: Secret
metadata: {{- include "martlet.metadata" (dict "root" $) | nindent 2 }}
type: Opaque
data:
  {{ include "martlet.passwordKey" $ }}: {{ b64enc . | quote }}
{{- end }}
