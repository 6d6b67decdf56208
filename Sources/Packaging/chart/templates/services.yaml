{{- $service := .Values.service -}}
apiVersion: v1
kind: Service
metadata: {{- include "martlet.metadata" (dict "root" . "annotations" $service.annotations) | nindent 2 }}
spec:
  {{- $fields := pick $service "type" "clusterIP" "loadBalancerIP" "loadBalancerClass" "loadBalancerSourceRanges" "externalIPs" "externalTrafficPolicy" "sessionAffinity" }}
  {{- include "martlet.fields" (list . $fields) | nindent 2 }}
  selector: {{- include "martlet.selector" . | nindent 4 }}
  ports:
    - name: client
      port: {{ include "martlet.servicePort" . }}
      targetPort: client
      {{- with and (ne $service.type "ClusterIP") (or $service.nodePorts.client $service.nodePorts.clientPort) }}
      nodePort: {{ . }}
      {{- end }}
    {{- /* The peer port is never exposed outside Kubernetes. */}}
    {{- if and (eq $service.type "ClusterIP") (not $service.externalIPs) }}
    - name: peer
      port: {{ $service.peerPort | default $service.ports.peer }}
      targetPort: peer
    {{- end }}
---
apiVersion: v1
kind: Service
metadata: {{- include "martlet.metadata" (dict "root" . "suffix" "-headless" "annotations" $service.headless.annotations) | nindent 2 }}
spec:
  type: ClusterIP
  clusterIP: None
  # Members become ready only after they have found each other.
  publishNotReadyAddresses: true
  selector: {{- include "martlet.selector" . | nindent 4 }}
  ports:
    - {name: client, port: {{ .Values.containerPorts.client }}, targetPort: client}
    - {name: peer, port: {{ .Values.containerPorts.peer }}, targetPort: peer}
