#!/usr/bin/env bash
# Installs the committed Python package in each way that docs/clients/python.md shows, and runs a test with its pytest
# fixtures against the binary in $ONCEMQ. It needs root, for Debian's Proton.
set -euo pipefail
root=$(git rev-parse --show-toplevel)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
unset PYTHONPATH
export PIP_QUIET=1 PIP_DISABLE_PIP_VERSION_CHECK=1
url="git+file://$root@$(git -C "$root" rev-parse HEAD)#subdirectory=python"

cat >test_installed.py <<'END'
import oncemq.aio, oncemq.sql, pytest

@pytest.mark.oncemq(nodes=1)
def test_send(oncemq_cluster, oncemq_client):
    oncemq_client.send("orders", "a plum")
    assert (len(oncemq_cluster.nodes), oncemq_cluster.depth("orders")) == (1, 1)
END

check() {
	echo "installed from $1:"
	"$1/bin/pip" install --no-compile -c "$root/python/tests/requirements.txt" pytest
	"$1/bin/pytest" -q -x --strict-markers -p no:cacheprovider test_installed.py "${@:2}"
}

python3 -m venv git
git/bin/pip install "$url"
check git

git/bin/pip wheel --wheel-dir wheels "$url"
python3 -m venv wheel
CC=false wheel/bin/pip install --no-index --find-links wheels oncemq
check wheel

# This Proton is older and has other bindings, so it runs the package's own tests too.
"$root/test/harness/apt/apt.sh" install python3-qpid-proton python3-venv >/dev/null
/usr/bin/python3 -m venv --system-site-packages debian
CC=false debian/bin/pip install --no-deps "$url"
check debian "$root"/python/tests/test_{aio,client,failover,patterns}.py
