#!/usr/bin/env bash
# Runs every linter on the given directories and their subdirectories, or on the whole checkout.
# "make lint" installs the tools, and runs it.
#
#   test/release/lint/lint.sh [DIR...]
#
# All Go code must pass .golangci.yml. The other rules apply only to Go lines, and to Java, JavaScript,
# shell and Python files, that the baseline commit does not have. A moved file is not new.
set -euo pipefail

baseline=22f7a1b
# Go lines are compared with a later commit, which passed these rules. Many files have been both moved and
# rewritten since the baseline, so git would not match them, and would take all their lines for new.
go_baseline=5258348
root=$(git rev-parse --show-toplevel)
rules=$root/test/release/lint
cache=$root/.cache
status=0
# golangci-lint needs minutes without its cache, and the cached findings hold absolute paths. So that a new checkout can
# use that cache, the Go code of every checkout is linted in the same folder.
shared=${XDG_CACHE_HOME:-$HOME/.cache}/oncemq/lint
copy=$shared/src
export GOLANGCI_LINT_CACHE=$shared/cache
# Above its limit, git stops looking for renames, and golangci-lint would take each moved file for a new one.
export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=diff.renameLimit GIT_CONFIG_VALUE_0=0

dirs=()
for dir in "${@:-$root}"; do
  dir=${dir%/...}
  [ -d "$dir" ] || { echo "lint: $dir is not a directory" >&2; exit 2; }
  dirs+=("$(realpath --relative-to="$root" "$dir")")
done
cd "$root"
if ! git cat-file -e "$baseline^{commit}" 2>/dev/null; then
  echo "lint: this clone does not contain commit $baseline; run \"git fetch --unshallow\"" >&2
  exit 2
fi

# check runs a linter and records a failure, so that one run reports the findings of all linters. One that passes prints
# nothing, so the end of a log has the findings.
check() {
  local output code=0
  output=$("$@" 2>&1) || code=$?
  ((code != 0)) || return 0
  status=1
  printf '%s\nlint: exit status %d of: %.200s\n' "$output" "$code" "$*"
}

