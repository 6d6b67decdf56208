{{/* Settings that the members share with the pod of `helm test`. */}}

{{- define "martlet.podSettings" -}}
{{- $pullSecrets := list }}
{{- range concat (.Values.global.imagePullSecrets | default list) (.Values.image.pullSecrets | default list) }}
{{- $pullSecrets = append $pullSecrets (kindIs "string" . | ternary (dict "name" .) .) }}
{{- end }}
{{- $fields := pick .Values "nodeSelector" "tolerations" "priorityClassName" "schedulerName" "runtimeClassName" "hostAliases" }}
{{- $_ := set $fields "imagePullSecrets" (uniq $pullSecrets) }}
{{- if .Values.podSecurityContext.enabled }}
{{- $_ := set $fields "securityContext" (omit .Values.podSecurityContext "enabled") }}
{{- end }}
{{- /* A Service named etcd would otherwise define ETCD_* variables. */ -}}
enableServiceLinks: false
{{ include "martlet.fields" (list . $fields) }}
{{- end }}

{{- define "martlet.containerSettings" -}}
{{- $image := .Values.image }}
{{- $repository := list (.Values.global.imageRegistry | default $image.registry) $image.repository | compact | join "/" }}
{{- $version := empty $image.digest | ternary (print ":" (include "martlet.text" $image.tag | default .Chart.AppVersion)) (print "@" $image.digest) -}}
image: {{ print $repository $version | quote }}
imagePullPolicy: {{ $image.pullPolicy }}
{{- if .Values.containerSecurityContext.enabled }}
securityContext: {{- omit .Values.containerSecurityContext "enabled" | toYaml | nindent 2 }}
{{- end }}
{{- end }}

{{/* Arguments: the root, the volume's name and the Secret's. The files belong to root, so only fsGroup can restrict them. */}}
{{- define "martlet.secretVolume" -}}
{{- $context := (first .).Values.podSecurityContext -}}
- name: {{ index . 1 }}
  secret:
    secretName: {{ last . | quote }}
    defaultMode: {{ if and $context.enabled $context.fsGroup }}{{ 0440 }}{{ else }}{{ 0444 }}{{ end }}
{{- end }}

{{/* martletctl's variables for a cluster with the TLS of auth.client. */}}
{{- define "martlet.clientTLSVariables" -}}
{{- with .Values.auth.client }}
{{- if .useAutoTLS }}
- {name: ETCDCTL_INSECURE_SKIP_TLS_VERIFY, value: "true"}
{{- else if or .caFilename .enableAuthentication }}
- {name: ETCDCTL_CACERT, value: "/etc/martlet/client-tls/{{ .caFilename | default "ca.crt" }}"}
- {name: ETCDCTL_CERT, value: "/etc/martlet/client-tls/{{ .certFilename }}"}
- {name: ETCDCTL_KEY, value: "/etc/martlet/client-tls/{{ .certKeyFilename }}"}
{{- else if .secureTransport }}
- {name: ETCDCTL_CACERT, value: "/etc/martlet/client-tls/{{ .certFilename }}"}
{{- end }}
{{- end }}
{{- end }}
