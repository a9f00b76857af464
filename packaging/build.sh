#!/usr/bin/env bash
# Builds the server and packs it: `build.sh FOLDER` makes FOLDER/VERSION with a tarball, a Debian package, an image, the npm
# packages, bills of materials, and their sums. `make package` calls it. The same binary and commit give the same bytes.
#
# PACKAGE_BINARY   a server that is built, to be packed in place of one that is built here
# ARCH             x86_64 or aarch64, if it is not for this machine
# PACKAGE_VERSION  where the version of Cargo.toml is not meant
# PACKAGE_MAINTAINER  who answers for the Debian package: Name <address>
set -euo pipefail

mkdir -p "$1"
folder=$(realpath "$1")
binary=${PACKAGE_BINARY:+$(realpath "$PACKAGE_BINARY")}
cd "$(dirname "$0")/.."

arch=${ARCH:-$(uname -m)}
case $arch in
    x86_64) machine=amd64 cpu=x64 elf='X86-64' ;;
    aarch64) machine=arm64 cpu=arm64 elf=AArch64 ;;
    *) printf 'ARCH must be x86_64 or aarch64, and is %s\n' "$arch" >&2 && exit 2 ;;
esac
target=$arch-unknown-linux-gnu
version=${PACKAGE_VERSION:-$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml | head -n 1)}
maintainer=${PACKAGE_MAINTAINER:-The ServerV2 authors <root@localhost>}
# What dpkg-deb, too, takes for the time of all files.
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)} LC_ALL=C.UTF-8 TZ=UTC

missing=()
for tool in readelf:binutils dpkg-deb:dpkg python3:python3 apt-get:apt; do
    command -v "${tool%:*}" >/dev/null || missing+=("${tool#*:}")
