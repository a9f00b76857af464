#!/usr/bin/env bash
# Checks the licences, bans and sources of deny.toml. A missing cargo-deny is installed into the target directory.
set -euo pipefail

cd "$(dirname "$0")/../.."
dir=$(realpath -m "${CARGO_TARGET_DIR:-target}")/cargo-deny
PATH=$dir/bin:$PATH
if ! command -v cargo-deny >/dev/null && ! command -v micromamba >/dev/null; then
    env -u RUSTC_WORKSPACE_WRAPPER cargo install --locked --debug --root "$dir" cargo-deny
fi
bash tests/setup/conda.sh "$dir" cargo-deny -- \
    cargo-deny --locked --all-features --workspace check --allow duplicate bans licenses sources
