#!/usr/bin/env bash
# Builds the dashboard from api/web/dashboard/ui into the given directory, by default
# api/web/dashboard/page. Needs Node.js 26.
set -euo pipefail
"$(dirname "$0")/check-node.sh"
cd "$(dirname "$0")/../api/web/dashboard/ui"
out=${1:-../page}

# Install the npm packages if the lock file has changed.
if ! cmp -s package-lock.json node_modules/complete.json; then
	npm ci --ignore-scripts --no-audit --no-fund >&2
	cp package-lock.json node_modules/complete.json
fi
PATH=$PWD/node_modules/.bin:$PATH
tsc
esbuild src/main.tsx --bundle --minify --target=es2022 --banner:js="/* Contains Preact.
$(cat node_modules/preact/LICENSE) */" --log-level=warning --outfile="$out/app.js"
esbuild src/app.css --minify --log-level=warning --outfile="$out/app.css"
cp src/index.html src/icon.svg "$out"
