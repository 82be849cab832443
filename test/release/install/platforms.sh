#!/usr/bin/env bash
# Packs scripts that print their platform in place of the six binaries. It checks which one pip, npm and pnpm select, and
# that the clients find it in each layout. No command here asks a registry for one of our names.
set -euo pipefail
root=$(git rev-parse --show-toplevel)
version=$(cat "$root/packaging/VERSION")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
unset ONCEMQ PYTHONPATH NODE_PATH
export PIP_QUIET=1 PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_ROOT_USER_ACTION=ignore SOURCE_DATE_EPOCH=1700000000
export npm_config_audit=false npm_config_fund=false npm_config_ignore_scripts=true npm_config_loglevel=error
python=$root/.cache/proton/bin/python

# prints takes a text, and a command whose output must contain it.
prints() {
	local output
	output=$("${@:2}" 2>&1) || true
	[[ $output == *"$1"* ]] || { echo "${*:2}: want \"$1\" in: $output" >&2; exit 1; }
	echo "ok: $1"
}
project() { cd "$(mktemp -d -p "$work")" && echo '{}' >package.json; }

mkdir dist again
for platform in {linux,darwin}_{amd64,arm64} windows_{amd64,arm64}.exe; do
	printf '#!/bin/sh\necho "this is %s" >&2\nexit 3\n' "$platform" | tee {dist,again}/"oncemq_${version}_$platform" >/dev/null
done
"$root/packaging/server/pack.sh" "$version" dist
(umask 077 && "$root/packaging/server/pack.sh" "$version" again >/dev/null)
diff -r dist again
host="this is linux_$(go env GOHOSTARCH)"

while read -r platform os cpu tags; do
	project
	for tag in $tags; do
		"$python" -m pip install --no-index --find-links ../dist --platform "$tag" --no-deps --target "$tag" oncemq-server
		prints "this is $platform" "$tag"/bin/oncemq*
	done
	npm install --offline --os "$os" --cpu "$cpu" "../dist/oncemq-server-$version.tgz"
	prints "this is $platform" node_modules/@oncemq/*/oncemq*
done <<'END'
linux_amd64 linux x64 manylinux2014_x86_64 musllinux_1_1_x86_64
linux_arm64 linux arm64 manylinux2014_aarch64 musllinux_1_1_aarch64
darwin_amd64 darwin x64 macosx_12_0_x86_64
darwin_arm64 darwin arm64 macosx_15_0_arm64
windows_amd64 win32 x64 win_amd64
windows_arm64 win32 arm64 win_arm64
END

cd "$work"
install=(install --no-index --find-links dist oncemq-server)
start=(-c 'import oncemq.testing; oncemq.testing.Cluster(1)')
export PYTHONPATH=$root/python PYTHONUSERBASE=$work/user
prints 'install the package oncemq-server' python3 "${start[@]}"
"$python" -m pip "${install[@]}" --target target
PYTHONPATH+=:target prints "$host" python3 "${start[@]}"
"$python" -m pip --python "$(command -v python3)" "${install[@]}" --user --break-system-packages
prints "$host" python3 "${start[@]}"

"$root/packaging/npm.sh" "$version" dist
npm install --prefix tools pnpm@10.34.11 npm@10.9.11
client=$work/dist/oncemq-npm-$version.tgz
own=oncemq-server-$(node -p 'process.platform + "-" + process.arch')
start=(node -e 'require("oncemq/testing").startCluster(1)')
pnpm=("$work/tools/node_modules/.bin/pnpm" add --store-dir "$work/store" --config.hoist=false)

project
"${pnpm[@]}" "$client"
prints 'install the package oncemq-server' "${start[@]}"
"${pnpm[@]}" --offline --save-dev ../dist/oncemq-server-*.tgz
prints "$host" "${start[@]}"
prints "$host" node_modules/.bin/oncemq

project
npm install --offline "../dist/$own-$version.tgz"
prints "$host" npx --offline oncemq

# npm 10 removes the command together with the other platforms' packages.
project
"$work/tools/node_modules/.bin/npm" install --offline "../dist/oncemq-server-$version.tgz"
"$work/tools/node_modules/.bin/npm" rebuild --offline
prints "$host" node_modules/.bin/oncemq

# In the registry's form, only the launcher has the command. Overrides stand in for the registry.
cd "$work"
install -D -t packaging "$root"/packaging/{publish.sh,VERSION}
(cd dist && sha256sum oncemq* >SHA256SUMS)
packaging/publish.sh npm-folders registry
npm pack --silent --pack-destination registry ./registry/*
overrides=
for folder in registry/oncemq-server-*/; do
	name=$(basename "$folder")
	prints "\"${name/oncemq-/@oncemq/}\": \"$version\"" cat registry/oncemq-server/package.json
	overrides+="${overrides:+,}\"${name/oncemq-/@oncemq/}\": \"file:$work/registry/$name-$version.tgz\""
done
for manager in "$work/tools/node_modules/.bin/npm install" "${pnpm[*]}"; do
	project
	echo "{\"overrides\": {$overrides}, \"pnpm\": {\"overrides\": {$overrides}}}" >package.json
	$manager --offline "../registry/oncemq-server-$version.tgz"
	prints "$host" node_modules/.bin/oncemq
	$manager "$client"
	prints "$host" "${start[@]}"
done
