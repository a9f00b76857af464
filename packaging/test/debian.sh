#!/usr/bin/env bash
# The Debian package, tried as an operator does: installed on a clean Debian, where systemd starts the server. A whole
# battle is played there, the package is upgraded, removed and purged.
#
# `debian.sh FOLDER CACHE` takes the newest package in FOLDER, and keeps the clean Debian in CACHE for the next time. It takes
# root, since that Debian runs in namespaces of its own. It has a network of its own, too, and reaches nobody.
set -euo pipefail

START_SECONDS=60
cd "$(dirname "$0")/../.."
. packaging/test/it.sh
machine=$(dpkg --print-architecture)
package=$(find "$(packed_last "$1")" -name "serverv2_*_$machine.deb")
cache=$2
if [[ $(id -u) != 0 ]]; then
    printf 'NOT RUN: the test of the package needs root, for a Debian of its own\n' >&2
    exit 1
fi
[[ $package ]] || { printf 'There is no package in %s\n' "$1" >&2; exit 1; }
bash tests/setup/debian.sh debootstrap systemd-nspawn:systemd-container ss:iproute2 curl jq
bash tests/setup/node.sh

name=serverv2-package-$$
mkdir -p "$cache"
work=$(mktemp -d "$(realpath "$cache")/run.XXXX")
root=$work/root
systemd=
groups=()

# Whatever way this ends, the Debian and all that runs in it goes.
finish() {
    local status=$? group
    trap - EXIT HUP INT PIPE TERM
    if [[ $systemd ]] && kill -0 "$systemd" 2>/dev/null; then
        if ((status != 0)); then
            printf '\n=== what the journal there says\n' >&2
            inside journalctl --no-pager --lines=20 >&2 || true
        fi
        # It ends all processes in there, and takes back what it mounted.
        kill "$systemd"
        wait "$systemd" || true
    fi
    for group in "${groups[@]}"; do find "$group" -depth -type d -exec rmdir {} + || true; done
    rm -rf "$work"
    exit "$status"
}
trap finish EXIT
trap 'exit 130' HUP INT PIPE TERM

