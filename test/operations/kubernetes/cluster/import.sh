#!/bin/bash
# Loads the images into every machine, because the sandbox reaches no registry.
set -euo pipefail
for file in machine*/containerd.pid; do
  for image in "$ONCEMQ_TEST_KUBERNETES"/images/*.tar; do
    nsenter --target "$(cat "$file")" --mount ctr --namespace k8s.io images import "$image" >/dev/null
  done
done
