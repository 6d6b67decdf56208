{{- define "martlet.affinityPresets" -}}
{{- with .Values.podAntiAffinityPreset }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "martlet.selector" $ | fromYaml)) }}
podAntiAffinity:
  {{- if eq . "hard" }}
  requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $term }}]
  {{- else }}
  preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{ toJson $term }}}]
  {{- end }}
{{- end }}
{{- $nodes := .Values.nodeAffinityPreset }}
{{- with $nodes.type }}
{{- $term := dict "matchExpressions" (list (dict "key" $nodes.key "operator" "In" "values" (toStrings $nodes.values))) }}
nodeAffinity:
  {{- if eq . "hard" }}
  requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{{ toJson $term }}]}
  {{- else }}
  preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, preference: {{ toJson $term }}}]
  {{- end }}
{{- end }}
{{- end }}

{{- define "martlet.zoneSpread" -}}
- topologyKey: topology.kubernetes.io/zone
  maxSkew: 1
  whenUnsatisfiable: ScheduleAnyway
  labelSelector:
    matchLabels: {{- include "martlet.selector" . | nindent 6 }}
{{- end }}

{{- define "martlet.scheduling" -}}
{{ include "martlet.fields" (list . (dict
  "affinity" (.Values.affinity | default (include "martlet.affinityPresets" . | fromYaml))
  "topologySpreadConstraints" (.Values.topologySpreadConstraints | default (include "martlet.zoneSpread" . | fromYamlArray)))) }}
{{- end }}