# The clean Debian, made once: of the release that this machine has, as the program was linked here.
clean_root() {
    local release base
    release=$(. /etc/os-release && printf '%s' "$VERSION_CODENAME")
    base=$cache/$release-$machine.tar
    if [[ ! -e $base ]]; then
        printf 'setup: debootstrap %s, which takes some minutes the first time\n' "$release"
        debootstrap --variant=minbase --include=systemd-sysv,dbus,openssl "$release" "$work/base" >"$work/debootstrap.log" ||
            { tail -n 5 "$work/debootstrap.log" >&2; return 1; }
        rm -rf "$work"/base/var/{cache/apt,lib/apt/lists}/*
        tar -C "$work/base" -c . >"$base.unfinished"
        mv "$base.unfinished" "$base"
        rm -rf "$work/base"
    fi
    mkdir "$root"
    tar -C "$root" -x --file="$base"
}

boot() {
    local -a flags=(--quiet --boot --private-network --register=no --machine="$name" --directory="$root" --console=pipe)
    local place group
    if [[ ! -d /run/systemd/system ]]; then
        # Nobody here has a control group for it.
        flags+=(--keep-unit)
        for place in /sys/fs/cgroup{,/systemd,/unified}; do
            [[ -e $place/cgroup.procs ]] || continue
            mkdir "$place/$name"
            groups+=("$place/$name")
        done
    fi
    (
        for group in "${groups[@]}"; do echo "$BASHPID" >"$group/cgroup.procs"; done
        exec setpriv --pdeathsig TERM systemd-nspawn "${flags[@]}" </dev/null >"$work/console" 2>&1
    ) &
    systemd=$!
    local tries state
    for ((tries = 0; ; tries++)); do
        state=$(inside systemctl is-system-running 2>/dev/null || true)
        [[ $state != running && $state != degraded ]] || break
        if ((tries > START_SECONDS * 5)) || ! kill -0 "$systemd" 2>/dev/null; then
            printf 'NOT RUN: no Debian could be started here:\n' >&2
            tail -n 5 "$work/console" >&2
            return 1
        fi
        sleep 0.2
    done
}

# Runs something in there; `at_its_network` runs it here, but on that network.
inside() {
    nsenter --target "$(pgrep --parent "$systemd" | head -n 1)" --all --root \
        env --chdir=/ -i PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8 "$@"
}
at_its_network() { nsenter --target "$(pgrep --parent "$systemd" | head -n 1)" --net "$@"; }

ask() { at_its_network curl --silent --show-error --fail --max-time 5 "http://127.0.0.1:8102$1" "${@:2}"; }

is_ready() {
    local tries
    for ((tries = 0; tries < START_SECONDS * 5; tries++)); do
        if ask /ready >/dev/null 2>&1; then return; fi
        sleep 0.2
    done
    return 1
}

# `shown PAGE HEADING LANGUAGE`: what the first such block below a heading tells to type.
shown() {
    awk -v heading="$2" -v begin="\`\`\`$3" '
        on && $0 == "```" { exit }
        on { print }
        $0 == heading { here = 1 }
        here && $0 == begin { on = 1 }' "docs/$1"
}

installed() {
    inside apt-get install --yes --quiet "/root/$1"
}

nothing_runs() {
    same "$(inside systemctl is-active serverv2 || true)" inactive
    same "$(inside systemctl is-enabled serverv2 || true)" disabled
    inside test ! -e /var/lib/serverv2
}

secrets_are_its_own() {
    same "$(inside stat --format='%a %U:%G' /etc/serverv2/env /etc/serverv2/serverv2.toml)" \
        $'600 root:root\n640 root:serverv2'
    local secrets
    secrets=$(inside sed -n 's/^[A-Z_]*_SECRET=//p' /etc/serverv2/env)
    same "$(grep -c '^[0-9a-f]\{64\}$' <<<"$secrets")" 2
    same "$(sort -u <<<"$secrets" | wc -l)" 2
}

settings_are_known() {
    # The check also loads the packs, and looks for the address on this host.
    local packs=$root/usr/local/share/serverv2/packs
    mkdir -p "$packs"
    cp -r examples/words "$packs"
    sed 's/^#\([a-z_]* = \)/\1/; s/"10.0.0.1:/"127.0.0.1:/' "$root/etc/serverv2/serverv2.toml" >"$root/root/all.toml"
    checked /root/all.toml
    rm -r "${packs%/*}"
    echo 'port = "wrong"' >"$root/root/wrong.toml"
    if checked /root/wrong.toml; then return 1; fi
}

# As the manual says, with the variables that systemd reads.
checked() {
    local command
    command=$(shown deploy.md '### Check settings' sh)
    inside sh -ec "${command//\/etc\/serverv2\/serverv2.toml/$1}"
}

started() {
    inside systemctl enable --now serverv2
    is_ready
    same "$(inside systemctl is-active serverv2)" active
}

listens() {
    same "$(at_its_network ss --listening --tcp --numeric --no-header | awk '{ print $4 }' | sort)" $'0.0.0.0:18102\n0.0.0.0:8102'
}

battle() { SERVERV2_URL=http://127.0.0.1:8102 at_its_network node --test --test-reporter=spec tests/js/battle.test.mjs; }

commands() {
    inside serverv2 cluster status --data-dir /var/lib/serverv2
    inside runuser -u serverv2 -- serverv2 backup --data-dir /var/lib/serverv2 --to /var/lib/serverv2/first.backup
}

# The same program under a newer version, with another line in the file of settings.
next_version() {
    dpkg-deb --raw-extract "$package" "$work/next"
    sed -i 's/^Version: .*/&+next/' "$work/next/DEBIAN/control"
    dpkg-deb --root-owner-group -Zgzip -z1 --build "$work/next" "$root/root/next.deb"
}

upgraded() {
    local before
    before=$(inside systemctl show --property=MainPID serverv2)
    inside sed -i 's/^#turn_time_limit = .*/turn_time_limit = 45/' /etc/serverv2/serverv2.toml
    next_version
    installed next.deb
    is_ready
    [[ $(inside systemctl show --property=MainPID serverv2) != "$before" ]]
    same "$(inside dpkg-query --show --showformat='${Version}' serverv2)" "$(dpkg-deb --field "$package" Version)+next"
}

kept() {
    ask "/api/v1/auth/check-player/$player"
    inside grep '^turn_time_limit = 45' /etc/serverv2/serverv2.toml
    same "$(inside cat /etc/serverv2/env)" "$secrets"
}

