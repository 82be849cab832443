# shellcheck shell=bash
# What the scripts in this folder share. Run them through make, which sets the environment and the working directory.
set -euo pipefail

# needs installs targets of test/tools.mk.
needs() { make -f test/tools.mk "$@"; }

# run prints a command, and so its seed, and runs it.
run() {
	echo "$*"
	"$@"
}

# go_test runs tests of the product's module.
go_test() { run "$GO" test -count=1 "$@"; }

# process_test runs tests of the module test/.
process_test() { (cd test && go_test "$@"); }

# reported_test does the same through the runner, which records each result. Give it each flag as -NAME=VALUE.
reported_test() { (cd test && run ../.cache/report test -count=1 "$@"); }

# long runs a command with the long form of the tests. A missing tool then fails a test.
long() { ONCEMQ_SETUP=1 ONCEMQ_LONG=1 "$@"; }

# alone runs the long form of tests of the module test/, one at a time.
alone() { long process_test -p 1 -parallel 1 -timeout 0 "$@"; }

# isolated runs a command with a network and processes of its own, for servers that listen on fixed ports.
isolated() { run unshare --net --pid --mount-proc --kill-child sh -c 'ip link set lo up && "$@"' sh "$@"; }

quick_jvm() { export JDK_JAVA_OPTIONS=${JDK_JAVA_OPTIONS-$QUICK_JVM}; }

unknown() {
	echo "$0 has no step \"$1\". It has:" >&2
	sed -nE 's/^([a-z][a-z*| -]*)\).*/  \1/p' "$0" >&2
	exit 2
}
