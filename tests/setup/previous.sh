#!/usr/bin/env bash
# Builds the server of another commit, for a cluster of two versions, and prints the path of its binary.
#
#   previous.sh COMMIT TARGET_DIR
set -euo pipefail

if ! commit=$(git rev-parse --quiet --verify --short=7 "$1^{commit}"); then
    printf 'This clone has no commit %s. If it is shallow, run `git fetch --unshallow`.\n' "$1" >&2
    exit 1
fi
name=g$commit
# The sources are kept, because a debug server reads its pages from them.
tree=$2/previous/$commit
if [[ ! -x $2/debug/serverv2-$name ]]; then
    rm -rf "$tree"
    mkdir -p "$tree"
    git archive "$commit" | tar -x -C "$tree"
    bash "$(dirname "$0")/variant.sh" "$tree" "$name"
    # With its fail points, it can form a cluster at a lower feature level.
    features=serverv2-battle/failpoints,serverv2-stores/failpoints
    cargo build --locked --workspace --features "$features" --bin "serverv2-$name" --manifest-path "$tree/Cargo.toml" --target-dir "$2" >&2
fi
printf '%s\n' "$2/debug/serverv2-$name"
