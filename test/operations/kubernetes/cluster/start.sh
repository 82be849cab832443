#!/bin/bash
# Starts a Kubernetes of three machines. It runs inside the sandbox, in the directory for its state.
# The control plane and DNS are at 10.77.0.1, machine N at 10.77.0.1N, and its pods in 10.78.N.0/24.
set -euo pipefail
config=$(dirname "$0")

# daemon runs a command in the background, with its output in log/$1.log.
daemon() { setsid "${@:2}" </dev/null >"log/$1.log" 2>&1 & }

await() {
  local deadline=$((SECONDS + 300))
  until "$@" >/dev/null 2>&1; do
    ((SECONDS < deadline)) || { echo "timed out: $*; the logs are in $PWD/log" >&2; exit 1; }
    sleep 1
  done
}

private_mounts() {
  mkdir lib log
  mount -t tmpfs tmpfs /run
  mount -t tmpfs tmpfs /dev/shm
  mount --bind lib /var/lib
  mount --bind log /var/log
  # A new sysfs shows the sandbox's network devices. The kubelets still need to read the cgroups.
  mkdir /run/cgroup
  mount --rbind /sys/fs/cgroup /run/cgroup
  mount -t sysfs sysfs /sys
  mount --rbind /run/cgroup /sys/fs/cgroup
  printf 'nameserver 10.77.0.1\nsearch cluster.local\noptions ndots:5\n' >resolv.conf
  mount --bind resolv.conf /etc/resolv.conf
  mount --make-rshared /
}

network() {
  ip link set lo up
  ip link add lan up type bridge
  ip address add 10.77.0.1/24 dev lan
  ip route add 10.96.0.0/24 dev lan
  echo 1 >/proc/sys/net/ipv4/ip_forward
}

control_plane() {
  local token
  token=$(openssl rand -hex 16)
  echo "$token,test,test,system:masters" >tokens.csv
  openssl genrsa -out accounts.key 2048 2>/dev/null
  daemon etcd etcd --data-dir /run/etcd
  daemon apiserver kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address 10.77.0.1 \
    --cert-dir certs --token-auth-file tokens.csv --authorization-mode RBAC \
    --service-cluster-ip-range 10.96.0.0/24 --kubelet-preferred-address-types InternalIP \
    --service-account-issuer https://kubernetes.default.svc \
    --service-account-key-file accounts.key --service-account-signing-key-file accounts.key
  cat >kubeconfig <<END
{"apiVersion": "v1", "kind": "Config", "current-context": "test",
 "clusters": [{"name": "test", "cluster": {"server": "https://10.77.0.1:6443", "certificate-authority": "$PWD/certs/apiserver.crt"}}],
 "users": [{"name": "test", "user": {"token": "$token"}}],
 "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}
END
  chmod 600 kubeconfig
  await kubectl get --raw /readyz
  daemon controllers kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 \
    --service-account-private-key-file accounts.key --root-ca-file certs/apiserver.crt --flex-volume-plugin-dir flex
  daemon scheduler kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
  daemon proxy kube-proxy --kubeconfig kubeconfig --hostname-override machine1 --masquerade-all --oom-score-adj 0 \
    --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
  daemon dns coredns -conf "$config/Corefile"
}

machine() {
  local name=machine$1 address=10.77.0.1$1
  ip netns add "$name"
  ip link add "$name" master lan up type veth peer name eth0 netns "$name"
  ip -netns "$name" -batch - <<END
link set lo up
link set eth0 up
address add $address/24 dev eth0
route add default via 10.77.0.1
END
  ip route add "10.78.$1.0/24" via "$address"
  daemon "$name" nsenter --net="/run/netns/$name" unshare --mount --uts bash "$config/machine.sh" "$1"
}

private_mounts
network
control_plane
for n in 1 2 3; do machine $n; done
kubectl apply -f "$config/storage.yaml" >/dev/null
await kubectl wait --for condition=Ready node/machine{1,2,3}
touch started
