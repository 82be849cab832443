#!/bin/bash
# Runs containerd and the kubelet of machine $1, in that machine's own namespaces.
set -euo pipefail
config=$(dirname "$0")
name=machine$1

hostname "$name"
mkdir -p "$name"/{lib/cni-config,log}
mount -t tmpfs tmpfs /run
mount --bind "$name/lib" /var/lib
mount --bind "$name/log" /var/log
mount --make-rshared /
ln -s "$ONCEMQ_TEST_KUBERNETES/debian/usr/lib/cni" /var/lib/cni-plugins
cat >/var/lib/cni-config/pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [
  {"type": "bridge", "isDefaultGateway": true, "ipam": {"type": "host-local", "subnet": "10.78.$1.0/24"}}]}
END

containerd --config "$config/containerd.toml" &
echo $! >"$name/containerd.pid"
until ctr version; do sleep 1; done
exec kubelet --config "$config/kubelet.yaml" --kubeconfig kubeconfig --node-ip "10.77.0.1$1"
