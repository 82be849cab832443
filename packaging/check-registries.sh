#!/bin/bash
# Checks the result of "make dist" by the rules of each registry, and publishes nothing. It installs lintian and twine.
set -euo pipefail
cd "$(dirname "$0")/.."
version=$(cat packaging/VERSION)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
fail() { echo "$1" >&2 && exit 1; }

[ -z "$(find dist -type f ! -perm -444 | tee /dev/stderr)" ] || fail "others cannot read these files"

hash lintian zip 2>/dev/null || test/harness/apt/apt.sh install lintian zip
lintian --allow-root --fail-on error,warning dist/*.deb
echo "lintian passed"

python3 -m venv "$work/python"
"$work/python/bin/pip" install -q --disable-pip-version-check twine==7.0.0
"$work/python/bin/twine" check --strict dist/*.whl

packaging/publish.sh npm-folders "$work/npm"
for package in "$work"/npm/* "./dist/oncemq-npm-$version.tgz"; do
	npm publish --dry-run --loglevel warn --access public "$package"
done

.cache/containers/bin/helm lint --strict "dist/oncemq-$version.tgz"

# Maven Central wants these elements in each POM or its parent, and three jars with their checksums.
packaging/publish.sh bundle "$work/bundle.zip"
python3 -m zipfile --extract "$work/bundle.zip" "$work/bundle"
for pom in "$work"/bundle/io/github/oncemq/*/"$version"/*.pom; do
	grep -q '^  <name>' "$pom" || fail "$pom has no name, which is not inherited"
	for element in description url licenses developers scm; do
		grep -q "^  <${element}[ >]" "$pom" "dist/oncemq-jms-parent-$version.pom" || fail "$pom has no $element"
	done
	if grep -q SNAPSHOT "$pom"; then fail "$pom names a snapshot"; fi
	if grep -q '<packaging>pom' "$pom"; then continue; fi
	for file in "${pom%.pom}"{,-sources,-javadoc}.jar{,.md5,.sha1}; do
		test -s "$file" || fail "${file##*/} is missing"
	done
done
echo "the bundle for Maven Central is complete"
