#!/usr/bin/env bash
# Runs the unit and script tests of the crates that changed. Needs no root and no services.
#
#   quick.sh [BASE]     See changed.sh for BASE.
set -euo pipefail

cd "$(dirname "$0")/../.."
changed=$(bash tests/setup/changed.sh "${1:-}")

declare -A libs=() targets=()
while read -r file; do
    case $file in
    crates/testkit/*) libs[battle]=1 ;;
    crates/*) file=${file#crates/} && libs[${file%%/*}]=1 ;;
    machine/*) libs[machine]=1 targets[--test=scripts]=1 ;;
    generator/* | raft/sim/*) ;;
    platform/*) libs[platform]=1 ;;
    raft/*) libs[raft]=1 ;;
    rules/*) libs[rules]=1 ;;
    storage/*) libs[storage]=1 ;;
    chaos/*) targets[--bin=chaos]=1 ;;
    src/*) targets[--bin=serverv2]=1 ;;
    esac
done <<<"$changed"

if ((${#libs[@]} + ${#targets[@]} == 0)); then
    echo 'No crate changed. Run "make test" for tests, pages and docs.'
    exit 0
fi
# These have no unit tests in a library. Selecting them gives the dependencies the features that they have in "make demo"
# and "make test", so that those builds are reused.
packages=(-p serverv2 -p serverv2-chaos -p serverv2-sim -p serverv2-testkit)
for name in "${!libs[@]}"; do
    packages+=(-p "serverv2-$name")
    targets[--lib]=1
done
# The long randomised tests are left to "make test", and the slow ones to "make test-all".
mapfile -t slow < <(awk '!/^#/ && NF == 2 { print "--skip=" $2 }' tests/slow.txt)
exec cargo test --locked --quiet "${packages[@]}" "${!targets[@]}" -- --test-threads=6 \
    --skip fuzz:: --skip tests::random:: "${slow[@]}"