# remembered calls the function $1 unless it has passed with the same input. The other arguments are the git pathspecs
# of all files that its result depends on, apart from the linters' own. These linters have no cache themselves.
remembered() {
  local function=$1 before=$status mark
  shift
  mark=$shared/passed/$function-$({
    echo "${dirs[*]}" "$cache"/clients/* | sed "s,$cache,,g" # some Java programs compile only with their client
    git ls-files -zco --exclude-standard -- "$@" test/release/lint ':!*.go' | xargs -0 sha256sum 2>&1 || true
  } | sha256sum | cut -c 1-32)
  [ ! -e "$mark" ] || return 0
  status=0
  "$function"
  ((status != 0)) || install -D /dev/null "$mark"
  status=$((status | before))
}

# files_since prints the files in dirs that are untracked or whose git status letter is in $1.
# Renames are detected over the whole tree, because a file may have moved in from elsewhere.
files_since() {
  comm -12 \
    <({ git diff -M -l0 --name-only --diff-filter="$1" "$baseline"; git ls-files -o --exclude-standard; } | sort) \
    <(git ls-files -co --exclude-standard -- "${dirs[@]}" | sort)
}

# module_of prints the directory of the Go module that contains the directory $1. A go.mod without a go.sum
# only keeps its folder out of the module that users download.
module_of() {
  local dir=$1
  until [ -f "$dir/go.sum" ]; do dir=$(dirname "$dir"); done
  echo "$dir"
}

# copy_checkout replaces the copy by this checkout's files, and locks it until the script ends.
copy_checkout() {
  mkdir -p "$shared"
  exec 9>"$shared/lock"
  flock 9
  rm -rf "$copy"
  mkdir "$copy"
  comm -23 <(git ls-files -co --exclude-standard | sort) <(git ls-files -d | sort) | tar -cT - | tar -xC "$copy"
  echo "gitdir: $(git rev-parse --absolute-git-dir)" >"$copy/.git"
}

# golangci runs golangci-lint in the copy of the module directory $1.
golangci() {
  local workspace=
  [[ $1 != test/* ]] || workspace=off # the modules below test/ are not in its workspace
  check env -C "$copy/$1" GOWORK=$workspace "$cache/bin/golangci-lint" run --allow-parallel-runners --show-stats=false "${@:2}"
}

lint_new_go() {
  golangci "$1" --config "$copy/test/release/lint/golangci-new.yml" --new-from-rev "$go_baseline" "${@:2}"
}

lint_go() {
  local dir module file tag
  local -A patterns=() tagged=()
  copy_checkout
  for dir in "${dirs[@]}"; do
    [ "$(git ls-files -co --exclude-standard -- "$dir/*.go" | grep -vc /testdata/)" != 0 ] || continue
    module=$(module_of "$dir")
    patterns[$module]+=" ./$(realpath --relative-to="$module" "$dir")/..."
    [ "$dir" = . ] || continue
    for module in onceotel test test/bench/service/go packaging/mkimage examples/shop/shipping; do
      patterns[$module]=./...
    done
  done
  for module in "${!patterns[@]}"; do
    read -ra packages <<<"${patterns[$module]}"
    golangci "$module" --config "$copy/.golangci.yml" "${packages[@]}"
    lint_new_go "$module" "${packages[@]}"
  done

  # The runs above skip files that need one of the project's build tags.
  while read -r file; do
    tag=$(sed -nE 's,^//go:build (.* )?(mangle|nextlevel)\b.*,\2,p' "$file")
    [ -n "$tag" ] || continue
    dir=$(dirname "$file")
    module=$(module_of "$dir")
    tagged[$module $tag]+=" ./$(realpath --relative-to="$module" "$dir")"
  done < <(files_since AMR | grep '\.go$')
  for key in "${!tagged[@]}"; do
    read -ra packages <<<"${tagged[$key]}"
    lint_new_go "${key% *}" --build-tags "${key#* }" "${packages[@]}"
  done
}

checkstyle() {
  check java -XX:TieredStopAtLevel=1 -cp "$cache/java/checkstyle/*" com.puppycrawl.tools.checkstyle.Main \
    -c "$rules/checkstyle.xml" "$@"
}

# lint_java compiles against the built jars, so that warnings about older files are not reported.
# Its arguments are the class path and the files.
lint_java() {
  local classes classpath=$1
  shift
  checkstyle "$@"
  classes=$(mktemp -d)
  check javac -J-XX:TieredStopAtLevel=1 -encoding UTF-8 -Xlint:all,-path -Werror -proc:none \
    -cp "$classpath" -d "$classes" "$@"
  rm -rf "$classes"
}

# lint_clients checks the programs of test/harness/clients. Those in a family's directory need that family's newest client.
lint_clients() {
  local file dir client classpath files
  local -A groups=()
  for file; do groups[$(basename "$(dirname "$file")")]+=" $file"; done
  for dir in "${!groups[@]}"; do
    client=$(grep -oE "^$dir-[0-9.]+ " test/harness/clients/clients.txt | sort -V | tail -n 1) || client=qpid-2.10.0
    client=${client% }
    read -ra files <<<"${groups[$dir]}"
    if [ ! -d "$cache/clients/$client" ] && grep -q "^$client " <(sed '1,/^# LONG/d' test/harness/clients/clients.txt); then
      checkstyle "${files[@]}" # compiling them needs "make setup-long-clients"
      continue
    fi
    classpath="$(test/harness/clients/run.sh "$client" --classpath):$cache/clients/joram/*"
    if [[ $dir =~ ^(hornetq|hqbridge)$ ]]; then files=("$cache/client-programs/$client"/src/*.java); fi # rewritten for javax.jms
    lint_java "$classpath" "${files[@]}"
  done
}

java=() clients=() spring=() mailer=() starter=() artemis=() beans=() shell=() python=() typed=() javascript=() workflows=()
while read -r file; do
  case $file in
    jms/spring/*.java) starter+=("$file") ;;
    examples/spring/*.java) spring+=("$file") ;;
    examples/shop/*.java) mailer+=("$file") ;;
    examples/spring-artemis/*.java) artemis+=("$file") ;;
    examples/appserver/*.java) beans+=("$file") ;;
    test/harness/clients/*.java) clients+=("$file") ;;
    *.java) java+=("$file") ;;
    .github/workflows/*) workflows+=("$file") ;;
    *.js | *.ts) javascript+=("$file") ;;
    *.sh | *.bash) shell+=("$file") ;;
    test/clients/python/typed.py) python+=("$file") typed+=("$file") ;;
    test/*.py | */test/*.py | */tests/*.py | */test_*.py | *_test.py) python+=("$file") ;;
    *.py) python+=("$file") typed+=("$file") ;;
    *) if grep -qIzP '\A#!.*\b(ba|da)?sh\b' "$file"; then shell+=("$file"); fi ;;
  esac
done < <(files_since A)

lint_all_java() {
  check make -s setup-lint-java
  ((${#java[@]} == 0)) ||
    lint_java 'jms/jakarta/target/classes:test/harness/jms/target/classes:test/harness/jms/target/lib/*' "${java[@]}"
  lint_clients "${clients[@]}"
  ((${#starter[@]} == 0)) || lint_java 'jms/spring/test/target/boot3/dependency/*' "${starter[@]}"
  ((${#spring[@]} == 0)) || lint_java 'examples/spring/target/test-lib/*' "${spring[@]}"
  ((${#mailer[@]} == 0)) || lint_java 'examples/shop/mailer/target/test-lib/*' "${mailer[@]}"
  ((${#artemis[@]} == 0)) || lint_java 'examples/spring-artemis/target/lib/*' "${artemis[@]}"
  ((${#beans[@]} == 0)) || lint_java "$cache/clients/jakartaee/*" "${beans[@]}"
}

lint_javascript() { ((${#javascript[@]} == 0)) || check "$rules/javascript.sh"; }

lint_go
remembered lint_all_java '*.java' '*pom.xml' test/harness/clients
remembered lint_javascript '*.js' '*.mjs' '*.ts' '*tsconfig.json' '*package.json' docs/openapi.json
((${#shell[@]} == 0)) || check "$cache/bin/shellcheck" "${shell[@]}"
((${#workflows[@]} == 0)) || check "$cache/bin/actionlint" -shellcheck "$cache/bin/shellcheck" "${workflows[@]}"
((${#python[@]} == 0)) || check "$cache/python/bin/ruff" check -q -n --config "$rules/ruff.toml" "${python[@]}"
((${#typed[@]} == 0)) || check env PYTHONPATH="$cache/python" MYPYPATH=python \
  "$cache/proton/bin/python" -m mypy --strict --cache-dir "$cache/mypy" "${typed[@]}"

((status == 0)) || exit 1
echo "lint: no findings"
