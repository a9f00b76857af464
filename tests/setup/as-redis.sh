#!/usr/bin/env bash
# Runs a command for which `redis-server` and `redis-cli` are Valkey's programs.
set -euo pipefail

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
for program in server cli; do
    ln -s "$(command -v "valkey-$program")" "$dir/redis-$program"
done
PATH=$dir:$PATH "$@"
