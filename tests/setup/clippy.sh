#!/usr/bin/env bash
# Lints all Rust targets, and fails on any warning.
set -euo pipefail

cd "$(dirname "$0")/../.."
# Not --all-targets: that would check the unit tests of `raft` again in the simulation's copy of the library.
targets=(--locked --workspace --lib --bins --tests --benches)
if [[ ${RUSTC_WORKSPACE_WRAPPER:-} != *clippy-driver ]]; then
    exec cargo clippy "${targets[@]}" -- -D warnings
fi
# Clippy is the compiler, so cargo compiles only what the tests have not needed, and repeats the warnings of the rest.
# Optimising the simulation would take several times as long, and adds no lint.
targets+=(--config=profile.dev.package.serverv2-{sim,raft-simulated}.opt-level=0)
output=$(mktemp)
trap 'rm -f "$output"' EXIT
cargo build "${targets[@]}" --color=never 2>&1 | tee "$output"
! grep -q '^warning: .* generated [0-9]* warning' "$output"
