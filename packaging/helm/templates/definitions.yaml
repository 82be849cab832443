{{- $files := dict }}
{{- with .Values.definitions }}{{ $_ := set $files "definitions" . }}{{ end }}
{{- if (.Values.serviceMonitor).enabled }}{{ $_ := set $files "monitor" "users: {oncemq-monitor: {roles: [monitor]}}" }}{{ end }}
{{- if and $files (not .Values.maintenance) -}}
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ .Release.Name }}-definitions}
data: {{ toJson $files }}
---
apiVersion: batch/v1
kind: Job
metadata:
  labels: {{ include "oncemq.jobLabels" . }}
  {{- if include "oncemq.endsMaintenance" . }}
  # Helm would wait for a hook, but the cluster is down until the operator's next step, which deletes the pods.
  name: {{ include "oncemq.jobName" (list . "restored") }}
  {{- else }}
  name: {{ include "oncemq.jobName" (list . "definitions") }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  {{- end }}
spec:
  backoffLimit: 2
  ttlSecondsAfterFinished: 3600
  template:
    metadata: {labels: {{ include "oncemq.jobLabels" . }}}
    spec:
      {{- include "oncemq.pod" . | nindent 6 }}
      restartPolicy: Never
      initContainers:
        # A rollout reaches pod 0 last. Once that accepts the job's certificate, all pods do.
        - name: wait
          {{- include "oncemq.jobContainer" . | nindent 10 }}
          args: [check, cluster, --wait=1h, "--admin=https://{{ .Release.Name }}-0.{{ include "oncemq.domain" . }}:8162"]
      containers:
        {{- range $file, $_ := $files }}
        - name: {{ $file }}
          {{- include "oncemq.jobContainer" $ | nindent 10 }}
          args: [def, apply, {{ $file }}, {{ include "oncemq.adminFlag" $ | quote }}{{ if $.Values.definitionsMayDrop }}, --yes{{ end }}]
        {{- end }}
      volumes:
        - {name: files, configMap: {name: {{ .Release.Name }}-definitions}}
        - {{- include "oncemq.jobVolume" . | nindent 10 }}
{{- end }}
