#!/usr/bin/env bash
# conda.sh DIR PROGRAM[:PACKAGE]... -- COMMAND...
#
# Runs a command that needs programs which Debian does not package. If one is not on the path, micromamba installs the
# packages from conda-forge into DIR. Without micromamba, says what to install and fails. A PROGRAM may also be a path in DIR.
set -euo pipefail

dir=$1
shift
PATH=$dir/bin:$PATH
packages=()
missing=()
while [[ $1 != -- ]]; do
    packages+=("${1#*:}")
    command -v "${1%%:*}" >/dev/null || [[ -e $dir/${1%%:*} ]] || missing+=("${1%%:*}")
    shift
done
shift

if ((${#missing[@]} > 0)); then
    if ! command -v micromamba >/dev/null; then
        printf 'These programs are missing: %s. Install them, or install micromamba.\n' "${missing[*]}" >&2
        exit 1
    fi
    printf 'setup: installing %s\n' "${packages[*]}"
    micromamba create --yes --quiet --prefix "$dir" --override-channels --channel conda-forge "${packages[@]}" ||
        { echo "micromamba could not install them." >&2; exit 1; }
fi
exec "$@"
