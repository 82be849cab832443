#!/usr/bin/env bash
# Installs the clients and the broker from the packages in the directory $1, outside the checkout. A pytest and a
# Node.js test then start three nodes, without Go on the PATH. "make test-packaging" runs it.
set -euo pipefail
root=$(git rev-parse --show-toplevel)
dist=$(realpath "$1")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
unset ONCEMQ PYTHONPATH NODE_PATH
export PIP_QUIET=1 PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_ROOT_USER_ACTION=ignore

# The oncemq on this PATH fails, so a test passes only if the package comes first.
mkdir path
ln -s "$(command -v node)" "$(command -v setpriv)" "$(command -v sh)" path/
ln -s "$(type -P false)" path/oncemq
bare() { PATH=$work/path "$@"; }

cat >test_broker.py <<'END'
import importlib.resources, oncemq.testing, pytest

def test_orders_outlast_the_leader(oncemq_cluster, oncemq_client):
    oncemq_client.send("orders", "a pear")
    oncemq_cluster.leader().kill()
    oncemq_client.send("orders", "a plum")
    assert (len(oncemq_cluster.nodes), oncemq_cluster.depth("orders")) == (3, 2)

def test_the_variable_comes_first(monkeypatch):
    monkeypatch.setenv("ONCEMQ", "missing")
    with pytest.raises(FileNotFoundError, match="'missing'.*oncemq-server"):
        oncemq.testing.Cluster(1)

def test_the_client_is_typed():
    assert (importlib.resources.files("oncemq") / "py.typed").is_file()
END
python3 -m venv --without-pip venv
# The venv is not activated. It borrows pip and pytest, so the first import shows that the client needs nothing else.
tools=$(echo "$root"/.cache/proton/lib/python*/site-packages)
PYTHONPATH=$tools venv/bin/python -m pip install --no-index --find-links "$dist" --no-compile oncemq oncemq-server
bare venv/bin/python -c 'import oncemq.aio, oncemq.sql'
bare venv/bin/oncemq version
PYTHONPATH=$tools bare venv/bin/python -m pytest -v --no-header -p no:anyio -p no:cacheprovider test_broker.py

cat >broker.test.mjs <<'END'
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { connect } from "oncemq";
import { startCluster } from "oncemq/testing";

test("orders outlast the leader", async (t) => {
  const cluster = await startCluster(3);
  const client = await connect(cluster.urls);
  t.after(() => client.close().finally(() => cluster.close()));
  await client.send("orders", "a pear");
  const leader = await cluster.leader();
  await leader.kill();
  await assert.rejects(fetch(`http://${leader.admin}/readyz`), (error) => error.cause.code === "ECONNREFUSED");
  await client.send("orders", "a plum");
  assert.deepEqual([cluster.nodes.length, await cluster.depth("orders")], [3, 2]);
});

test("the variable comes first", async () => {
  process.env.ONCEMQ = "missing";
  await assert.rejects(startCluster(1), /missing.*oncemq-server/);
  delete process.env.ONCEMQ;
});

for (const command of ["node_modules/.bin/oncemq", "node_modules/oncemq-server/launcher.js"]) {
  test(`${command} passes on signals and exit codes`, { timeout: 120_000 }, async (t) => {
    assert.equal(spawnSync(command, ["serve", "--no-such-flag"]).status, 2);
    const node = spawn(command, ["serve", "--dev", "--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0"]);
    t.after(() => node.kill());
    const closed = once(node, "close");
    let output = "";
    for (const stream of [node.stdout, node.stderr]) {
      stream.on("data", (data) => /^ready: /m.test(output += data) && !node.killed && node.kill("SIGTERM"));
    }
    assert.deepEqual([...await closed, node.killed], [0, null, true], output);
  });
}
END
echo '{}' >package.json
npm install --prefer-offline --ignore-scripts --silent --no-audit --no-fund --save-dev \
	"$dist"/oncemq-npm-*.tgz "$dist"/oncemq-server-[0-9]*.tgz
test -f node_modules/oncemq/javascript/lib/index.d.ts
bare node "$(realpath "$(command -v npx)")" --offline oncemq version
bare node --test --test-reporter=spec broker.test.mjs
