{{- if (.Values.networkPolicy).enabled }}
{{- $namespace := list (dict "podSelector" dict) -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: {{ .Release.Name }}}
spec:
  podSelector: {matchLabels: {{ include "oncemq.labels" . }}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: peer}]
      from: [{podSelector: {matchLabels: {{ include "oncemq.labels" . }}}}]
    {{- if .Values.members }}
    {{- if not .Values.networkPolicy.peers }}{{ fail "networkPolicy.peers must admit the nodes of the other site" }}{{ end }}
    - ports: [{port: peer}]
      from: {{ toJson .Values.networkPolicy.peers }}
    {{- end }}
    - ports: [{port: admin}]
      from: [{podSelector: {matchLabels: {{ include "oncemq.jobLabels" . }}}}]
    - ports: [{port: admin}]
      from: {{ .Values.networkPolicy.admins | default $namespace | toJson }}
    - ports: [{port: amqps}{{ if .Values.cleartextNetworks }}, {port: amqp}{{ end }}]
      from: {{ .Values.networkPolicy.clients | default $namespace | toJson }}
{{- end }}
