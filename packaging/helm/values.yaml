# An image built from packaging/Containerfile.
image: ""
# How many nodes: 3, or 5 to survive the loss of two. Before lowering it, remove the last pods from the cluster.
replicas: 3
# Set this only for the first install: while it is true, pod 0 creates a new cluster if its volume is empty.
bootstrap: false
# Another name for bootstrap; either one turns it on.
found: false
# A secret with tls.crt and tls.key, for the names RELEASE and *.RELEASE-nodes.NAMESPACE.svc.
tlsSecret: oncemq-tls
storage: {size: 20Gi, className: ""}
resources:
  requests: {cpu: "1", memory: 2Gi}
  limits: {memory: 2Gi}
# Set to false to let nodes share a machine, for trials.
spread: true
# More settings, by the names in "oncemq serve --help".
settings: {memory: 1536MiB}
