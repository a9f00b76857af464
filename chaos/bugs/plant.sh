#!/usr/bin/env bash
# Copies the sources to the directory TO and plants all bugs in the copy. PLANTED=NAME enables one of them in a server
# built from the copy. Fails with the name of the patch if one no longer applies.
#
#   plant.sh TO
set -euo pipefail

to=$(mkdir -p "$1" && cd "$1" && pwd)
cd "$(dirname "$0")/../.."
rm -rf "${to:?}"/*
tar --exclude=node_modules --exclude=.venv --exclude=target -c Cargo.toml Cargo.lock rust-toolchain.toml LICENSE packaging \
    src crates generator machine platform raft storage rules examples chaos tests web docs/protocol/asyncapi.json | tar -x -C "$to"
bash tests/setup/variant.sh "$to" planted
cd "$to"
# The copy may be inside a repository. Stop git from resolving the patches' paths against that repository's root.
GIT_CEILING_DIRECTORIES=$(dirname "$to")
export GIT_CEILING_DIRECTORIES
for patch in chaos/bugs/planting.diff chaos/bugs/*.patch; do
    if ! git apply --whitespace=nowarn "$patch"; then
        printf '%s no longer applies to the sources: see chaos/README.md\n' "$patch" >&2
        exit 1
    fi
    [[ $patch == *.patch ]] && basename "$patch" .patch >>machine/src/planted.txt
done
