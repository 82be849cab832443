apiVersion: v1
kind: Service
metadata: {name: {{ .Release.Name }}}
spec:
  selector: {app.kubernetes.io/name: oncemq, app.kubernetes.io/instance: {{ .Release.Name }}}
  ports: [{name: amqps, port: 5671}, {name: admin, port: 8162}]
---
apiVersion: v1
kind: Service
metadata: {name: {{ .Release.Name }}-nodes}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # none is ready before two have found each other
  selector: {app.kubernetes.io/name: oncemq, app.kubernetes.io/instance: {{ .Release.Name }}}
  ports: [{name: peer, port: 5673}]
