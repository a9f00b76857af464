#!/usr/bin/env bash
# Fuzzes every parser of external input with random bytes, text and commands. Runs all areas in parallel and prints the
# number of cases for each. proptest saves failing cases in a proptest-regressions directory; commit them, so that every
# later run tries them first.
#
#   fuzz.sh TIME [AREA ...]      TIME is, for example, 90, 90s, 10m or 1h
set -euo pipefail

cd "$(dirname "$0")/../.."
# Columns: area, crate directory, test binary, test name filters. An area has one row per crate, and they are adjacent.
rows=(
    "frames    crates/base     serverv2_base     any_utf_16 arbitrary_text_keeps"
    "frames    crates/gateway  serverv2_gateway  upgrade_frames_are socketio::fuzz::event_text socketio::fuzz::arbitrary_text"
    "events    crates/gateway  serverv2_gateway  socketio::fuzz::arbitrary_json socketio::fuzz::mutated parser_agrees_with_schema"
    "rest      crates/node     serverv2_node     rest::fuzz coding::tests::corrupt_stream"
    "rest      crates/stores   serverv2_stores   tokens::tests::tampered_token tokens::tests::random_text"
    "settings  crates/config   serverv2_config   tests::fuzz"
    "packs     crates/battle   serverv2_battle   arcadia::pack::fuzz::mutated arcadia::pack::fuzz::random rulesets::tests::mutated"
    "packs     rules           serverv2_rules    json_scanner::tests::agrees_with_the_parser_on_random"
    "redis     crates/gateway  serverv2_gateway  decoding_arbitrary_bytes decoding_corrupted_broadcast arbitrary_bytes_and_numbers"
    "redis     crates/stores   serverv2_stores   keys::tests::any_key"
    "proxies   crates/gateway  serverv2_gateway  corrupted_proxy_header entry_appended_by_proxy"
    "peers     raft            serverv2_raft     fuzz::wire"
    "disk      raft            serverv2_raft     disk::corrupt disk::random_bytes disk::streamed_records disk::stored_values"
    "backups   raft            serverv2_raft     backup::tests::reader_never_panics"
    "log       storage         serverv2_storage  fuzz:: frame::tests::random_or_corrupt"
    "machine   machine    properties        random_logs"
    "snapshots machine    properties        damage::corrupt_bytes damage::decoding_random_bytes"
)
mapfile -t areas < <(printf '%s\n' "${rows[@]%% *}" | uniq)

die() {
    printf 'fuzz: %s\n' "$1" >&2
    exit 2
}
[[ ${1:-} =~ ^([1-9][0-9]*)([smh]?)$ ]] || die "invalid time '${1:-}'; expected a value like 90, 10m or 1h"
declare -A unit=([s]=1 [m]=60 [h]=3600)
seconds=$((BASH_REMATCH[1] * ${unit[${BASH_REMATCH[2]:-s}]}))
shift
for name in "$@"; do
    [[ " ${areas[*]} " == *" $name "* ]] || die "unknown area '$name'; expected one of: ${areas[*]}"
done

tmp=$(mktemp -d)
# This also stops the workers after their current round, because they can no longer write their logs.
trap 'rm -rf "$tmp"' EXIT
# Optimise, but keep the overflow checks. That build takes minutes, so a short run uses the binaries of `make test`.
optimised=()
for crate in base battle config gateway machine node raft service storage stores testkit; do
    ((seconds < 60)) || optimised+=(--config "profile.dev.package.serverv2-$crate.opt-level=1")
done
declare -A chosen=() binaries=()
targets=(--test properties)
for row in "${rows[@]}"; do
    read -r name _ binary _ <<<"$row"
    (($# == 0)) || [[ " $* " == *" $name "* ]] || continue
    chosen[$name]=1 binaries[$binary]=1
    [[ $binary == properties ]] || targets[2]=--lib
done
cargo test --locked --workspace --exclude serverv2-raft-simulated "${targets[@]}" --no-run --color never "${optimised[@]}" 2>&1 |
    tee "$tmp/built" >&2
# Run copies, so that a concurrent build cannot replace a binary during the run.
for binary in "${!binaries[@]}"; do
    cp "$(sed -n "s|.*Executable.*(\(.*/$binary-[0-9a-f]*\))|\1|p" "$tmp/built")" "$tmp/$binary"
done

# Time limit for shrinking a failing case, in milliseconds.
export PROPTEST_MAX_SHRINK_TIME=60000
# Cases that sync files would otherwise spend their time waiting for the disk.
[[ ! -w /dev/shm ]] || export TMPDIR=/dev/shm

# Fuzzes one area in rounds until the time is up or a test fails. A round runs each of the area's rows with new cases.
# The number of cases doubles while rounds are short.
fuzz() {
    local name=$1 log=$tmp/$1.log started=$SECONDS each=8 cases=0 found=nothing round row words passed
    while ((SECONDS - started < seconds)); do
        round=$SECONDS
        for row in "${rows[@]}"; do
            read -r -a words <<<"$row"
            [[ ${words[0]} == "$name" ]] || continue
            if ! (cd "${words[1]}" && CARGO_MANIFEST_DIR=$PWD PROPTEST_CASES=$each \
                "$tmp/${words[2]}" --test-threads=1 "${words[@]:3}") >"$log" 2>&1; then
                { grep -A 20 '^Test failed' "$log" || tail -n 40 "$log"; } | cut -c 1-2000 >&2
                found='A FAILURE'
                break 2
            fi
            passed=$(grep -c '^test .* ok$' "$log") || die "$name has no tests in ${words[1]}"
            cases=$((cases + each * passed))
        done
        ((SECONDS - round > 5)) || each=$((each * 2))
    done
    times >"$tmp/$name.times"
    printf '%-10s %12d %8d %12d   %s\n' "$name" "$cases" "$((SECONDS - started))" \
        "$(awk -F '[ms ]+' 'END { print int(60 * ($1 + $3) + $2 + $4) }' "$tmp/$name.times")" "$found"
    [[ $found == nothing ]]
}

printf '%-10s %12s %8s %12s   %s\n' area cases seconds 'CPU seconds' found
workers=()
for name in "${!chosen[@]}"; do
    fuzz "$name" &
    workers+=($!)
done
status=0
for worker in "${workers[@]}"; do
    wait "$worker" || status=1
done
exit "$status"
