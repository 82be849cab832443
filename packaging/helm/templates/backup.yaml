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
      activeDeadlineSeconds: {{ .Values.backup.deadlineSeconds | default 72000 | int }}
      template:
        metadata: {labels: {{ include "oncemq.jobLabels" . }}}
        spec:
          {{- include "oncemq.pod" . | nindent 10 }}
          restartPolicy: Never
          # Old backups are deleted only after a new one has been verified.
          initContainers:
            - name: create
              {{- $create := include "oncemq.jobContainer" . | fromYaml }}
              {{- if .Values.backup.recipients }}
              {{- $_ := set $create "volumeMounts" (append $create.volumeMounts (dict "name" "scratch" "mountPath" "/tmp")) }}
              {{- end }}
              {{- toYaml $create | nindent 14 }}
              args:
                - backup
                - create
                - {{ include "oncemq.adminFlag" . | quote }}
                {{- range .Values.backup.recipients }}
                - --recipient={{ . }}
                {{- end }}
          containers:
            - name: prune
              {{- include "oncemq.jobContainer" . | nindent 14 }}
              args: [backup, prune, /files, --keep={{ .Values.backup.keep | default 7 | int }}]
          volumes:
            {{- if .Values.backup.recipients }}
            # The verification needs a copy in clear, which must stay off the backups' volume.
            - {name: scratch, emptyDir: {}}
            {{- end }}
            - name: files
              persistentVolumeClaim:
                claimName: {{ required "backup.claim must name a PersistentVolumeClaim for the backups" .Values.backup.claim | quote }}
            - {{- include "oncemq.jobVolume" . | nindent 14 }}
{{- end }}
