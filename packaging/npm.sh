#!/usr/bin/env bash
# Writes the tarballs of the npm packages: `npm.sh FOLDER VERSION CPU FILE…`. CPU is x64 or arm64, and the files are those of
# that platform's package, with the binary as `serverv2`. build.sh calls it.
#
# Nothing is published, so a name in the registry would be a stranger's. The package `serverv2` therefore names its optional
# dependencies as the tarballs beside it: one for each platform that FOLDER has.
set -euo pipefail

out=$(realpath "$1") version=$2 cpu=$3
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work"/{platform,launcher}
cp "${@:4}" "$work/platform"
cd "$(dirname "$0")/.."
export LC_ALL=C.UTF-8

# `pack NAME DIRECTORY` packs the files that standard input lists.
pack() {
    # The time is the one that npm gives each file.
    tar -C "$2" -c --files-from=- --transform='s,^,package/,' --owner=0 --group=0 --numeric-owner --mode=go=rX,u+w \
        --mtime=@499162500 | gzip --no-name >"$out/$1-$version.tgz"
}

pack_all() {
    cp LICENSE "$2"
    find "$2" -type f -printf '%P\n' | sort | pack "$@"
}

for dir in client boardgame-io; do
    git -C "web/$dir" ls-files ':!types.mjs' | pack "serverv2-$dir" "web/$dir"
done

cat >"$work/platform/package.json" <<END
{
  "name": "serverv2-linux-$cpu",
  "version": "$(sed -n 's/^  "version": "\(.*\)",$/\1/p' packaging/npm/package.json)",
  "description": "The binary of the package serverv2 for Linux on $cpu",
  "private": true,
  "license": "MIT OR Apache-2.0",
  "os": ["linux"],
  "cpu": ["$cpu"],
  "libc": ["glibc"]
}
END
pack_all "serverv2-linux-$cpu" "$work/platform"

platforms=
for path in "$out"/serverv2-linux-*-"$version".tgz; do
    file=${path##*/}
    platforms+="${platforms:+, }\"${file%"-$version.tgz"}\": \"file:$file\""
done
git ls-files packaging/npm | xargs cp --dereference --target-directory="$work/launcher"
sed -i "/^  \"engines\"/i\\  \"optionalDependencies\": { $platforms }," "$work/launcher/package.json"
pack_all serverv2 "$work/launcher"
