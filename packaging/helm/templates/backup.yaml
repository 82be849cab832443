{{- if (.Values.backup).schedule -}}
apiVersion: batch/v1
kind: CronJob
metadata: {name: {{ .Release.Name }}-backup}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  suspend: {{ .Values.maintenance | default false }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        metadata: {labels: {{ include "oncemq.jobLabels" . }}}
        spec:
          {{- include "oncemq.pod" . | nindent 10 }}
          restartPolicy: Never
          # Old backups are deleted only after a new one has been verified.
          initContainers:
            - name: create
              {{- include "oncemq.jobContainer" . | nindent 14 }}
              args: [backup, create, {{ include "oncemq.adminFlag" . | quote }}]
          containers:
            - name: prune
              {{- include "oncemq.jobContainer" . | nindent 14 }}
              args: [backup, prune, /files, --keep={{ .Values.backup.keep | default 7 | int }}]
          volumes:
            - name: files
              persistentVolumeClaim:
                claimName: {{ required "backup.claim must name a PersistentVolumeClaim for the backups" .Values.backup.claim | quote }}
            - {{- include "oncemq.jobVolume" . | nindent 14 }}
{{- end }}
