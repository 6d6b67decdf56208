{{- include "martlet.check" . }}
{{- $secrets := include "martlet.secrets" . | fromYaml }}
{{- $recovery := include "martlet.fields" (list . (dict "martlet/recover" .Values.recover "martlet/restore-from" .Values.restoreFrom)) | fromYaml }}
{{- $annotations := include "martlet.fields" (list . (dict "martlet/warnings" (include "martlet.warnings" . | trim))) | fromYaml | merge $recovery }}
{{- $podLabels := merge (include "martlet.selector" . | fromYaml) (.Values.podLabels | default dict) (.Values.commonLabels | default dict) }}
{{- $podAnnotations := merge (dict) (.Values.podAnnotations | default dict) }}
{{- if and .Values.metrics.enabled (not .Values.metrics.podMonitor.enabled) }}
{{- $_ := merge $podAnnotations (dict "prometheus.io/scrape" "true" "prometheus.io/port" (toString .Values.containerPorts.metrics)) }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "martlet.metadata" (dict "root" . "annotations" $annotations) | nindent 2 }}
spec:
  replicas: {{ .Values.replicaCount }}
  serviceName: {{ include "martlet.name" . }}-headless
  podManagementPolicy: Parallel
  updateStrategy: {{- include "martlet.updateStrategy" . | nindent 4 }}
  selector:
    matchLabels: {{- include "martlet.selector" . | nindent 6 }}
  template:
    metadata: {{- include "martlet.fields" (list . (dict "labels" $podLabels "annotations" $podAnnotations)) | nindent 6 }}
    spec:
      serviceAccountName: {{ include "martlet.serviceAccount" . | quote }}
      automountServiceAccountToken: true
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds | default 60 }}
      {{- include "martlet.podSettings" . | nindent 6 }}
      {{- include "martlet.scheduling" . | nindent 6 }}
      {{- with .Values.initContainers }}
      initContainers: {{- tpl (toYaml .) $ | nindent 8 }}
      {{- end }}
      containers:
        - name: etcd
          {{- include "martlet.containerSettings" . | nindent 10 }}
          args:
            - pod
            {{- concat (include "martlet.flags" . | splitList "\n") (.Values.extraArgs | default list) | toYaml | nindent 12 }}
          env: {{- include "martlet.variables" . | nindent 12 }}
          {{- if or .Values.extraEnvVarsCM .Values.extraEnvVarsSecret .Values.backup.existingSecret }}
          envFrom:
            {{- with .Values.extraEnvVarsCM }}
            - configMapRef: {name: {{ tpl . $ | quote }}}
            {{- end }}
            {{- range list .Values.extraEnvVarsSecret .Values.backup.existingSecret | compact }}
            - secretRef: {name: {{ tpl . $ | quote }}}
            {{- end }}
          {{- end }}
          ports:
            {{- range $port, $number := .Values.containerPorts }}
            {{- if or (ne $port "metrics") (include "martlet.servesMetrics" $) }}
            - {name: {{ $port }}, containerPort: {{ $number }}, protocol: TCP}
            {{- end }}
            {{- end }}
          {{- range $probe, $path := dict "startupProbe" "/livez" "livenessProbe" "/livez" "readinessProbe" "/readyz" }}
          {{- $settings := get $.Values $probe }}
          {{- if $settings.enabled }}
          {{ $probe }}: {{- set (omit $settings "enabled") "httpGet" (dict "path" $path "port" "probe") | toYaml | nindent 12 }}
          {{- end }}
          {{- end }}
          {{- /* In values.yaml, these requests would be merged with lower limits. */}}
          resources: {{- .Values.resources | default (dict "requests" (dict "cpu" "100m" "memory" "128Mi")) | toYaml | nindent 12 }}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: data, mountPath: /bitnami/etcd}
            - {name: tmp, mountPath: /tmp}
            {{- range $volume, $_ := $secrets }}
            - {name: {{ $volume }}, mountPath: /etc/martlet/{{ $volume }}, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- tpl (toYaml .) $ | nindent 12 }}
            {{- end }}
        {{- with .Values.sidecars }}
        {{- tpl (toYaml .) $ | nindent 8 }}
        {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        {{- if not .Values.persistence.enabled }}
        - {name: data, emptyDir: {}}
        {{- end }}
        {{- range $volume, $secret := $secrets }}
        {{- include "martlet.secretVolume" (list $ $volume $secret) | nindent 8 }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- tpl (toYaml .) $ | nindent 8 }}
        {{- end }}
  {{- $claim := .Values.persistence }}
  {{- if $claim.enabled }}
  {{- if .Values.persistentVolumeClaimRetentionPolicy.enabled }}
  persistentVolumeClaimRetentionPolicy: {{- omit .Values.persistentVolumeClaimRetentionPolicy "enabled" | toYaml | nindent 4 }}
  {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {{- include "martlet.fields" (list . (set (pick $claim "labels" "annotations") "name" "data")) | nindent 8 }}
      spec:
        {{- include "martlet.fields" (list . (pick $claim "accessModes" "selector")) | nindent 8 }}
        resources:
          requests:
            storage: {{ quote $claim.size }}
        {{- with coalesce .Values.global.storageClass $claim.storageClass .Values.global.defaultStorageClass }}
        storageClassName: {{ eq . "-" | ternary "" . | quote }}
        {{- end }}
  {{- end }}
