# Starts Corosync and Pacemaker on a node of the laboratory. $0 is the directory that stands for its disk.
set -e
# Pacemaker may reset its machine this way, and this machine is not its own.
[ ! -e /proc/sysrq-trigger ] || mount --bind /dev/null /proc/sysrq-trigger
for place in /run /dev/shm /var/log; do mount -t tmpfs none $place; done
mkdir -p /run/resource-agents /var/log/pacemaker "$0/ring" "$0/lib/cib" "$0/lib/pengine" "$0/lib/cores" "$0/lib/blackbox"
chown -R hacluster:haclient "$0/lib" /var/log/pacemaker
mount --bind "$0/lib" /var/lib/pacemaker
mount --bind "$0/ring" /var/lib/corosync
exec </dev/null >>"$0/log" 2>&1
corosync -c "$0/corosync.conf"
PCMK_logfacility=none pacemakerd &
