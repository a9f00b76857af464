#!/usr/bin/env bash
# What `make package` has made, file by file: `files.sh FOLDER CACHE` looks at the newest version in FOLDER. The image runs in
# an engine of its own, on a network of its own, which takes root and Debian's docker.io.
set -euo pipefail

START_SECONDS=30
cd "$(dirname "$0")/../.."
folder=$(realpath "$1") cache=$2
. packaging/test/it.sh
made=$(packed_last "$folder")
mkdir -p "$cache"
work=$(mktemp -d)
engine=

finish() {
    local status=$? tries
    trap - EXIT HUP INT PIPE TERM
    if [[ $engine ]]; then
        docker ps --quiet | xargs --no-run-if-empty docker kill >/dev/null 2>&1 || true
        kill "$engine" 2>/dev/null || true
        for ((tries = 0; tries < 100; tries++)); do
            kill -0 "$engine" 2>/dev/null || break
            sleep 0.1
        done
    fi
    rm -rf "$work"
    exit "$status"
}
trap finish EXIT
trap 'exit 130' HUP INT PIPE TERM

sums() { (cd "$made" && sha256sum --check --strict SHA256SUMS); }

packed_again() {
    bash packaging/build.sh "$work/again"
    cd "$work/again/$(basename "$made")"
    sha256sum --check --strict --ignore-missing "$made/SHA256SUMS"
}

bills() {
    local python=$cache/venv/bin/python
    if [[ ! -x $python ]]; then
        python3 -m venv "$cache/venv"
        "$python" -m pip install --quiet --disable-pip-version-check 'cyclonedx-python-lib[json-validation]==11.14.0'
    fi
    "$python" - "$made"/*.cdx.json <<'END'
import sys
from pathlib import Path

from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator

for name in sys.argv[1:]:
    text = Path(name).read_text(encoding="utf-8")
    if error := JsonStrictValidator(SchemaVersion.V1_5).validate_str(text):
        sys.exit(f"{name}: {error}")
END
}

npm_packages() {
    tar -C "$work" -xzf "$made"/serverv2-*-"$(uname -m)"-linux.tar.gz --strip-components=1 --wildcards '*-linux/serverv2'
    NPM_TARBALLS=$made SERVERV2_BIN=$work/serverv2 node --test tests/js/npm-packages.test.mjs
}

start_engine() {
    PATH=$PATH:/usr/sbin:/sbin
    bash tests/setup/debian.sh dockerd:docker.io || exit
    export DOCKER_HOST="unix://$work/docker.sock"
    # What it mounts goes with its namespace.
    unshare --net --mount --propagation private bash -c 'ip link set lo up && exec dockerd "$@"' dockerd \
        --data-root "$work/data" --exec-root "$work/exec" --pidfile "$work/docker.pid" --host "$DOCKER_HOST" \
        >"$work/engine.log" 2>&1 &
    engine=$!
    local tries
    for ((tries = 0; tries < START_SECONDS * 5; tries++)); do
        if docker info >/dev/null 2>&1; then return; fi
        kill -0 "$engine" 2>/dev/null || break
        sleep 0.2
    done
    tail -n 3 "$work/engine.log" >&2
    return 1
}

# As docker-compose.yml has it: nothing can be written but the data.
image() {
    local image container tries health
    image=$(docker load --input "$made"/serverv2-*-"$(uname -m)"-image.tar | sed 's/^Loaded image: //')
    container=$(docker run --detach --read-only --cap-drop ALL --security-opt no-new-privileges:true \
        --env JWT_SECRET=a-secret-for-tokens-of-tests --env CLUSTER_SECRET=a-secret-of-the-nodes "$image")
    for ((tries = 0; tries < START_SECONDS * 5; tries++)); do
        health=$(docker inspect --format '{{.State.Health.Status}}' "$container")
        [[ $health != healthy ]] || break
        sleep 0.2
    done
    same "$health" healthy
    docker exec "$container" serverv2 cluster status
    # For `kubectl cp`.
    docker exec "$container" tar -c /data/header >/dev/null
    docker stop --time 20 "$container"
    same "$(docker inspect --format '{{.State.ExitCode}}' "$container")" 0
}

# This host's Node.js stands in for the official image, which needs a registry.
image_with_nodejs() {
    local image root=$work/nodejs name
    image=$(docker load --input "$made"/serverv2-*-"$(uname -m)"-image.tar | sed 's/^Loaded image: //')
    install -D "$(command -v node)" "$root/usr/local/bin/node"
    tar -c /usr/lib/*-linux-gnu/{libstdc++.so.6,libatomic.so.1}* | tar -x -C "$root"
    tar -C "$root" -c . | docker import - nodejs
    for name in node node-next; do
        DOCKER_BUILDKIT=0 docker build --file packaging/Dockerfile.nodejs --tag "with-$name" --build-arg SERVERV2_IMAGE="$image" \
            --build-arg NODEJS_IMAGE=nodejs --build-arg NODEJS_NAME="$name" packaging
        image=with-$name
    done
    docker run --rm --read-only --cap-drop ALL --security-opt no-new-privileges:true \
        --env JWT_SECRET=a-secret-for-tokens-of-tests --env CLUSTER_SECRET=a-secret-of-the-nodes \
        --volume "$(nodejs_pack "$work/pack"):/pack:ro" --env PACKS_DIR=/pack "$image" config check
    docker inspect --format '{{.Config.Env}}' "$image" | grep 'NODEJS_PATHS=/usr/local/bin/node-next,/usr/local/bin/node'
}

it 'the sums are those of the files' sums
it 'what is packed once more is the same, byte for byte' packed_again
it 'each package has a valid bill of materials' bills
it 'the npm packages lead to a deployed game, without Rust' npm_packages
if [[ $(id -u) == 0 ]] && start_engine; then
    it 'the image serves, is healthy, and stops in order' image
    it 'its variant loads rules in Node.js, and can have two versions' image_with_nodejs
else
    printf 'NOT RUN: the image, since no engine could be started here\n' >&2
fi
