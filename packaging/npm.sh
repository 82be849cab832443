#!/bin/sh
# Builds the npm package of version $1 as $2/oncemq-npm-$1.tgz. Under npm's own name, it would replace the Helm chart.
set -eu
root=$(realpath "$(dirname "$0")/..")
target=$(realpath "$2")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$root"
cp -R --parents LICENSE javascript/src javascript/tsconfig.json "$work"
cp javascript/README.md "$work"
sed "s/\"version\": .*/\"version\": \"$1\",/" package.json >"$work/package.json"
ln -s "$root/.cache/stomp/node_modules" "$work"
cd "$work"
# "make lint" checks the types, and test/clients/javascript/install.sh the declarations.
node_modules/.bin/tsc --project javascript --noCheck
npm pkg delete scripts devDependencies # only an installation from git needs them
npm pack --silent >&2
mv oncemq-*.tgz "$target/oncemq-npm-$1.tgz"
