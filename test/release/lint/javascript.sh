#!/usr/bin/env bash
# Checks the console, its tests and these tools with ESLint, and their JSDoc types with tsc.
# In the findings, web/ is internal/console/web, and tools/ has the console's tests and the files beside this one.
# stomp/ has those of examples/javascript, test/clients/stomp, test/clients/leftovers and test/guarantees/workers.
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
mkdir stomp
cp "$root"/examples/javascript/{*.js,package.json} "$root"/test/{clients/stomp,clients/leftovers,guarantees/workers}/*.js stomp/
ln -s "$root/.cache/stomp/node_modules" stomp/
node tools/api-types.js "$root/docs/openapi.json" >api.d.ts

status=0
check_types() {
  "$tools/node_modules/.bin/tsc" --noEmit --allowJs --checkJs --strict --skipLibCheck --target es2023 \
    --module nodenext "$@" api.d.ts || status=1
}
check_types web/main.js web/demo/main.js
check_types --types node tools/*.js
check_types --types node stomp/*.js
"$tools/node_modules/.bin/eslint" --config tools/eslint.config.js web tools stomp || status=1
exit $status
