#!/usr/bin/env bash
# Lints the shell scripts, Python, JavaScript and API documents. `make setup` installs the linters.
set -euo pipefail

cd "$(dirname "$0")/../.."

mapfile -t shells < <(find .ci tests chaos packaging -name node_modules -prune -o -name .venv -prune -o -name '*.sh' -print)
# What stands in single quotes there is for another shell, or for a reader.
shellcheck --exclude=SC2016 --external-sources .ci/run "${shells[@]}"
tests/py/.venv/bin/ruff check --quiet --select E,F,I,B,UP --line-length 120 --exclude .venv tests/py packaging
cd tests/js
# Not what bundlers have made.
mapfile -t scripts < <(git ls-files ../../rules ../../examples ../../packaging/npm | grep -E '\.(m?js|ts)$' | grep -v '/rules\.js$')
node_modules/.bin/biome lint --error-on-warnings . ../../web ../../chaos/src/client/npm.js "${scripts[@]}"
mapfile -t pages < <(git ls-files '../../web/*.js' ':!../../web/vendor')
node_modules/.bin/biome format "${pages[@]}"
# The documents of the interface, by their usual checkers.
node --test --test-reporter=dot documents.test.mjs
