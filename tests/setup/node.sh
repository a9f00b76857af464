#!/usr/bin/env bash
# The official Socket.IO client and what else of Node the tests use, exactly as tests/js/package-lock.json names it.
#
#   node.sh [DIRECTORY]   another directory with a lock file
set -euo pipefail

if ! node -e 'process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)'; then
    printf 'The tests need Node.js 26 or newer, with npm: https://nodejs.org\n' >&2
    exit 1
fi
dir=${1:-tests/js}
cd "$(dirname "$0")/../../$dir"
lock=$(cksum <package-lock.json)
stamp=node_modules/.lock-cksum
if [[ -f $stamp && $(<"$stamp") == "$lock" ]]; then
    exit 0
fi
printf 'setup: npm ci in %s\n' "$dir"
if ! npm ci --ignore-scripts --no-audit --no-fund --loglevel=error; then
    printf 'The node packages of %s could not be installed; the npm registry must be reachable once.\n' "$dir" >&2
    exit 1
fi
printf '%s' "$lock" >"$stamp"
