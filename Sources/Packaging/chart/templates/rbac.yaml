{{- $name := include "martlet.name" . }}
{{- $account := .Values.serviceAccount }}
{{- if $account.create -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "martlet.metadata" (dict "root" . "name" $account.name "labels" $account.labels "annotations" $account.annotations) | nindent 2 }}
automountServiceAccountToken: false
---
{{- end }}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "martlet.metadata" (dict "root" .) | nindent 2 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get]
    resourceNames: [{{ quote $name }}]
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, patch]
    resourceNames:
      - {{ $name }}-state
      {{- if .Values.managed }}
      - {{ $name }}-client
      {{- end }}
  # All possible ordinals: retained claims and leaving pods are beyond the replicas.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get]
    resourceNames:
      {{- range until 9 }}
      - data-{{ $name }}-{{ . }}
      {{- end }}
  - apiGroups: [""]
    resources: [pods/status]
    verbs: [patch]
    resourceNames:
      {{- range until 9 }}
      - {{ $name }}-{{ . }}
      {{- end }}
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "martlet.metadata" (dict "root" .) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ quote $name }}
subjects:
  - kind: ServiceAccount
    name: {{ include "martlet.serviceAccount" . | quote }}
    namespace: {{ quote .Release.Namespace }}
