#!/bin/sh
# packaging/VERSION has the version of the next release. Maven, pip, npm, Helm and the manual need copies of it.
#
#   version.sh        fails if a copy differs
#   version.sh X.Y.Z  sets the version and all copies
set -eu
cd "$(dirname "$0")/.."
number='[0-9]+\.[0-9]+\.[0-9]+'
version=${1:-$(cat packaging/VERSION)}
echo "$version" | grep -qxE "$number" || { echo "$version is not a version such as 1.2.3" >&2; exit 2; }
write=${1:+yes}
status=0

# copies checks or sets the version in files, wherever it follows the pattern $1. Each file must have it.
copies() {
	pattern=$1
	shift
	for file; do
		[ -z "$write" ] || sed -zi -E "s#($pattern)$number#\1$version#g" "$file"
		found=$(grep -zoE "($pattern)$number" "$file" | grep -zoE "$number\$" | tr '\0' '\n' | sort -u | xargs)
		[ "$found" = "$version" ] || { echo "$file has version ${found:-none}, not $version" >&2; status=1; }
	done
}

copies '^' packaging/VERSION
copies 'oncemq-[a-z-]*</artifactId>\s*<version>' jms/pom.xml jms/*/pom.xml jms/spring/test/pom.xml \
	examples/spring/pom.xml examples/shop/mailer/pom.xml docs/clients/spring.md
copies '\sversion = "' python/pyproject.toml
copies '"version": "' package.json
copies '\sversion: |appVersion: "?v' packaging/helm/Chart.yaml
copies 'oncemq:v|oncemq[a-z-]*(x64)?[_-]|version is ' docs/start/install.md docs/start/testing.md docs/clients/jms.md
exit $status