done
if ((${#missing[@]} > 0)); then
    printf 'Packages are made on Debian or Ubuntu, and these of its packages are missing: %s\n' "${missing[*]}" >&2
    exit 1
fi

# Leaves the server at `binary`. For another machine it takes that one's library of Rust, and a linker.
compile() {
    local built=${CARGO_TARGET_DIR:-target} linker=$arch-linux-gnu-gcc name=${target//-/_}
    local -a for=()
    if [[ $arch != "$(uname -m)" ]]; then
        local -a missing=()
        [[ -d $(rustc --print sysroot)/lib/rustlib/$target ]] || missing+=("rustup target add $target")
        command -v "$linker" >/dev/null || missing+=("apt-get install gcc-${arch//_/-}-linux-gnu libc6-dev-$machine-cross")
        if ((${#missing[@]} > 0)); then
            printf 'This machine can not build for %s yet. Run:\n' "$arch" >&2
            printf '  %s\n' "${missing[@]}" >&2
            exit 1
        fi
        export "CARGO_TARGET_${name^^}_LINKER=$linker" "CC_$name=$linker"
        for=(--target "$target")
        built+=/$target
    fi
    CARGO_PROFILE_RELEASE_LTO=thin cargo build --locked --release --bin serverv2 "${for[@]}"
    binary=$(realpath "$built/release/serverv2")
}

[[ $binary ]] || compile
if ! readelf --file-header "$binary" 2>/dev/null | grep -q "Machine:.*$elf"; then
    printf '%s is no program for %s\n' "$binary" "$arch" >&2
    exit 1
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
out=$folder/$version
mkdir -p "$out"
umask 022

# The newest version of a library that the binary asks for.
needs() { readelf --version-info --wide "$binary" | grep -o "Name: $1_[0-9.]*" | cut -d_ -f2 | sort -uV | tail -n 1; }

# What stands in the tree of the package is as old as the commit.
settle() { find "$1" -exec touch --no-dereference --date="@$SOURCE_DATE_EPOCH" {} +; }

strip_to() {
    local strip=strip
    [[ $arch == "$(uname -m)" ]] || strip=$arch-linux-gnu-strip
    "$strip" -o "$1" "$binary" && chmod 755 "$1"
}

# Only what this machine can run tells its manual. An older server has none.
manual() {
    mkdir -p "$work/manual/completions" "$work/manual/man"
    local runs=$binary shell
    [[ $arch == "$(uname -m)" ]] || runs=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-target}")/release/serverv2
    for shell in bash zsh fish; do
        "$runs" completions "$shell" >"$work/manual/completions/serverv2.$shell" 2>/dev/null ||
            rm "$work/manual/completions/serverv2.$shell"
    done
    "$runs" man --to "$work/manual/man" >/dev/null 2>&1 || true
    find "$work/manual" -empty -delete
    [[ -d $work/manual ]] || printf 'NOT INCLUDED: completions and man pages, which no program here prints\n'
}

# What a reader of the README finds behind its links, and who wrote what is linked into the server.
papers() {
    mkdir -p "$1"
    git ls-files README.md CHANGELOG.md ARCHITECTURE.md CONTRIBUTING.md docker-compose.yml packaging/Dockerfile.nodejs docs web/client | tar -c --files-from=- | tar -C "$1" -x
    cp "$work/THIRD-PARTY" "$1"
}

tarball() {
    local name=serverv2-$version-$arch-linux
    local root=$work/$name
    papers "$root"
    cp LICENSE packaging/{serverv2.service,serverv2.toml,sysusers.conf} "$root"
    install "$work/serverv2" "$root"
    [[ ! -d $work/manual ]] || cp -r "$work/manual/." "$root"
    tar -C "$work" -c --sort=name --owner=0 --group=0 --numeric-owner --mode=go=rX,u+w --mtime="@$SOURCE_DATE_EPOCH" \
        --format=gnu "$name" | gzip --no-name >"$out/$name.tar.gz"
    bill "$name.tar.gz"
}

debian() {
    local name=serverv2_${version}_$machine.deb root=$work/debian page
    local share=$root/usr/share
    install -D "$work/serverv2" "$root/usr/bin/serverv2"
    install -D -m 644 packaging/serverv2.toml "$root/etc/serverv2/serverv2.toml"
    install -D -m 644 packaging/sysusers.conf "$root/usr/lib/sysusers.d/serverv2.conf"
    install -D -m 644 packaging/serverv2.service "$root/lib/systemd/system/serverv2.service"
    sed -i 's,/usr/local/bin,/usr/bin,' "$root/lib/systemd/system/serverv2.service"
    papers "$share/doc/serverv2"
    gzip --no-name -9 "$share/doc/serverv2/THIRD-PARTY"
    if [[ -d $work/manual/completions ]]; then
        install -D -m 644 "$work/manual/completions/serverv2.bash" "$share/bash-completion/completions/serverv2"
        install -D -m 644 "$work/manual/completions/serverv2.zsh" "$share/zsh/vendor-completions/_serverv2"
        install -D -m 644 "$work/manual/completions/serverv2.fish" "$share/fish/vendor_completions.d/serverv2.fish"
    fi
    for page in "$work"/manual/man/*; do
        [[ -e $page ]] || continue
        install -D -m 644 "$page" "$share/man/man1/${page##*/}"
        gzip --no-name -9 "$share/man/man1/${page##*/}"
    done
    copyright >"$share/doc/serverv2/copyright"
    printf 'serverv2 (%s) unstable; urgency=medium\n\n  * Version %s.\n\n -- %s  %s\n' "$version" "$version" "$maintainer" \
        "$(date --rfc-email --date="@$SOURCE_DATE_EPOCH")" | gzip --no-name -9 >"$share/doc/serverv2/changelog.gz"
    local size
    size=$(du -k --apparent-size --summarize "$root" | cut -f1)
    mkdir "$root/DEBIAN"
    install packaging/debian/{postinst,prerm,postrm} "$root/DEBIAN"
    printf '/etc/serverv2/serverv2.toml\n' >"$root/DEBIAN/conffiles"
    (cd "$root" && find etc lib usr -type f -print0 | sort -z | xargs -0 md5sum) >"$root/DEBIAN/md5sums"
    cat >"$root/DEBIAN/control" <<END
Package: serverv2
Version: $version
Architecture: $machine
Maintainer: $maintainer
Installed-Size: $size
Depends: libc6 (>= $(needs GLIBC)), libgcc-s1 (>= $(needs GCC)), systemd | systemd-standalone-sysusers | systemd-sysusers
Recommends: ca-certificates
Section: net
Priority: optional
Description: Raft-replicated battle server
 Players queue, are paired, and fight turn-based battles over REST and
 Socket.IO. Several nodes form one cluster, and any one of them may die in the
 middle of a turn: what a player was told is never lost.
END
    settle "$root"
    # A higher level takes up to half a minute, and saves a megabyte.
    dpkg-deb --root-owner-group -Zxz -z1 --build "$root" "$out/$name" >/dev/null
    bill "$name"
}

copyright() {
    cat <<END
Format: https://www.debian.org/doc/packaging-manuals/copyright-format/1.0/
Upstream-Name: ServerV2
Comment: THIRD-PARTY.gz has the licences of the libraries in the program.

Files: *
Copyright: 2026 The ServerV2 authors
License: Expat or Apache-2.0

License: Apache-2.0
 The full text is in /usr/share/common-licenses/Apache-2.0.

License: Expat
$(sed -n '/^Permission is/,$s/^/ /p' LICENSE | sed 's/^ $/ ./')
END
}

# Debian's packages for the server and for `kubectl cp`, unpacked, with the server beside them. They come through apt, by
# the sources of this machine, and are not installed here.
image() {
    local name=serverv2-$version-$arch-image.tar root=$work/image apt=$work/apt package place
    mkdir -p "$apt/state/lists/partial" "$apt/archives/partial" "$apt/fields" "$root"/{data,etc,tmp} "$root"/usr/{bin,sbin,lib,lib64}
    local -a ask=(apt-get -qq -o APT::Architecture="$machine" -o APT::Architectures="$machine" -o Dir::State="$apt/state"
        -o Dir::State::status=/dev/null -o Dir::Cache="$apt" -o APT::Sandbox::User=root)
    if ! "${ask[@]}" update || ! (cd "$apt/archives" && "${ask[@]}" download \
        libc6 libgcc-s1 tar libacl1 libselinux1 libpcre2-8-0 ca-certificates); then
        printf 'The libraries of the image could not be downloaded through apt\n' >&2
        return 1
    fi
    # Debian's programs are below /usr alone, and packages still say /bin.
    for place in bin sbin lib lib64; do ln -s "usr/$place" "$root/$place"; done
    for package in "$apt"/archives/*.deb; do
        dpkg-deb --fsys-tarfile "$package" | tar -C "$root" -x --keep-directory-symlink \
            --exclude='./usr/share/man' --exclude='./usr/share/locale' --exclude='./usr/lib/*/gconv'
        dpkg-deb --field "$package" >"$apt/fields/$(dpkg-deb --field "$package" Package)"
    done
    # Here scanners for old libraries look, where there is no dpkg.
    mkdir -p "$root/var/lib/dpkg" "$root/etc/ssl/certs"
    cp -r "$apt/fields" "$root/var/lib/dpkg/status.d"
    cat "$root"/usr/share/ca-certificates/mozilla/*.crt >"$root/etc/ssl/certs/ca-certificates.crt"
    printf 'root:x:0:0:root:/:/sbin/nologin\nserverv2:x:10001:10001::/data:/sbin/nologin\n' >"$root/etc/passwd"
    printf 'hosts: files dns\n' >"$root/etc/nsswitch.conf"
    chmod 1777 "$root/tmp"
    install -D "$work/serverv2" "$root/usr/local/bin/serverv2"
    python3 packaging/image.py "$root" "$out/$name" --machine "$machine" --version "$version" --time "$SOURCE_DATE_EPOCH"
    bill "$name" --debian "$apt/fields"
}

bill() {
    local name=$1
    shift
    python3 packaging/parts.py sbom "$out/$name" --binary "$binary" --version "$version" --time "$SOURCE_DATE_EPOCH" \
        --target "$target" "$@" >"$out/$name.cdx.json"
}

strip_to "$work/serverv2"
manual
python3 packaging/parts.py licences --target "$target" >"$work/THIRD-PARTY"
tarball
bash packaging/npm.sh "$out" "$version" "$cpu" "$work/serverv2" "$work/THIRD-PARTY"
bill "serverv2-linux-$cpu-$version.tgz"
debian
image
(cd "$out" && rm -f SHA256SUMS && find . -maxdepth 1 -type f -printf '%P\n' | sort | xargs sha256sum >"$work/sums")
mv "$work/sums" "$out/SHA256SUMS"
printf '%s has\n' "$out"
(cd "$out" && ls -sh1 --block-size=K)
