#!/usr/bin/env bash
# Turns a copy of the sources into a variant that can share the target directory, and so the compiled dependencies.
# Its server is named serverv2-NAME, so it never replaces target/debug/serverv2.
#
#   variant.sh TREE NAME
set -euo pipefail

# Dependencies are reused only with the same profile.
PROFILES=$(sed -n '/^\[profile\.dev\]/,/^\[package\]/p' "$(dirname "$0")/../../Cargo.toml")
export PROFILES NAME=$2
cd "$1"
# With another version, cargo keeps the copy's crates apart from those of the sources.
perl -0pi -e 's/(\[workspace\.package\]\nversion = "[^"]*)/$1-$ENV{NAME}/;
    s/(\[\[bin\]\]\nname = "serverv2)"/$1-$ENV{NAME}"/;
    s/^\[profile\.dev\].*^\[package\]/$ENV{PROFILES}/ms' Cargo.toml
perl -0pi -e 's/(name = "serverv2[^"]*"\nversion = "[^"]*)/$1-$ENV{NAME}/g' Cargo.lock
