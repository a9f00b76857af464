#!/usr/bin/env bash
# Plants the bugs of planted.diff in a copy of the sources. Checks that the standard seeds of the property tests pass
# there, and that they violate an invariant with each bug enabled.
set -euo pipefail

cd "$(dirname "$0")/../../.."
CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-target}")
export CARGO_TARGET_DIR
copy=$CARGO_TARGET_DIR/machine-bugs diff=machine/tests/bugs/planted.diff
rm -rf "$copy" && mkdir -p "$copy"
tar --exclude=node_modules --exclude=.venv --exclude=target -c Cargo.toml Cargo.lock rust-toolchain.toml .cargo \
    src crates generator machine platform raft storage rules chaos tests | tar -x -C "$copy"
bash tests/setup/variant.sh "$copy" machine-bugs
cd "$copy"
GIT_CEILING_DIRECTORIES=$CARGO_TARGET_DIR git apply "$diff"

check() { cargo test --locked --quiet --workspace --test properties standard_seeds; }
check
sed -n 's/^+.*planted("\([a-z-]*\)").*/\1/p' "$diff" | while read -r bug; do
    if PLANTED=$bug check >"$bug.log" 2>&1 || ! found=$(grep -m 1 -o 'seed [0-9]*: .*' "$bug.log"); then
        echo "$bug was not found by an invariant: see $copy/$bug.log" >&2
        exit 1
    fi
    echo "$bug was found by $found"
done
