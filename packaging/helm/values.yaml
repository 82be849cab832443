# An image made of packaging/Containerfile.
image: ""
# True for the first install alone: pod 0 makes a new cluster whenever its volume is empty.
found: false
# A secret with tls.crt and tls.key, for the names RELEASE and *.RELEASE-nodes.NAMESPACE.svc.
tlsSecret: oncemq-tls
storage: {size: 20Gi, className: ""}
resources:
  requests: {cpu: "1", memory: 2Gi}
  limits: {memory: 2Gi}
# False lets nodes share a machine, for trying it out.
spread: true
# Further settings, as "oncemq serve --help" names them.
settings: {memory: 1536MiB}
