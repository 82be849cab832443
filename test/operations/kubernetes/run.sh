#!/bin/bash
# Installs the tools, builds the images, starts Kubernetes and runs the scenarios that match $1.
# Run it as root from the project's root, through "make test-kubernetes". It needs Go and micromamba.
set -euo pipefail
umask 022

export ONCEMQ_TEST_KUBERNETES=${ONCEMQ_TEST_KUBERNETES:-/var/cache/oncemq-kubernetes}
work=$ONCEMQ_TEST_KUBERNETES
kubernetes=1.34.3
releases=(5258348 69d8b9a3 c82ef1fd)
go=${GO:-go}

sandbox() { bash test/operations/kubernetes/sandbox.sh "$@"; }

install_tools() {
  [ ! -e "$work/tools-$kubernetes" ] || return 0
  if ! command -v micromamba >/dev/null; then
    echo "Debian has no Kubernetes. Install micromamba, which fetches it from conda-forge." >&2
    exit 2
  fi
  test/harness/apt/apt.sh install --no-upgrade git iproute2 iptables libseccomp2 openssl
  # These are only unpacked: installing them would start a service, and could displace Docker's containerd.
  rm -rf "$work/debian" "$work/conda"
  mkdir -p "$work/debian"
  (cd "$work/debian" && apt-get download -qq catatonit containerd containernetworking-plugins runc)
  for package in "$work"/debian/*.deb; do dpkg-deb --extract "$package" "$work/debian"; done
  micromamba create -q -y -p "$work/conda" -c conda-forge \
    kubernetes-{server,node,client}=$kubernetes etcd coredns 'kubernetes-helm=4.*'
  touch "$work/tools-$kubernetes"
}

# image writes an image archive like those of the old releases, without a container engine.
# Its arguments are the image's name, a static program, and the program's default argument.
image() {
  local dir program=${1%:*}
  dir=$(mktemp -d)
  install -D "$2" "$dir/root/usr/bin/$program"
  install -d -o 65532 -g 65532 "$dir/root/data"
  tar -cf "$dir/layer.tar" -C "$dir/root" --mtime @0 --numeric-owner usr data
  cat >"$dir/config.json" <<END
{"os": "linux", "architecture": "$(dpkg --print-architecture)",
 "config": {"User": "65532:65532", "Env": ["ONCEMQ_DATA=/data", "PATH=/usr/bin"], "Entrypoint": ["$program"], "Cmd": ["$3"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <"$dir/layer.tar" | cut -d' ' -f1)"]}}
END
  echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"$1\"], \"Layers\": [\"layer.tar\"]}]" >"$dir/manifest.json"
  tar -cf "$work/images/$program-${1#*:}.tar" -C "$dir" manifest.json config.json layer.tar
  rm -rf "$dir"
}

build_broker() { CGO_ENABLED=0 "$go" build -C "$1" -trimpath -buildvcs=false -ldflags=-s -o "$2" ./cmd/oncemq; }

build() {
  rm -rf "$work/images" "$work/chart" "$work/cluster"
  mkdir -p "$work/images"
  for released in "${releases[@]}"; do
    if [ ! -e "$work/$released/oncemq" ]; then
      mkdir -p "$work/$released"
      git archive "$released" | tar -x -C "$work/$released"
      build_broker "$work/$released" "$work/$released/oncemq"
    fi
    image "oncemq:$released" "$work/$released/oncemq" serve
  done
  build_broker . "$work/oncemq"
  "$go" test -C test -c -o "$work/scenarios" ./operations/kubernetes
  image pause:1 "$work/debian/usr/bin/catatonit" -P
  SOURCE_DATE_EPOCH=0 "$go" -C packaging/mkimage run . ../Containerfile "$work/oncemq" "$(dpkg --print-architecture)" \
    "oncemq:$(sed -n 's/^appVersion: //p' packaging/helm/Chart.yaml)" "$work/images/oncemq.tar"
  cp -r packaging/helm "$work/chart"
  cp -r test/operations/kubernetes/cluster "$work/cluster"
  chmod -R a+rX "$work/chart" "$work/cluster"
}

mkdir -p "$work"
install_tools
build
[ -n "${KEEP:-}" ] || trap 'sandbox stop' EXIT
if ! sandbox running || [ ! -e "$work/state/started" ]; then
  sandbox start
  sandbox run bash "$work/cluster/start.sh"
fi
sandbox run bash "$work/cluster/import.sh"
sandbox run "$work/scenarios" -test.v -test.parallel "${PARALLEL:-3}" -test.timeout 2h -test.run "${1:-.}"
