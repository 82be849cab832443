#!/bin/sh
# Runs every fuzz target of the module for $1 seconds, and lists the results at the end.
# Exits with 1 if a target fails; Go saves the failing input in testdata/fuzz.
# ONLY=text selects the packages whose path contains that text. PARALLEL=n sets the number of workers.
# SHARE=k/n selects the kth of every n targets.
set -u
seconds=${1:-60}
go=${GO:-go}
out=$(mktemp)
trap 'rm -f "$out"' EXIT
failed=0
list=""
share=${SHARE:-1/1}
seen=0

# "clean DIR TARGET" succeeds if the fuzzer finds no failing input. Go's fuzzer sometimes fails with only
# "context deadline exceeded", if a worker is busy when the time runs out (golang.org/issue/48591).
# A real failure names the file of its input.
clean() {
	"$go" test -run '^$' -fuzz "^$2\$" -fuzztime "${seconds}s" -fuzzminimizetime 5x ${PARALLEL:+-parallel $PARALLEL} "$1" >"$out" 2>&1
	code=$?
	cat "$out"
	[ $code = 0 ] && return 0
	grep -q '^    context deadline exceeded$' "$out" && ! grep -q 'Failing input written' "$out"
}

for file in $(grep -rl --include='*_test.go' '^func Fuzz' . | grep -v '^./test/' | sort); do
	dir=$(dirname "$file")
	case $dir in *${ONLY:-}*) ;; *) continue ;; esac
	for target in $(sed -n 's/^func \(Fuzz[A-Za-z0-9_]*\)(.*/\1/p' "$file"); do
		seen=$((seen + 1))
		[ $((seen % ${share#*/} + 1)) = "${share%/*}" ] || continue
		echo "== $dir $target for $seconds s"
		if clean "$dir" "$target"; then
			list="$list
ok   $dir $target"
		else
			failed=1
			list="$list
FAIL $dir $target"
		fi
	done
done
echo "fuzzed $seconds s each:$list"
exit $failed
