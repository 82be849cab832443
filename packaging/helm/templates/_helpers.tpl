{{/*
"helm upgrade --reuse-values" replaces values.yaml by the defaults of the installed chart. Every template must
therefore also work without the values that an earlier chart lacked, and repeats their defaults where they matter.
*/}}

{{/* The labels of the broker's pods. A StatefulSet's selector is immutable, so these can never change. */}}
{{- define "oncemq.labels" -}}
{{ dict "app.kubernetes.io/name" "oncemq" "app.kubernetes.io/instance" .Release.Name | toJson }}
{{- end }}

{{- define "oncemq.jobLabels" -}}
{{ dict "app.kubernetes.io/name" "oncemq-job" "app.kubernetes.io/instance" .Release.Name | toJson }}
{{- end }}

{{/* A map for labels or annotations. --set makes numbers and booleans, and Kubernetes takes only strings. */}}
{{- define "oncemq.strings" -}}
{{- $all := dict }}
{{- range $key, $value := . }}{{ $_ := set $all $key (include "oncemq.text" $value) }}{{ end }}
{{- toJson $all }}
{{- end }}

{{/* A value as text. Go would print a large number with an exponent, and a list in brackets. */}}
{{- define "oncemq.text" -}}
{{ if kindIs "string" . }}{{ . }}{{ else if kindIs "slice" . }}{{ join "," . }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{/* The DNS domain of the pods' names. */}}
{{- define "oncemq.domain" -}}
{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The pods' DNS names, separated by commas. */}}
{{- define "oncemq.hosts" -}}
{{- range $i := until (.Values.replicas | default 3 | int) }}
{{- if $i }},{{ end }}{{ $.Release.Name }}-{{ $i }}.{{ include "oncemq.domain" $ }}
{{- end }}
{{- end }}

{{/* The setting "memory" in bytes, or nothing if the resources name no memory. */}}
{{- define "oncemq.memory" -}}
{{- $resources := .Values.resources | default dict }}
{{- with ($resources.limits).memory | default ($resources.requests).memory }}
{{- $text := include "oncemq.text" . }}
{{- $unit := regexFind "[A-Za-z]*$" $text }}
{{- $units := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- if not (hasKey $units $unit) }}{{ fail (printf "resources: %s is not an amount of memory, such as 2Gi" $text) }}{{ end }}
{{- mulf (trimSuffix $unit $text) (get $units $unit) 0.75 | int64 }}
{{- end }}
{{- end }}

{{/* The setting "members". */}}
{{- define "oncemq.members" -}}
{{- with .Values.members }}
{{- $list := join "," . }}
{{- range $i := until ($.Values.replicas | default 3 | int) }}
{{- $pod := printf "%s-%d" $.Release.Name $i }}
{{- $item := regexFind (printf "(^|,)%s[.=][^,]*" $pod) $list }}
{{- if not $item }}{{ fail (printf "members must list the nodes of both sites, but lacks the pod %s" $pod) }}{{ end }}
{{- if and (contains "@" (trimSuffix "@main" $item)) (not $.Values.clusterSecret) }}
{{- fail "a standby site needs clusterSecret, which names a copy of the main site's Secret" }}
{{- end }}
{{- end }}
{{- $list }}
{{- else }}
{{- include "oncemq.hosts" . }}
{{- end }}
{{- end }}

{{/* The DNS names and IP addresses of the nodes' certificate, separated by commas. */}}
{{- define "oncemq.certificateHosts" -}}
{{- $service := printf "%s.%s" .Release.Name .Release.Namespace }}
{{- $pods := printf "*.%s" (include "oncemq.domain" .) }}
{{- $names := list .Release.Name $service (print $service ".svc") (print $service ".svc.cluster.local") $pods (print $pods ".cluster.local") "localhost" }}
{{- concat $names ((.Values.tls).extraNames | default list) | join "," }}
{{- end }}

{{/* The Secret with the nodes' certificate, unless the chart's job generates that. */}}
{{- define "oncemq.givenCertificate" -}}
{{ if (.Values.tls).issuerRef }}{{ .Release.Name }}-issued{{ else }}{{ .Values.tlsSecret | default "" }}{{ end }}
{{- end }}

{{/* The Secret with the nodes' certificate. */}}
{{- define "oncemq.tlsSecret" -}}
{{ include "oncemq.givenCertificate" . | default (print .Release.Name "-certificate") }}
{{- end }}

{{/* Not empty if a job, Prometheus or an application logs in with a client certificate. */}}
{{- define "oncemq.hasClients" -}}
{{ if or .Values.definitions (.Values.backup).schedule (.Values.serviceMonitor).enabled (.Values.tls).clientCA }}true{{ end }}
{{- end }}

{{/* Not empty if this "helm upgrade" switches maintenance off. */}}
{{- define "oncemq.endsMaintenance" -}}
{{- with (lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name).spec }}
{{- if and (not $.Values.maintenance) (has "check" (first .template.spec.containers).args) }}true{{ end }}
{{- end }}
{{- end }}

{{/*
The name of a job, from a list of the context and the job's purpose. "kubectl apply" can neither change a job nor run
it again, so the name changes with the chart and its values.
*/}}
{{- define "oncemq.jobName" -}}
{{- $top := first . }}
{{- $digest := list $top.Release.Name $top.Chart.Version $top.Chart.AppVersion $top.Values | toJson | sha256sum }}
{{- printf "%s-%s-%s" (trunc 40 $top.Release.Name) (last .) (trunc 8 $digest) }}
{{- end }}

{{/* The fields that all pods share. */}}
{{- define "oncemq.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  {{- $uid := include "oncemq.text" (.Values.uid | default 65532) }}
  {{- if ne $uid "auto" }}
  runAsUser: {{ $uid }}
  fsGroup: {{ $uid }}
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.nodeSelector }}
nodeSelector: {{ include "oncemq.strings" . }}
{{- end }}
{{- range $field := list "imagePullSecrets" "tolerations" "priorityClassName" }}
{{- with get $.Values $field }}
{{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{/* The fields that all containers share. */}}
{{- define "oncemq.container" -}}
image: {{ .Values.image | default (printf "oncemq:%s" .Chart.AppVersion | replace "+" "_") | quote }}
{{- with .Values.imagePullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
{{- end }}

{{/*
The fields of a job's container, which calls the admin API as the user admin. It trusts a given certificate itself,
because its Secret may lack the CA.
*/}}
{{- define "oncemq.jobContainer" -}}
{{ include "oncemq.container" . }}
env:
  - {name: SSL_CERT_DIR, value: /job/trusted}
  - {name: ONCEMQ_ADMIN_CERT, value: /job/admin.crt}
  - {name: ONCEMQ_ADMIN_KEY, value: /job/admin.key}
resources: {requests: {cpu: 100m, memory: 128Mi}}
volumeMounts: [{name: job, mountPath: /job}, {name: files, mountPath: /files}]
workingDir: /files
{{- end }}

{{- define "oncemq.jobVolume" -}}
name: job
projected:
  defaultMode: 0440
  sources:
    {{- with include "oncemq.givenCertificate" . }}
    - secret: {name: {{ quote . }}, items: [{key: tls.crt, path: trusted/given.crt}]}
    {{- else }}
    - secret: {name: {{ .Release.Name }}-certificate, optional: true, items: [{key: ca.crt, path: trusted/ca.crt}]}
    {{- end }}
    - secret: {name: {{ .Release.Name }}-clients, items: [{key: admin.crt, path: admin.crt}, {key: admin.key, path: admin.key}]}
{{- end }}

{{/* The flag with which a job uses any node that is ready. */}}
{{- define "oncemq.adminFlag" -}}
--admin=https://{{ include "oncemq.hosts" . | replace "," ":8162," }}:8162
{{- end }}
