# shellcheck shell=bash
# Installs the programs that the tests need.

# need PACKAGE PROGRAM-OR-FILE ...   in pairs: the package is wanted when the program or file is missing
need() {
    local packages=()
    while [ $# -gt 0 ]; do
        [ -e "$2" ] || command -v "$2" >/dev/null || packages+=("$1")
        shift 2
    done
    [ ${#packages[@]} -gt 0 ] || return 0
    [ "$(id -u)" = 0 ] || die "expected these packages, and root to install them: ${packages[*]}"
    say "installing ${packages[*]}"
    install_unstarted "${packages[@]}" >&2 || die "apt-get could not install: ${packages[*]}"
}

# Starts no service, because the tests run their own servers. The subshell removes its policy also after an interruption.
install_unstarted() (
    policy=/usr/sbin/policy-rc.d
    if [ ! -e "$policy" ]; then
        trap 'rm -f "$policy"' EXIT
        printf '#!/bin/sh\nexit 101\n' >"$policy"
        chmod 755 "$policy"
    fi
    export DEBIAN_FRONTEND=noninteractive
    apt-get -qq update && apt-get -qq -y -o DPkg::Lock::Timeout=300 --no-install-recommends install "$@"
)

unit_packages() {
    # For the demo, which is run to its end, for processes that nothing ends, and for real filesystems.
    need iproute2 ip util-linux unshare hostname hostname python3 python3 iputils-ping ping \
        procps sysctl e2fsprogs mke2fs btrfs-progs mkfs.btrfs openssl openssl curl curl tmux tmux nfs-kernel-server exportfs
}

node_packages() { need iproute2 ip nftables nft util-linux unshare procps ps python3 python3 curl curl iputils-ping ping; }

quick_packages() {
    unit_packages
    node_packages
    need mariadb-server mariadbd postgresql /usr/lib/postgresql nginx-light nginx bird2 bird etcd-server etcd etcd-client etcdctl \
        resource-agents /usr/lib/ocf/resource.d/heartbeat kmod modprobe mariadb-backup mbstream
}

namespaces_packages() {
    quick_packages
    need apache2 apache2 systemd /lib/systemd/systemd fence-agents fence_redfish sbd sbd openipmi ipmi_sim ipmitool ipmitool \
        samba smbd smbclient smbclient redis-server redis-server haproxy haproxy prometheus-alertmanager prometheus-alertmanager \
        tini tini
    compgen -G '/usr/lib/*/samba/vfs/syncops.so' >/dev/null || need samba-vfs-modules syncops.so
}

lint_packages() { need shellcheck shellcheck ansible-lint ansible-lint; }

ansible_packages() {
    need ansible-core ansible-playbook python3-apt /usr/lib/python3/dist-packages/apt apt-utils apt-ftparchive \
        gnupg gpg-agent openssh-client ssh busybox-static busybox jq jq openssl openssl
}

machine_packages() { need util-linux setpriv lowdown lowdown; }

# Before any step starts in the background, so that no two steps call apt-get at once.
landing_packages() {
    namespaces_packages
    lint_packages
    machine_packages
}

# conda_program PACKAGE VERSION PROGRAM   prints its path
conda_program() {
    local prefix
    prefix=$(realpath -m "$target/tools/$1-$2")
    if [ ! -x "$prefix/bin/$3" ]; then
        command -v micromamba >/dev/null || die "install micromamba, or put $3 $2 into $prefix/bin"
        micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge "$1=$2" >&2 || exit
    fi
    echo "$prefix/bin/$3"
}
