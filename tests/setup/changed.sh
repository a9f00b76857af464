#!/usr/bin/env bash
# Prints the paths in which the working tree differs from BASE: by default HEAD, or HEAD~ if nothing is uncommitted.
# Without a base and without that history, as in a shallow clone or an archive, it prints nothing.
#
#   changed.sh [BASE]
set -euo pipefail

cd "$(dirname "$0")/../.."
changed_since() {
    git -c core.quotePath=false diff --name-only --no-renames "$1" --
    git -c core.quotePath=false ls-files --others --exclude-standard
}
if [[ -n ${1:-} ]]; then
    changed_since "$1"
elif git rev-parse --quiet --verify HEAD >/dev/null 2>&1 && [[ -n $(changed_since HEAD) ]]; then
    changed_since HEAD
elif git rev-parse --quiet --verify HEAD~ >/dev/null 2>&1; then
    changed_since HEAD~
fi
