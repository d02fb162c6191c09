#!/bin/sh
# Installs the missing external programs of one group. Each group includes the ones before it.
#
#     tools/binaries.sh demo    the programs that `make demo` and `make test` run
#     tools/binaries.sh cell    all programs that diegod runs
#     tools/binaries.sh tests   also the servers and tools that only tests run
#
# It checks for programs, not packages: Docker's runc is as good as Debian's, and installing Debian's
# would remove Docker. A program that is still missing afterwards is reported, but is not an error:
# tests that need it are skipped with that reason, and a cell reports it at startup.
set -eu
cd "$(dirname "$0")/.."

PRIVATE=.cache/bin # the Makefile puts it first in PATH

case "${1:-}" in
demo) groups="demo" ;;
cell) groups="demo cell" ;;
tests) groups="demo cell tests" ;;
*)
    echo "usage: tools/binaries.sh demo|cell|tests" >&2
    exit 2
    ;;
esac

# Program, Debian package, group. None of these packages starts a service.
wanted() {
    cat <<'END'
runc          runc             demo
conmon        conmon           demo
tini-static   tini             demo
busybox       busybox-static   demo
nft           nftables         demo
ip            iproute2         demo
bash-static   bash-static      cell
skopeo        skopeo           cell
umoci         umoci            cell
buildah       buildah          cell
restic        restic           cell
btrfs         btrfs-progs      cell
dnsmasq       dnsmasq-base     cell
conntrack     conntrack        cell
wg            wireguard-tools  cell
wireguard-go  wireguard-go     cell
crun          crun             tests
bwrap         bubblewrap       tests
tmux          tmux             tests
END
}

includes() { # GROUP
    case " $groups " in *" $1 "*) ;; *) return 1 ;; esac
}

is_missing() { # PROGRAM
    ! command -v "$1" >/dev/null 2>&1 && [ ! -x "$PRIVATE/$1" ]
}

missing_packages() {
    wanted | while read -r program package group; do
        if includes "$group" && is_missing "$program"; then echo "$package"; fi
    done
}

# Debian's busybox and busybox-static conflict, and a single-file root file system needs the static
# one. If the other is installed, it stays, and the static one is unpacked instead.
busybox_is_dynamic() {
    command -v busybox >/dev/null 2>&1 && ldd "$(command -v busybox)" 2>/dev/null | grep -q '=>'
}

unpack() ( # PACKAGE FILE…: copy programs out of a package without installing it
    [ "${DIEGOD_NO_APT:-}" != 1 ] || return 1
    echo "set-up: unpacking $1 into $PRIVATE (DIEGOD_NO_APT=1 skips this)"
    folder=$(mktemp -d)
    trap 'rm -rf "$folder"' EXIT
    (
        cd "$folder"
        download() { apt-get download -qq -o APT::Sandbox::User=root "$1"; } # root owns the directory
        download "$1" || { apt-get update -qq && download "$1"; }
        dpkg -x "$1"_*.deb .
    ) || return 1
    mkdir -p "$PRIVATE"
    shift
    for file; do
        # shellcheck disable=SC2086 # FILE may be a pattern
        cp -R "$folder"/$file "$PRIVATE/"
    done
)

# HAProxy's package starts a service. Its libraries are in separate packages.
unpack_haproxy() {
    sh tools/apt.sh liblua5.3-0 libopentracing-c-wrapper0 && unpack haproxy usr/sbin/haproxy
}

# Tests run this Docker Engine in its own namespaces. Its packages start services.
unpack_docker() {
    unpack docker.io usr/sbin/dockerd usr/sbin/docker-proxy &&
        unpack containerd usr/bin/containerd usr/bin/containerd-shim-runc-v2 &&
        ln -sf "$(command -v tini-static)" "$PRIVATE/docker-init"
}

# iptables needs XTABLES_LIBDIR to find its unpacked extensions.
unpack_iptables() {
    unpack iptables usr/sbin/xtables-nft-multi 'usr/lib/*/xtables' &&
        cat >"$PRIVATE/iptables" <<'END' && chmod +x "$PRIVATE/iptables"
#!/bin/sh
here=$(dirname "$0")
XTABLES_LIBDIR=$here/xtables exec "$here/xtables-nft-multi" iptables "$@"
END
}

# The test of `diegod machine add` needs an SSH server. Its package starts a service.
unpack_sshd() {
    sh tools/apt.sh libwrap0 && unpack openssh-server usr/sbin/sshd
}

# Debian 12's runsc is too old. Debian 13's is a static program, so it runs on any release.
unpack_runsc() (
    state=$(mktemp -d)
    trap 'rm -rf "$state"' EXIT
    # shellcheck disable=SC2016 # apt expands it
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -n 1)
    keys=/usr/share/keyrings/debian-archive-keyring.gpg
    mkdir -p "$state/lists/partial"
    echo "deb [signed-by=$keys] $mirror trixie main" >"$state/sources.list"
    cat >"$state/apt.conf" <<END
Dir::Etc::sourcelist "$state/sources.list"; Dir::Etc::sourceparts "-";
Dir::State::lists "$state/lists"; Dir::Cache "$state"; APT::Sandbox::User "root";
END
    export APT_CONFIG="$state/apt.conf"
    [ "${DIEGOD_NO_APT:-}" != 1 ] && apt-get update -qq && unpack runsc usr/bin/runsc
)

provide() { # PROGRAM CONSEQUENCE COMMAND…: run the command if the program is missing
    program=$1 consequence=$2
    shift 2
    if is_missing "$program"; then
        "$@" || echo "set-up: $program is missing, so $consequence" >&2
    fi
}

packages=$(missing_packages)
if [ -n "$packages" ]; then
    # shellcheck disable=SC2086 # one word per package
    sh tools/apt.sh $packages || true
fi
if busybox_is_dynamic; then
    unpack busybox-static bin/busybox ||
        echo "set-up: the installed busybox is not static; containers need busybox-static" >&2
fi
if includes cell; then
    provide haproxy "services and routes are unavailable" unpack_haproxy
    provide lego "automatic HTTPS is unavailable" unpack lego 'usr/bin/lego*'
    # diegod must also find the unpacked programs in a shell that has only activated .venv.
    for program in busybox haproxy lego; do
        if [ -x "$PRIVATE/$program" ] && [ -d .venv/bin ]; then
            ln -sf "../../$PRIVATE/$program" .venv/bin/
        fi
    done
fi
if includes tests; then
    provide docker-registry "image tests are skipped" unpack docker-registry usr/bin/docker-registry
    provide dockerd "tests of the docker backend are skipped" unpack_docker
    provide iptables "tests of the docker backend are skipped" unpack_iptables
    provide runsc "tests of the gvisor backend are skipped" unpack_runsc
    provide pebble "ACME tests are skipped" unpack pebble 'usr/bin/pebble*'
    provide promtool "alert tests are skipped" unpack prometheus usr/bin/promtool
    provide sshd "the test of diegod machine add is skipped" unpack_sshd
fi
