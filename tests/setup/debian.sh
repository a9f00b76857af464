#!/usr/bin/env bash
# Installs the programs that the tests call, if they are missing and this is root on Debian. Elsewhere it names them, and
# fails only in CI or if a required one is missing.
#
#   debian.sh [PROGRAM[:PACKAGE]]...    Also requires these programs.
#   debian.sh --list                    Only prints PROGRAM:PACKAGE for each missing program.
set -euo pipefail

# Where Debian keeps programs that ordinary users seldom start.
PATH=$PATH:/usr/sbin

is_installed() {
    case $1 in
    chromium) command -v "${CHROMIUM:-chromium}" || command -v chromium-browser || command -v google-chrome ;;
    firefox-esr) command -v firefox-esr || command -v firefox ;;
    # Debian keeps PostgreSQL's own programs out of the path.
    initdb) command -v initdb || compgen -G '/usr/lib/postgresql/*/bin/initdb' ;;
    # Debian ships Python without what a virtual environment needs.
    venv) python3 -c 'import ensurepip, venv' ;;
    *) command -v "$1" ;;
    esac >/dev/null 2>&1
}

list_missing() {
    local entry
    for entry; do
        is_installed "${entry%%:*}" || echo "${entry%%:*}:${entry#*:}"
    done
}

required=(cc:build-essential "$@")
optional=(chromium curl faketime firefox-esr haproxy initdb:postgresql openssl pgbouncer promtool:prometheus
    psql:postgresql-client python3 redis-server script:bsdutils shellcheck venv:python3-venv)
if [[ ${1:-} == --list ]]; then
    list_missing "${optional[@]}"
    exit
fi
read -ra missing <<<"$(list_missing "${required[@]}" "${optional[@]}" | cut -d: -f2 | sort -u | tr '\n' ' ')"

if ((${#missing[@]} > 0)) && { [[ $(id -u) != 0 ]] || ! command -v apt-get >/dev/null; }; then
    printf 'setup: some tests need these Debian packages, or their equivalents: %s\n' "${missing[*]}" >&2
    [[ -z ${CI:-} && -z $(list_missing "${required[@]}") ]] || exit 1
elif ((${#missing[@]} > 0)); then
    printf 'setup: installing %s\n' "${missing[*]}"
    export DEBIAN_FRONTEND=noninteractive
    # Suites that run at the same time take turns, because apt does not wait for its own locks.
    exec 9</var/lib/apt
    flock 9
    apt-get update -qq
    if [[ " ${missing[*]} " == *' postgresql '* ]]; then
        # The tests start servers of their own: the package must make and start none.
        apt-get install -y -qq --no-install-recommends postgresql-common >/dev/null
        sed -i 's/^#\?create_main_cluster.*/create_main_cluster = false/' /etc/postgresql-common/createcluster.conf
    fi
    apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
fi
