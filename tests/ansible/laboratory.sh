# shellcheck shell=bash
# Machines with real systemd on one switch, and the calls of Ansible.

source_tree=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
declare -A numbers=([alpha]=1 [beta]=2 [gamma]=3) launchers=()

die() { printf 'tests/ansible/run: %s\n' "$*" >&2; exit 1; }

# soon COMMAND...
soon() {
    local end=$((SECONDS + 120))
    until "$@" >/dev/null 2>&1; do
        [ $SECONDS -lt $end ] || die "this never became true: $*"
        sleep 0.5
    done
}

close_laboratory() {
    local code=$? name
    set +e
    if [ $code != 0 ]; then
        { grep -A 40 '^fatal:\|^failed:' said || tail -n 30 said; } | cut -c 1-3000
        for name in "${!launchers[@]}"; do on "$name" 'uname -n; crm status; journalctl -u crmd -u crm-witness -n 25 -o cat'; done
    fi
    for name in "${!launchers[@]}"; do power_off "$name"; done
    soon find "$cgroup" -depth -type d -delete
    cd / && rm -rf -- "$work"
}

# The working directory and the switch. Whatever has written to the file `said` is shown after a failure.
open_network() {
    work=$(mktemp -d)
    cgroup=$(mktemp -d "$(findmnt -nt cgroup2 -o TARGET | head -n 1)/crm-ansible-XXXXXX")
    trap close_laboratory EXIT
    cd "$work" || exit
    mkdir memory
    : >said

    ip link set lo up
    ip link add switch up address 02:00:00:00:00:fe type bridge
    ip address add 192.0.2.1/24 dev switch

    # Like ssh, it exits with 255 for a machine that is off.
    cat >enter <<END
#!/bin/bash
pid=\$(cat "$work/\${@: -2:1}.pid") || exit 255
exec nsenter -t "\$pid" -m -u -i -n -p -C env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin sh -c "\${@: -1}"
END
    chmod +x enter
}

# open_laboratory PACKAGE
open_laboratory() {
    open_network
    "$source_tree/tests/ansible/publish" "$1" . >said 2>&1
    busybox httpd -p 192.0.2.1:80 -h repository
    echo "ssh_executable = $work/enter" >>ansible.cfg
}

# ---------------------------------------------------------------- machines
# boot NAME   runs in the machine's new namespaces
boot() {
    local folder
    mount -t tmpfs tmpfs memory
    cd memory || exit
    mkdir upper scratch root
    mount -t overlay -o lowerdir=/,upperdir=upper,workdir=scratch overlay root
    cd root || exit
    for folder in dev run tmp etc/systemd/system etc/apt/sources.list.d etc/apt/apt.conf.d var/lib/apt/lists var/log; do
        mount -t tmpfs -o mode=755 tmpfs $folder
    done
    mkdir -m 1777 dev/shm run/lock
    chmod 1777 tmp
    cp -a /dev/{null,zero,random,urandom,fd,stdin,stdout,stderr} dev
    mkdir dev/pts
    mount -t devpts -o newinstance devpts dev/pts
    ln -s pts/ptmx dev/ptmx
    rm -f etc/apt/sources.list usr/sbin/policy-rc.d var/lib/man-db/auto-update
    echo "$1" >etc/hostname
    echo "127.0.0.1 localhost $1" >etc/hosts

    # Nothing of this machine is started, except the journal and the bus.
    rm -rf lib/systemd/system/*.target.wants
    mkdir etc/systemd/system/sysinit.target.wants old
    ln -s /lib/systemd/system/{systemd-journald.service,dbus.socket} etc/systemd/system/sysinit.target.wants/

    mount -t proc proc proc
    mount --bind -o ro proc/sys proc/sys
    cat /proc/sys/kernel/random/uuid >run/boot-id
    mount --bind run/boot-id proc/sys/kernel/random/boot_id
    mount -t sysfs -o ro sysfs sys
    mount -t cgroup2 cgroup2 sys/fs/cgroup
    pivot_root . old
    umount --lazy /old
    exec setpriv --bounding-set -sys_boot,-sys_module,-sys_time,-sys_rawio env -i container=laboratory \
        SYSTEMD_GENERATOR_PATH=/none /lib/systemd/systemd --system --unit=multi-user.target --show-status=0
}

has_booted() {
    pgrep --parent "${launchers[$1]}" --exact systemd >"$1.pid" && on "$1" 'systemctl -q is-active multi-user.target'
}

# install NAME...   a machine of that name is replaced
install() {
    local name own
    for name; do
        [ -z "${launchers[$name]:-}" ] || power_off "$name"
        own=$(mktemp -d "$cgroup/XXXXXX")
        (echo 0 >"$own/cgroup.procs" &&
            exec unshare -m -u -i -n -p -C --fork --kill-child bash -euc "$(declare -f boot); boot $name") \
            </dev/null >"$name.console" 2>&1 &
        launchers[$name]=$!
        soon has_booted "$name"
        ip link add "$name" up master switch type veth peer name eth0 \
            address "02:00:00:00:00:0${numbers[$name]}" netns "$(<"$name.pid")"
        on "$name" "ip address add 192.0.2.1${numbers[$name]}/24 dev eth0 && ip link set eth0 up"
    done
}

power_off() {
    ip link delete "$1"
    kill -KILL "${launchers[$1]}"
    wait "${launchers[$1]}" 2>/dev/null || true
    unset "launchers[$1]"
    rm "$1.pid"
}

on() { ./enter "$@" </dev/null; }

# status_is NODE JQ_CONDITION
status_is() { on "$1" 'crm status --json || test $? = 5' | jq -e -n "input | $2" >/dev/null; }

# ---------------------------------------------------------------- Ansible
# inventory LINE...
inventory() { printf '%s\n' '[shop]' "$@" '[shop:vars]' crm_repository=http://192.0.2.1 >hosts; }

# play EXIT_CODE ARGUMENT...   runs as verbosely as an administrator might, and looks for the secrets in the output
play() {
    local code=0 began=$SECONDS
    LC_ALL=C.UTF-8 ANSIBLE_HOME=$work/home ansible-playbook -vvv --diff "${@:2}" </dev/null >said 2>&1 || code=$?
    echo "ansible-playbook ${*:2}: exit code $code after $((SECONDS - began)) s"
    [ $code = "$1" ] || die "expected the exit code $1"
    ! grep -Ff secrets said || die "the output has a secret"
}

says() { grep -qF -- "$1" said || die "the output lacks: $1"; }
changes_nothing() { ! grep -B 20 '^changed:\|changed=[1-9]' said || die "the run has changed something"; }
