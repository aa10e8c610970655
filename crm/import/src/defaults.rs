//! Reports the other tool's defaults where crm behaves differently.

use crate::draft::{Device, Draft, Group};
use crate::finding::Origin;
use crate::yaml::Value;

/// Whether it concerns this import, its subject, and the difference.
type Difference = (bool, &'static str, &'static str);

const STAYS_OFF: &str = "a fenced node was restarted; now it stays off until you switch it on";

fn report(draft: &mut Draft, at: &Origin, differences: &[Difference]) {
    let relevant = differences.iter().filter(|(applies, ..)| *applies);
    draft.notes.extend(relevant.map(|(_, subject, why)| at.other_default(subject, why)));
}

fn a_group_lacks(draft: &Draft, key: &str) -> bool {
    let lacks = |group: &Group| group.settings.iter().all(|setting| setting.key != key);
    draft.groups.iter().any(lacks)
}

/// The default behaviour in which `vip` differs from the agents that it replaces.
fn of_addresses(draft: &Draft) -> [Difference; 2] {
    let has_vip =
        draft.groups.iter().flat_map(|group| &group.resources).any(|it| it.agent == "vip");
    [
        (
            has_vip,
            "an address in use",
            "it was added anyway; a `vip` does not start while another machine answers for it (`dad`)",
        ),
        (
            has_vip,
            "a lost carrier",
            "the address stayed on its node; now its group moves if another node has a carrier",
        ),
    ]
}

/// `is_set` says whether the CIB has a property.
pub(crate) fn of_pacemaker(draft: &mut Draft, at: &Origin, is_set: impl Fn(&str) -> bool) {
    let resources = draft.groups.iter().flat_map(|group| &group.resources).map(|it| &it.params);
    let has_timeouts = resources.chain(draft.services.iter().map(|it| &it.params)).all(|params| {
        params
            .iter()
            .any(|it| matches!(it, (key, Value::Map(all)) if key == "timeouts" && all.len() == 3))
    });
    if draft.groups.iter().any(|group| group.resources.len() > 1) {
        draft.notes.push(Origin::new(&at.file, 1, "groups").changed(
            "if a member could start on no node, Pacemaker kept the earlier members running; now \
             the whole group stops, unless that member has `on_fail: ignore`",
        ));
    }

    let fences = !draft.devices.is_empty();
    let lacks_timeout = |device: &Device| device.params.iter().all(|(key, _)| key != "timeout");
    let differences = [
        (
            draft.heartbeat.is_empty(),
            "no corosync.conf",
            "a silent node was lost after Corosync's `token` and `consensus`, by default 6.6 s; now after 1 s (`deadtime`)",
        ),
        (
            fences && !is_set("stonith-action") && !is_set("fencing-action"),
            "no `stonith-action`",
            STAYS_OFF,
        ),
        (
            draft.devices.iter().any(lacks_timeout),
            "no `stonith-timeout`",
            "a fencing device had 60 s; now it has as long as its agent's own waits take, and at least 20 s (`timeout`)",
        ),
        (
            fences && draft.nodes.len() > 2 && !is_set("no-quorum-policy"),
            "no `no-quorum-policy`",
            "a node without a quorum stopped its resources; now it keeps them until it is fenced",
        ),
        (
            a_group_lacks(draft, "restarts"),
            "no `migration-threshold`",
            "a failing resource was restarted on its node forever; now its group moves after 3 restarts in 10 minutes (`restarts`)",
        ),
        (
            a_group_lacks(draft, "failure_expiry"),
            "no `failure-timeout`",
            "a failure counted until a cleanup; now the group may return to that node after an hour (`failure_expiry`), and sooner if it has failed on all nodes",
        ),
        (
            !has_timeouts,
            "no `timeout`",
            "an action failed after 20 s; now the agent's default applies, usually 60 s for a start or stop (`timeouts`)",
        ),
    ];
    report(draft, at, &[&differences[..], &of_addresses(draft)].concat());
}

pub(crate) fn of_heartbeat(draft: &mut Draft, at: &Origin) {
    let has_groups = !draft.groups.is_empty();
    let differences = [
        (
            has_groups,
            "failed resources",
            "Heartbeat did not monitor them; now they are restarted, and then their group moves (`on_fail`)",
        ),
        (
            has_groups,
            "slow resources",
            "a start or stop had no time limit; now it usually fails after 60 s (`timeouts`)",
        ),
        (
            has_groups,
            "a failed stop",
            "Heartbeat repeated it 10 times, and then rebooted its node; now the node is fenced, or the group waits for `crm clear`",
        ),
        (!draft.devices.is_empty(), "fencing", STAYS_OFF),
        (
            draft.nodes.iter().any(|node| node.watchdog.is_some()),
            "the watchdog",
            "its timeout was `deadtime`; now it is 10 s (`watchdog` under `heartbeat`)",
        ),
    ];
    report(draft, at, &[&differences[..], &of_addresses(draft)].concat());
}

pub(crate) fn of_keepalived(draft: &mut Draft, at: &Origin) {
    let has_command_without_user = draft.checks.iter().any(|check| {
        let has = |key: &str| check.params.iter().any(|(known, _)| known == key);
        has("command") && !has("user")
    });
    let differences = [
        (
            true,
            "an address in use",
            "keepalived took it anyway; a `vip` does not start while another machine answers for it",
        ),
        (
            true,
            "a silent master",
            "a backup waited up to a second longer than `deadtime`, depending on its priority; now all wait for `deadtime`",
        ),
        (
            has_command_without_user,
            "no `script_user`",
            "scripts ran as `keepalived_script` if that user exists; now they run as root (`user`)",
        ),
    ];
    report(draft, at, &differences);
}
