#!/usr/bin/env bash
# Installs the committed Python package in each way that docs/clients/python.md shows, and runs a test with its pytest
# fixtures against the binary in $ONCEMQ.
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
    with oncemq_client.transaction() as tx:
        assert tx.receive("orders").body == "a plum"
END

check() {
	echo "installed from $1:"
	"$1/bin/pip" install --no-compile -c "$root/python/tests/requirements.txt" pytest
	"$1/bin/pytest" -q -x --strict-markers -p no:cacheprovider test_installed.py
}

# Only git is on pip's path, so there is no compiler.
mkdir path
ln -s "$(command -v git)" path/
bare() {
	PATH=$work/path CC=false "$@"
}

python3 -m venv git
bare git/bin/pip install "$url"
test "$(git/bin/pip freeze | wc -l)" = 1 # it has brought no other package
check git

bare git/bin/pip wheel --wheel-dir wheels "$url"
python3 -m venv wheel
bare wheel/bin/pip install --no-index wheels/oncemq-*-py3-none-any.whl
check wheel

wheel/bin/pip install "$(echo wheels/oncemq-*.whl)[proton]"
wheel/bin/python -c 'import oncemq.types, proton; assert oncemq.types.int32 is proton.int32'
echo "oncemq[proton] has Proton's types"
