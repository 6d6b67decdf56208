{{/* A member's configuration. None of it may depend on replicaCount or recover, which must not restart pods. */}}

{{- define "martlet.servesMetrics" -}}
{{ if or .Values.metrics.enabled .Values.metrics.podMonitor.enabled .Values.metrics.useSeparateEndpoint }}true{{ end }}
{{- end }}

{{- define "martlet.passwordSecret" -}}
{{ if .Values.auth.rbac.rootPassword }}{{ include "martlet.name" . }}{{ else }}{{ tpl (.Values.auth.rbac.existingSecret | default "") . }}{{ end }}
{{- end }}

{{- define "martlet.passwordKey" -}}
{{ .Values.auth.rbac.existingSecretPasswordKey | default "etcd-root-password" }}
{{- end }}

{{/* The mounted Secrets, by their directory in /etc/martlet. */}}
{{- define "martlet.secrets" -}}
{{ include "martlet.fields" (list . (dict
  "root-password" (include "martlet.passwordSecret" .)
  "token-key" .Values.auth.token.privateKey.existingSecret
  "client-tls" .Values.auth.client.existingSecret
  "peer-tls" .Values.auth.peer.existingSecret
  "recovery-key" (.Values.recoveryKey).existingSecret
  "encryption" .Values.encryption.existingSecret)) }}
{{- end }}

{{/* One flag on each line. */}}
{{- define "martlet.flags" -}}
{{- $name := include "martlet.name" . -}}
--name=$(MY_POD_NAME)
--domain={{ include "martlet.domain" . }}
--data-dir=/bitnami/etcd/data
--managed={{ .Values.managed }}
--state-secret={{ $name }}-state
{{- range list "client" "peer" "probe" }}
--{{ . }}-port={{ get $.Values.containerPorts . }}
{{- end }}

{{- if .Values.managed }}
--service-host={{ include "martlet.serviceAddress" . }}
--service-host={{ $name }}.{{ .Release.Namespace }}.svc
--service-host={{ $name }}.{{ .Release.Namespace }}
--service-host={{ $name }}
{{- range .Values.client.extraHosts }}
--service-host={{ . }}
{{- end }}
--client-secret={{ $name }}-client
--client-user={{ .Values.client.user }}
{{- with .Values.client.prefix }}
--client-prefix={{ . }}
{{- end }}
{{- end }}

{{- range $port, $prefix := dict "client" "--" "peer" "--peer-" }}
{{- $tls := get $.Values.auth $port }}
{{- if $tls.useAutoTLS }}
{{ $prefix }}auto-tls=true
{{- else if $tls.secureTransport }}
{{ $prefix }}cert-file=/etc/martlet/{{ $port }}-tls/{{ $tls.certFilename }}
{{ $prefix }}key-file=/etc/martlet/{{ $port }}-tls/{{ $tls.certKeyFilename }}
{{- if or $tls.caFilename $tls.enableAuthentication }}
{{ $prefix }}trusted-ca-file=/etc/martlet/{{ $port }}-tls/{{ $tls.caFilename | default "ca.crt" }}
{{- end }}
{{- if $tls.enableAuthentication }}
{{ $prefix }}client-cert-auth=true
{{- end }}
{{- end }}
{{- end }}

{{- if include "martlet.passwordSecret" . }}
--root-password-file=/etc/martlet/root-password/{{ include "martlet.passwordKey" . }}
{{- end }}
{{- $token := .Values.auth.token }}
{{- if $token.privateKey.existingSecret }}
--auth-token=jwt,priv-key=/etc/martlet/token-key/{{ $token.privateKey.filename }},sign-method={{ $token.signMethod }},ttl={{ $token.ttl }}
{{- end }}
{{- if .Values.encryption.existingSecret }}
--encryption-key-file=/etc/martlet/encryption/{{ .Values.encryption.keyFilename }}
{{- with .Values.encryption.otherKeyFilename }}
--other-key-file=/etc/martlet/encryption/{{ . }}
{{- end }}
{{- end }}
{{- if (.Values.recoveryKey).existingSecret }}
--recovery-key-file=/etc/martlet/recovery-key/key
{{- end }}
{{- with .Values.backup.url }}
--backup-url={{ . }}
{{- end }}
{{- if include "martlet.servesMetrics" . }}
--listen-metrics-urls=http://0.0.0.0:{{ .Values.containerPorts.metrics }}
{{- end }}
{{- with .Values.autoCompactionMode }}
--auto-compaction-mode={{ . }}
{{- end }}
{{- with include "martlet.text" .Values.autoCompactionRetention }}
--auto-compaction-retention={{ . }}
{{- end }}
{{- with .Values.image.debug | empty | ternary .Values.logLevel "debug" }}
--log-level={{ . }}
{{- end }}
{{- end }}

{{- define "martlet.variables" -}}
- name: MY_POD_NAME
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
{{- if .Values.managed }}
- {name: ETCDCTL_CONFIG, value: /bitnami/etcd/data/admin.yaml}
{{- else }}
- name: ETCDCTL_ENDPOINTS
  value: {{ include "martlet.scheme" . }}://$(MY_POD_NAME).{{ include "martlet.domain" . }}:{{ .Values.containerPorts.client }}
{{- include "martlet.clientTLSVariables" . }}
{{- end }}
{{- with .Values.backup.region }}
- {name: AWS_REGION, value: {{ quote . }}}
{{- end }}
{{- with .Values.backup.endpoint }}
- {name: AWS_ENDPOINT_URL_S3, value: {{ quote . }}}
{{- end }}
{{- with .Values.extraEnvVars }}
{{ tpl (toYaml .) $ }}
{{- end }}
{{- end }}
