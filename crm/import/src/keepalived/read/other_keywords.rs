//! Keywords of keepalived that have no translation, with what that means for the cluster.

use super::Reader;
use crate::finding::{Finding, Origin};
use crate::keepalived::blocks::Block;

impl Reader<'_> {
    /// Explains the known lines of this block that have not been read.
    pub(super) fn other_keywords(&mut self, block: &Block) {
        for line in block.children.iter().filter(|line| !line.is_read()) {
            let name = line.name.strip_prefix("vrrp_").unwrap_or(&line.name);
            let is_meant = |keyword: &str| match keyword.strip_suffix('*') {
                Some(start) => name.starts_with(start),
                None => name == keyword,
            };
            let Some((_, kind, why)) =
                KEYWORDS.iter().find(|(names, ..)| names.split(' ').any(is_meant))
            else {
                continue;
            };
            let is_off = SWITCHES.contains(&name) && (!line.is_on() || line.value() == "0");
            let at = line.whole();
            self.notes.push(if is_off {
                at.not_needed("it is switched off")
            } else {
                kind(&at, why)
            });
        }
    }
}

type Kind = fn(&Origin, &str) -> Finding;
const LOST: Kind = |at, why| at.left(why);
const CHANGED: Kind = |at, why| at.changed(why);
const NOT_NEEDED: Kind = |at, why| at.not_needed(why);

/// The keywords that their value can switch off.
const SWITCHES: [&str; 3] = ["garp_master_refresh", "strict_mode", "notify_priority_changes"];

/// Keywords without `vrrp_`; a `*` stands for any ending. The first match counts.
const KEYWORDS: &[(&str, Kind, &str)] = &[
    ("authentication", NOT_NEEDED, "packets are encrypted with a key that `crm init` creates"),
    (
        "version native_ipv6 mcast_group4 mcast_group6 mcast_dst_ip unicast_ttl check_unicast_src skip_check_adv_addr old_unicast_checksum \
         lower_prio_no_advert higher_prio_send_advert kernel_rx_buf_size rx_bufs_* log_unknown_vrids disable_local_igmp",
        NOT_NEEDED,
        "it tunes the VRRP packets, and crm has its own heartbeats",
    ),
    (
        "garp_master_refresh",
        CHANGED,
        "an address is announced when it arrives, when a link or a node returns, and once a minute",
    ),
    (
        "garp_* gna_interval min_garp",
        NOT_NEEDED,
        "an address is announced at once, and again after 1 and 5 seconds",
    ),
    (
        "priority no_swap rt_priority cpu_affinity rlimit_rt* max_auto_priority min_auto_priority_delay process_name* netlink_* \
         process_monitor_rcv_bufs* debug use_pid_dir child_wait_time reload_check_config reload_file include_check config_save_dir \
         tmp_config_directory data_use_instance random_seed dynamic_interfaces default_interface linkbeat_* instance",
        NOT_NEEDED,
        "it concerns only keepalived's own process",
    ),
    (
        "lvs_sync_daemon*",
        LOST,
        "connections are not copied to the standby: start `ipvsadm --start-daemon` at boot",
    ),
    (
        "lvs_* checker_* rs_init_notifies no_checker_emails smtp_alert_checker nftables_ipvs* SSL virtual_server_group",
        NOT_NEEDED,
        "it concerns `virtual_server` blocks, and there are none",
    ),
    (
        "smtp_connect_timeout smtp_helo_name no_email_faults",
        NOT_NEEDED,
        "it tunes keepalived's own mail",
    ),
    (
        "accept iptables ipsets nftables*",
        NOT_NEEDED,
        "crm accepts packets for its addresses, and adds no firewall rules",
    ),
    (
        "no_accept strict strict_mode",
        LOST,
        "keepalived's firewall rules dropped packets for the addresses themselves; crm accepts them, so add rules if you rely on that",
    ),
    (
        "use_vmac use_vmac_addr use_ipvlan",
        LOST,
        "a `vip` has no interface or MAC address of its own: it uses those of the machine, and announces them to the neighbours",
    ),
    ("vmac_*", NOT_NEEDED, "a `vip` has no interface of its own"),
    ("promote_secondaries", NOT_NEEDED, "the addresses of a group are removed together"),
    (
        "static_ipaddress static_routes static_rules track_group",
        LOST,
        "static network settings belong in the machine's configuration, not in the cluster's",
    ),
    (
        "enable_snmp* enable_traps snmp_socket enable_dbus dbus_*",
        LOST,
        "crm has no SNMP or D-Bus: see docs/how-to/monitor.md",
    ),
    (
        "notify_fifo* notify_priority_changes fifo_write_vrrp_states_on_reload notify_master_rx_lower_pri notify_deleted",
        LOST,
        "there is no hook for this: `crm events --follow` prints every change",
    ),
    (
        "startup_script* shutdown_script*",
        LOST,
        "run it from a systemd unit that is ordered before `crmd.service`",
    ),
    ("bfd_* track_bfd", LOST, "crm has no BFD: write a `ping` check, and name it in `needs`"),
];
