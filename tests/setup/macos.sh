#!/usr/bin/env bash
# macos.sh DIR [CARGO_ARGUMENT]...
#
# Type-checks the server for macOS on ARM, and links nothing. DIR has that target's standard library with a matching
# Rust, and Zig compiles the dependencies' C.
set -euo pipefail

dir=$1
export CARGO_TARGET_AARCH64_APPLE_DARWIN_RUSTFLAGS=-Dwarnings ZIG_GLOBAL_CACHE_DIR=$dir/cache
# The default flags name the target as Apple's compiler does, which Zig rejects.
export CRATE_CC_NO_DEFAULTS=1 CC_aarch64_apple_darwin=$dir/cc AR_aarch64_apple_darwin='zig ar'
printf '#!/bin/sh\nexec zig cc -target aarch64-macos -g0 -fno-sanitize=all "$@"\n' >"$dir/cc"
chmod +x "$dir/cc"
# conda-forge may be some releases behind the version that the workspace requires.
cargo check --ignore-rust-version --locked --workspace --bin serverv2 --target aarch64-apple-darwin --target-dir "$dir-target" "${@:2}"
