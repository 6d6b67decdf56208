{{- $name := include "martlet.name" . }}
{{- $secret := .Values.managed | ternary (print $name "-client") (tpl (.Values.auth.client.existingSecret | default "") .) }}
{{- /* Another component, so that neither the Services nor the network policy take it for a member. */}}
{{- $labels := dict "app.kubernetes.io/component" "test" (print $name "-client") "true" }}
{{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation" -}}
apiVersion: v1
kind: Pod
metadata: {{- include "martlet.metadata" (dict "root" . "suffix" "-test" "labels" $labels "annotations" $hook) | nindent 2 }}
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  {{- include "martlet.podSettings" . | nindent 2 }}
  containers:
    - name: test
      {{- include "martlet.containerSettings" . | nindent 6 }}
      command: [martletctl]
      args: [endpoint, health, --cluster, --dial-timeout=30s, --command-timeout=30s]
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {cpu: "1", memory: 128Mi}
      env:
        - name: ETCDCTL_ENDPOINTS
          value: {{ include "martlet.scheme" . }}://{{ include "martlet.serviceAddress" . }}
        {{- if .Values.managed }}
        - {name: ETCDCTL_CACERT, value: /etc/martlet/client-tls/ca.crt}
        - {name: ETCDCTL_CERT, value: /etc/martlet/client-tls/tls.crt}
        - {name: ETCDCTL_KEY, value: /etc/martlet/client-tls/tls.key}
        {{- else }}
        {{- include "martlet.clientTLSVariables" . | indent 8 }}
        {{- with include "martlet.passwordSecret" . }}
        - {name: ETCDCTL_USER, value: root}
        - name: ETCDCTL_PASSWORD
          valueFrom:
            secretKeyRef: {name: {{ quote . }}, key: {{ include "martlet.passwordKey" $ | quote }}}
        {{- end }}
        {{- end }}
  {{- with $secret }}
      volumeMounts:
        - {name: client-tls, mountPath: /etc/martlet/client-tls, readOnly: true}
  volumes: {{- include "martlet.secretVolume" (list $ "client-tls" .) | nindent 4 }}
  {{- end }}
