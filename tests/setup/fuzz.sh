#!/usr/bin/env bash
# Gives random bytes, texts and commands to each reader of foreign ones, all side by side, and says how many cases each has had.
# What it finds is kept by proptest beside the test, in a folder proptest-regressions: with that in git it is tried first for ever.
#
#   fuzz.sh TIME [AREA ...]      TIME as 90, 90s, 10m or 1h
set -euo pipefail

cd "$(dirname "$0")/../.."
# An area, the folder of its crate, the name of its binary, and parts of the names of its properties.
areas=(
    "frames    .             serverv2          frames_of_a_move the_text_of_an_event texts_that_are_no_event any_utf_16 no_text_does"
    "events    .             serverv2          gateway::fuzz::any_json gateway::fuzz::a_spoilt is_taken_if_it_is_as_described"
    "rest      .             serverv2          rest::fuzz a_damaged_packing a_token_that_was_tampered random_text_is_rejected"
    "settings  .             serverv2          config::tests::fuzz"
    "packs     .             serverv2          pack::fuzz::a_slip pack::fuzz::noise rulesets::tests::a_slip"
    "redis     .             serverv2          decoding_arbitrary_bytes_does_not_panic decoding_corrupted_broadcast_does_not_panic no_bytes_and_no_numbers whatever_a_key"
    "proxies   .             serverv2          a_broken_header whatever_a_client_says"
    "peers     raft          serverv2_raft     fuzz::wire"
    "disk      raft          serverv2_raft     disk::a_damaged disk::damaged disk::noise disk::records_on disk::what_is_stored"
    "backups   raft          serverv2_raft     no_bytes_bring"
    "log       storage       serverv2_storage  fuzz:: no_bytes_are_taken"
    "machine   raft/machine  properties        equal_logs who_keeps_company"
    "snapshots raft/machine  properties        broken_bytes noise_is"
)
refuse() {
    printf 'fuzz: %s\n' "$1" >&2
    exit 2
}
[[ ${1:-} =~ ^([1-9][0-9]*)([smh]?)$ ]] || refuse "'${1:-}' is no time like 90, 10m or 1h"
declare -A unit=([s]=1 [m]=60 [h]=3600)
seconds=$((BASH_REMATCH[1] * ${unit[${BASH_REMATCH[2]:-s}]}))
shift
for name in "$@"; do
    [[ " ${areas[*]%% *} " == *" $name "* ]] || refuse "there is no area '$name', but: ${areas[*]%% *}"
done

said=$(mktemp -d)
# A round that is under way is the last one, as it can't be told of.
trap 'rm -rf "$said"' EXIT
# Optimised, and still with the checks for overflows.
optimised=()
for crate in serverv2 serverv2-raft serverv2-storage; do
    optimised+=(--config "profile.dev.package.$crate.opt-level=1")
done
chosen=() targets=(--test properties)
for area in "${areas[@]}"; do
    (($# == 0)) || [[ " $* " == *" ${area%% *} "* ]] || continue
    chosen+=("$area")
    [[ $area == *' properties '* ]] || targets[2]=--lib
done
cargo test --locked --workspace --exclude serverv2-sim "${targets[@]}" --no-run --color never "${optimised[@]}" 2>&1 |
    tee "$said/built" >&2

# Milliseconds in which a case that fails is made smaller.
export PROPTEST_MAX_SHRINK_TIME=60000
# Cases that sync files would spend their time on waiting for a disk.
[[ ! -w /dev/shm ]] || export TMPDIR=/dev/shm

# Rounds of one area until the time is up or something is found. Each draws other cases, and more of them while rounds are short.
fuzz() {
    local name=$1 folder=$2 program=$said/$3 began=$SECONDS each=64 cases=0 found=nothing round passed
    shift 3
    cd "$folder"
    while ((SECONDS - began < seconds)); do
        round=$SECONDS
        if ! CARGO_MANIFEST_DIR=$PWD PROPTEST_CASES=$each "$program" --test-threads=1 "$@" >"$said/$name.log" 2>&1; then
            { grep -A 20 '^Test failed' "$said/$name.log" || tail -n 40 "$said/$name.log"; } | cut -c 1-2000 >&2
            found='A FAULT'
            break
        fi
        passed=$(grep -c '^test .* ok$' "$said/$name.log") || refuse "$name has no tests"
        cases=$((cases + each * passed))
        ((SECONDS - round > 5)) || each=$((each * 2))
    done
    times >"$said/$name.times"
    printf '%-10s %12d %8d %12d   %s\n' "$name" "$cases" "$((SECONDS - began))" \
        "$(awk -F '[ms ]+' 'END { print int(60 * ($1 + $3) + $2 + $4) }' "$said/$name.times")" "$found"
    [[ $found == nothing ]]
}

printf '%-10s %12s %8s %12s   %s\n' area cases seconds 'of processor' found
running=()
for area in "${chosen[@]}"; do
    read -r -a words <<<"$area"
    # A copy: a build meanwhile changes nothing under a run.
    [[ -e $said/${words[2]} ]] || cp "$(sed -n "s|.*Executable.*(\(.*/${words[2]}-[0-9a-f]*\))|\1|p" "$said/built")" "$said/${words[2]}"
    fuzz "${words[@]}" &
    running+=($!)
done
status=0
for area in "${running[@]}"; do
    wait "$area" || status=1
done
exit "$status"
