{{- $labels := include "oncemq.labels" . }}
{{- $host := printf "$(ONCEMQ_NAME).%s" (include "oncemq.domain" .) }}
{{- $clientCAs := include "oncemq.hasClients" . }}
{{- if and $clientCAs (get (.Values.settings | default dict) "tls-client-ca") }}
{{- fail "settings.tls-client-ca would lock out the chart's own clients; put your CAs in tls.clientCA instead" }}
{{- end }}
{{- if get (.Values.settings | default dict) "tls-require-client-cert" | toString | lower | contains "admin-tls" }}
{{- fail "settings.tls-require-client-cert cannot name admin-tls, because the kubelet's probes have no certificate" }}
{{- end }}
{{- if get (.Values.settings | default dict) "drain-time" }}
{{- fail "settings.drain-time would not reach the pods' stop hook; set drainSeconds instead" }}
{{- end }}
{{- $drain := .Values.drainSeconds | default 0 | int }}
{{- /* --reuse-values skips failed revisions, so it would bring back the maintenance that such a revision ended. */}}
{{- $ended := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name | dig "metadata" "annotations" "oncemq/maintenance-ended" "" }}
{{- if and .Values.maintenance $ended }}
{{- $revision := lookup "v1" "Secret" .Release.Namespace (printf "sh.helm.release.v1.%s.v%s" .Release.Name $ended) }}
{{- if eq (dig "metadata" "labels" "status" "" $revision) "failed" }}
{{- fail "the upgrade that ended maintenance failed, so Helm has forgotten it; first upgrade with --set maintenance=false --no-hooks" }}
{{- end }}
{{- end -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: {{ .Release.Name }}}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {{ $labels }}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  {{- if include "oncemq.endsMaintenance" . }}
  annotations: {oncemq/maintenance-ended: {{ quote .Release.Revision }}}
  {{- else }}
  annotations: {oncemq/maintenance-ended: ""}
  {{- end }}
spec:
  replicas: {{ .Values.replicas | default 3 | int }}
  serviceName: {{ .Release.Name }}-nodes
  podManagementPolicy: Parallel
  # DNS caches keep a restarted pod's old address for 30 s. The next pod's clients and its successor need the new one.
  minReadySeconds: 30
  selector: {matchLabels: {{ $labels }}}
  template:
    metadata:
      labels: {{ include "oncemq.strings" (merge (fromJson $labels) (.Values.podLabels | default dict)) }}
      {{- with .Values.podAnnotations }}
      annotations: {{ include "oncemq.strings" . }}
      {{- end }}
    spec:
      {{- include "oncemq.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds | default 604800 | int | max (add $drain 60) }}
      {{- if .Values.spread }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {{ $labels }}}}
      {{- end }}
      {{- with get (dict "preferred" "ScheduleAnyway" "required" "DoNotSchedule") (.Values.zoneSpread | default "preferred") }}
      topologySpreadConstraints:
        - {topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: {{ . }}, labelSelector: {matchLabels: {{ $labels }}}}
      {{- end }}
      containers:
        - name: oncemq
          {{- include "oncemq.container" . | nindent 10 }}
          {{- if .Values.maintenance }}
          # The image has no sleep. This waits for a node that never starts.
          args: [check, ready, --wait, 8760h]
          {{- else }}
          args:
            - serve
            # An image that is too old refuses this flag. It would ignore a variable, and start as a single node.
            - --members={{ include "oncemq.members" . }}
            {{- with .Values.avoidLeading }}
            {{- range . }}
            {{- if not (regexMatch (printf "(^|,)%s[.=]" (regexQuoteMeta .)) (include "oncemq.members" $)) }}
            {{- fail (printf "avoidLeading: there is no pod %s" .) }}
            {{- end }}
            {{- end }}
            - --avoid-leading-nodes={{ join "," . }}
            {{- end }}
            {{- with $drain }}
            - --drain-time={{ . }}s
            {{- end }}
            {{- range $name, $value := .Values.settings }}
            {{- if not (kindIs "invalid" $value) }}
            - {{ printf "--set=%s=%s" $name (include "oncemq.text" $value) | quote }}
            {{- end }}
            {{- end }}
          startupProbe: {httpGet: {path: /startupz, port: admin, scheme: HTTPS}, periodSeconds: 1, failureThreshold: 1800, terminationGracePeriodSeconds: 60}
          # A standby must count as ready, or its site could be neither upgraded nor drained.
          readinessProbe: {httpGet: {path: "/readyz?exclude=standby", port: admin, scheme: HTTPS}, periodSeconds: 1, timeoutSeconds: 2}
          livenessProbe: {httpGet: {path: /livez, port: admin, scheme: HTTPS}, timeoutSeconds: 5, failureThreshold: 12, terminationGracePeriodSeconds: 60}
          # A rolling update deletes a pod even if another is down. The hook keeps it voting until that is safe.
          lifecycle: {preStop: {exec: {command: [oncemq, cluster, prepare-stop, --over, 5s{{ with $drain }}, --grace, {{ . }}s{{ end }}]}}}
          {{- end }}
          env:
            - {name: ONCEMQ_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: ONCEMQ_LISTEN_TLS, value: "0.0.0.0:5671"}
            - {name: ONCEMQ_ADMIN_TLS, value: "0.0.0.0:8162"}
            - {name: ONCEMQ_PEER_LISTEN, value: "0.0.0.0:5673"}
            - {name: ONCEMQ_ADVERTISE_TLS, value: "{{ $host }}:5671"}
            {{- /* With members, the broker takes its address from that list. */}}
            {{- if or .Values.maintenance (not .Values.members) }}
            - {name: ONCEMQ_ADVERTISE_PEER, value: "{{ $host }}:5673"}
            {{- end }}
            - {name: ONCEMQ_TLS_CERT, value: /tls/tls.crt}
            - {name: ONCEMQ_TLS_KEY, value: /tls/tls.key}
            - {name: ONCEMQ_CLUSTER_SECRET_FILE, value: /secrets/cluster}
            - {name: ONCEMQ_ADMIN_PASSWORD_FILE, value: /secrets/admin}
            {{- if $clientCAs }}
            - {name: ONCEMQ_TLS_CLIENT_CA, value: /secrets/client-cas.crt}
            {{- end }}
            {{- if .Values.bridgeSecret }}
            - {name: ONCEMQ_BRIDGE_SECRETS, value: /bridges}
            {{- end }}
            {{- with .Values.cleartextNetworks }}
            - {name: ONCEMQ_LISTEN, value: "0.0.0.0:5672"}
            - {name: ONCEMQ_ADVERTISE, value: "{{ $host }}:5672"}
            - {name: ONCEMQ_INSECURE_PLAINTEXT, value: "true"}
            - {name: ONCEMQ_CLEARTEXT_NETWORKS, value: {{ join "," . | quote }}}
            {{- end }}
            {{- with include "oncemq.memory" . }}
            - {name: ONCEMQ_MEMORY, value: {{ quote . }}}
            {{- end }}
          ports:
            - {name: amqps, containerPort: 5671}
            - {name: peer, containerPort: 5673}
            - {name: admin, containerPort: 8162}
            {{- if .Values.cleartextNetworks }}
            - {name: amqp, containerPort: 5672}
            {{- end }}
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: data, mountPath: /tmp, subPath: .tmp}
            - {name: secrets, mountPath: /tls}
            - {name: secrets, mountPath: /secrets}
            {{- if .Values.bridgeSecret }}
            - {name: bridges, mountPath: /bridges}
            {{- end }}
            {{- if .Values.loginSecret }}
            - {name: logins, mountPath: /logins}
            {{- end }}
      # An emptyDir here would make "kubectl drain" refuse the pod.
      volumes:
        {{- with .Values.bridgeSecret }}
        - {name: bridges, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
        {{- end }}
        {{- with .Values.loginSecret }}
        - {name: logins, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
        {{- end }}
        # One volume has all of these, so that a new pod also waits for the optional one.
        - name: secrets
          projected:
            defaultMode: 0440
            sources:
              {{- with include "oncemq.givenCertificate" . }}
              - secret: {name: {{ quote . }}}
              {{- else }}
              - secret: {name: {{ .Release.Name }}-certificate, optional: true}
              {{- end }}
              - secret: {name: {{ .Values.clusterSecret | default (printf "%s-cluster" .Release.Name) | quote }}, items: [{key: secret, path: cluster}]}
              - secret: {name: {{ .Values.adminSecret | default (printf "%s-admin" .Release.Name) | quote }}, items: [{key: password, path: admin}]}
              {{- if $clientCAs }}
              - secret: {name: {{ .Release.Name }}-clients, items: [{key: trusted.crt, path: client-cas.crt}]}
              {{- end }}
  # Like the selector and the pod management policy, these are immutable.
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ .Values.storage.size }}}}
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
