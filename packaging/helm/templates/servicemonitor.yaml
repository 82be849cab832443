{{- if (.Values.serviceMonitor).enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {name: {{ .Release.Name }}, labels: {{ include "oncemq.strings" .Values.serviceMonitor.labels }}}
spec:
  # This names the job oncemq, which the alerts select. The labels namespace and service tell releases apart.
  jobLabel: app.kubernetes.io/name
  # Only the headless Service has these labels. It also lists the pods that are not ready.
  selector: {matchLabels: {{ include "oncemq.labels" . }}}
  endpoints:
    - port: admin
      scheme: https
      interval: {{ .Values.serviceMonitor.interval | default "30s" }}
      tlsConfig:
        serverName: {{ .Release.Name }}-0.{{ include "oncemq.domain" . }}
        ca: {secret: {name: {{ include "oncemq.tlsSecret" . | quote }}, key: tls.crt}}
        cert: {secret: {name: {{ .Release.Name }}-clients, key: oncemq-monitor.crt}}
        keySecret: {name: {{ .Release.Name }}-clients, key: oncemq-monitor.key}
{{- end }}