secrets_in_files() {
    local setting file unit=$root/etc/systemd/system/serverv2.service.d env=$root/etc/serverv2/env
    cp "$env" "$work/env"
    for setting in JWT_SECRET CLUSTER_SECRET; do
        file=${setting//_/-}
        sed -n "s/^$setting=//p" "$env" >"$root/etc/serverv2/${file,,}"
    done
    sed -i '/_SECRET=/d' "$env"
    mkdir "$unit"
    shown deploy.md '### Secrets in files' ini | tee "$unit/override.conf"
    inside systemctl daemon-reload
    inside systemctl restart serverv2
    is_ready
    ask "/api/v1/auth/check-player/$player"
    rm -r "$unit"
    cp "$work/env" "$env"
    inside systemctl daemon-reload
}

rules_in_nodejs() {
    local unit=$root/etc/systemd/system/serverv2.service.d path
    mkdir "$unit"
    shown install.md '## Node.js' ini | tee "$work/override.conf"
    path=$(sed -n 's/.*NODEJS_PATHS=//p' "$work/override.conf")
    install -D "$(command -v node)" "$root$path"
    # This host's copy stands in for the package libatomic1.
    tar -c /usr/lib/*-linux-gnu/libatomic.so.1* | tar -x -C "$root"
    grep -v MemoryDeny "$work/override.conf" >"$unit/override.conf"
    inside systemctl daemon-reload
    inside systemctl restart serverv2
    is_ready
    inside journalctl --unit=serverv2 --no-pager | grep 'cannot be used.*MemoryDenyWriteExecute'
    nodejs_pack "$root/opt/pack"
    printf 'Environment=PACKS_DIR=/opt/pack\n' | cat "$work/override.conf" - >"$unit/override.conf"
    inside systemctl daemon-reload
    inside systemctl restart serverv2
    is_ready
    inside serverv2 cluster engines | grep "^node-.*$(node --version)"
    rm -r "$unit"
    inside systemctl daemon-reload
}

# The unit waits for a minute, which is long for a test.
hangs() {
    local unit=$root/etc/systemd/system/serverv2.service.d tries restarts
    mkdir "$unit"
    printf '[Service]\nWatchdogSec=5\n' >"$unit/override.conf"
    inside systemctl daemon-reload
    inside systemctl restart serverv2
    is_ready
    inside systemctl kill --signal=STOP serverv2
    for ((tries = 0; tries < START_SECONDS; tries++)); do
        restarts=$(inside systemctl show --property=NRestarts --value serverv2)
        [[ $restarts == 0 ]] || break
        sleep 1
    done
    same "$restarts" 1
    is_ready
    rm -r "$unit"
    inside systemctl daemon-reload
}

# A node with wrong settings says so once, and isn't started again and again.
refused() {
    inside sh -c 'echo PORT=wrong >>/etc/serverv2/env'
    inside systemctl restart serverv2 || true
    sleep 3
    inside journalctl --unit=serverv2 --no-pager --lines=20 | tee "$work/journal"
    grep -q 'PORT is "wrong"' "$work/journal"
    same "$(inside systemctl show --property=ActiveState,NRestarts,ExecMainStatus serverv2 | sort)" \
        $'ActiveState=failed\nExecMainStatus=2\nNRestarts=0'
    inside sed -i '/^PORT=/d' /etc/serverv2/env
    inside systemctl restart serverv2
    is_ready
}

quiet() {
    inside journalctl --unit=serverv2 --no-pager --output=cat >"$work/journal"
    if grep -e panicked -e 'not permitted' -e 'ermission denied' -e 'ead-only file system' -e SIGSYS "$work/journal"; then return 1; fi
}

removed() {
    inside apt-get remove --yes --quiet serverv2
    same "$(inside systemctl is-active serverv2 || true)" inactive
    inside test -e /etc/serverv2/serverv2.toml -a -e /etc/serverv2/env -a -e /var/lib/serverv2/header
}

purged() {
    inside apt-get purge --yes --quiet serverv2
    local left
    left=$(inside find /etc /usr /lib/systemd /var/lib -name '*serverv2*' -not -path '/var/lib/dpkg/*')
    same "$left" ''
}

# The manual's own words, on a machine that never had a package.
by_hand() {
    inside userdel serverv2
    cp "$(dirname "$package")"/serverv2-*-"$(uname -m)"-linux.tar.gz "$root/root"
    { printf 'set -ex\ncd /root\n' && shown install.md '## Tarball' sh; } >"$root/root/by-hand"
    inside bash /root/by-hand
    is_ready
    inside serverv2 cluster status --data-dir /var/lib/serverv2
}

clean_root
boot
cp "$package" "$root/root/first.deb"
# The manual's reader is not root.
printf '#!/bin/sh\nexec "$@"\n' >"$root/usr/local/bin/sudo"
chmod +x "$root/usr/local/bin/sudo"
it 'the package is installed on a clean Debian, without anything from elsewhere' installed first.deb
it 'an installation starts nothing that nobody has looked at' nothing_runs
it 'each installation has secrets of its own, for root alone' secrets_are_its_own
it 'every line of the file of settings is one that the server takes' settings_are_known
it 'systemd starts the server, with all that the unit forbids it' started
it 'the unit leaves little to misuse' inside systemd-analyze security --threshold=20 serverv2
it 'it listens on the two ports of the manual, and on no other' listens
it 'the official client plays whole battles there' battle
it 'root and the server'\''s own user operate it' commands
player=$(ask /api/v1/auth/create-guest --request POST | jq --raw-output .data.playerId)
secrets=$(inside cat /etc/serverv2/env)
it 'an upgrade starts the new version at once' upgraded
it 'players, secrets and changed settings are still there' kept
it 'secrets may stand in files that systemd hands over' secrets_in_files
it 'a server that hangs is started again' hangs
it 'a wrong setting is named, and not tried again and again' refused
it 'nothing was forbidden that the server needs' quiet
it 'rules run in Node.js with the lines of the manual, and a warning names what is missing without them' rules_in_nodejs
it 'a removal stops it, and keeps data and settings' removed
it 'a purge leaves nothing but the user' purged
it 'the tarball is installed by what the manual tells to type' by_hand
