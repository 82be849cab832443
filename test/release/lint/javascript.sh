#!/usr/bin/env bash
# Checks the npm package, the console, their tests and these tools with ESLint, and their types with tsc.
# In the findings, web/ is internal/console/web, and tools/ has the console's tests and the files beside this one.
# npm/ has the package, and the other programs for Node.js, under their own paths.
set -euo pipefail

root=$(git rev-parse --show-toplevel)
# The copy is below the directory that has node_modules, so that imports resolve without it being in the checkout.
tools=$root/.cache/console
work=$(mktemp -d "$tools/lint.XXXXXX")
trap 'rm -rf "$work"' EXIT
cd "$work"
cp -r "$root/internal/console/web" web
mkdir tools
cp "$root"/test/operations/console/browser/*.js "$root"/test/release/lint/*.js tools/
mkdir npm
programs=(examples/javascript javascript/test test/clients/{javascript,leftovers,stomp} test/guarantees/{database,workers}
  packaging/server)
(cd "$root" && find "${programs[@]}" -maxdepth 1 -name '*.js' -exec cp --parents -t "$work/npm" {} +)
(cd "$root" && cp -r --parents package.json javascript/{src,tsconfig.json} "$work/npm")
for folder in examples javascript/test test; do echo '{"type": "module"}' >npm/$folder/package.json; done
mkdir node_modules
ln -s "$work/npm" node_modules/oncemq
ln -s "$root/.cache/stomp/node_modules" npm/
ln -s "$root/.cache/stomp/node_modules/typescript-eslint" node_modules/
node tools/api-types.js "$root/docs/openapi.json" >api.d.ts

status=0
check_types() {
  "$tools/node_modules/.bin/tsc" --noEmit --allowJs --checkJs --strict --skipLibCheck --target es2023 \
    --module nodenext "$@" api.d.ts || status=1
}
check_types web/main.js web/demo/main.js
check_types --types node tools/*.js
mapfile -t scripts < <(find npm -name '*.js')
"$tools/node_modules/.bin/tsc" --strict --project npm/javascript || status=1
check_types --types node "${scripts[@]}"
cp "$root/test/bench/service/node/main.mjs" npm/ # the types of its peers are not installed
"$tools/node_modules/.bin/eslint" --config tools/eslint.config.js web tools npm/javascript/src npm/main.mjs \
  "${scripts[@]}" || status=1
exit $status
