#!/usr/bin/env bash
# The usual linters for the scripts of the tests. `make setup` installs them; where one is missing, says so: a check that
# did not run must not look like one that passed.
set -euo pipefail

cd "$(dirname "$0")/../.."

# Runs a linter, if it is there.
lint() {
    if command -v "$1" >/dev/null; then
        "$@"
    else
        printf 'NOT RUN: %s (not installed; make setup brings it)\n' "$(basename "$1")"
    fi
}

mapfile -t shells < <(find .ci tests chaos packaging -name node_modules -prune -o -name .venv -prune -o -name '*.sh' -print)
# What stands in single quotes there is for another shell, or for a reader.
lint shellcheck --exclude=SC2016 --external-sources .ci/run "${shells[@]}"
lint tests/py/.venv/bin/ruff check --quiet --select E,F,I,B,UP --line-length 120 --exclude .venv tests/py packaging
cd tests/js
# Not what bundlers have made.
mapfile -t scripts < <(git ls-files ../../rules ../../examples | grep -E '\.(m?js|ts)$' | grep -v '/rules\.js$')
lint node_modules/.bin/biome lint --error-on-warnings . ../../web ../../chaos/src/client/npm.js "${scripts[@]}"
mapfile -t pages < <(git ls-files '../../web/*.js' ':!../../web/vendor')
lint node_modules/.bin/biome format "${pages[@]}"
# The documents of the interface, by their usual checkers.
if [[ -d node_modules/@asyncapi ]]; then
    node --test --test-reporter=dot documents.test.mjs
else
    printf 'NOT RUN: the checkers of OpenAPI and AsyncAPI (not installed; make setup brings them)\n'
fi
