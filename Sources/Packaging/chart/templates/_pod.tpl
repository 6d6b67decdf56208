{{/* Settings that the members share with the pod of `helm test`. */}}

{{- define "martlet.openShiftMode" -}}
{{- /* The parent's other charts may give these global names another meaning. */}}
{{- $value := .Values.global }}
{{- range list "compatibility" "openshift" "adaptSecurityContext" }}{{ $value = get (kindIs "map" $value | ternary $value dict) . }}{{ end }}
{{- $value | default "" }}
{{- end }}

{{/* Arguments: the root and a security context of the values. OpenShift assigns the IDs itself, but by default a
release that runs with a user, or has chosen one, keeps it, because that user owns the files. */}}
{{- define "martlet.securityContext" -}}
{{- $root := first . }}
{{- $context := omit (last .) "enabled" }}
{{- $mode := include "martlet.openShiftMode" $root }}
{{- if $root.Capabilities.APIVersions.Has "security.openshift.io/v1" }}
{{- $user := include "martlet.runningSet" $root | fromJson | dig "template" "spec" "securityContext" "runAsUser" 0 }}
{{- range list $root.Values.podSecurityContext $root.Values.containerSecurityContext }}
{{- if and .enabled (not (has (int .runAsUser) (list 0 1001))) }}{{ $user = .runAsUser }}{{ end }}
{{- end }}
{{- if or (eq $mode "auto") (not (or $mode $user)) }}{{ $mode = "force" }}{{ end }}
{{- end }}
{{- if eq $mode "force" }}{{ $context = omit $context "runAsUser" "runAsGroup" "fsGroup" }}{{ end }}
{{- if not $context.seLinuxOptions }}{{ $context = omit $context "seLinuxOptions" }}{{ end }}
{{- if (last .).enabled }}{{ toYaml $context }}{{ end }}
{{- end }}

{{- define "martlet.podSettings" -}}
{{- $pullSecrets := list }}
{{- range concat (.Values.global.imagePullSecrets | default list) (.Values.image.pullSecrets | default list) }}
{{- $pullSecrets = append $pullSecrets (kindIs "string" . | ternary (dict "name" .) .) }}
{{- end }}
{{- $fields := pick .Values "nodeSelector" "tolerations" "priorityClassName" "schedulerName" "runtimeClassName" "hostAliases" }}
{{- $_ := set $fields "imagePullSecrets" (uniq $pullSecrets) }}
{{- $_ := set $fields "securityContext" (include "martlet.securityContext" (list . .Values.podSecurityContext) | fromYaml) }}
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
{{- with include "martlet.securityContext" (list . .Values.containerSecurityContext) }}
securityContext: {{- nindent 2 . }}
{{- end }}
{{- end }}

{{/* Arguments: the root, the volume's name and the Secret's. The files belong to root, so only fsGroup can restrict them. */}}
{{- define "martlet.secretVolume" -}}
{{- $context := include "martlet.securityContext" (list (first .) (first .).Values.podSecurityContext) | fromYaml -}}
- name: {{ index . 1 }}
  secret:
    secretName: {{ last . | quote }}
    defaultMode: {{ if $context.fsGroup }}{{ 0440 }}{{ else }}{{ 0444 }}{{ end }}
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
