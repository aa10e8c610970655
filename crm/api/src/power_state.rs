//! A fencing device is read every few minutes, so its last "on" may be older than its node's end.

use crate::{Annotations, DeviceCheck};
use crm_core::data::status::{NodeState, Status};
use std::time::Duration;

/// Replaces each outdated "on": by "off" if that device has confirmed a fencing since, and else by
/// unknown.
pub(crate) fn correct(
    devices: &mut [DeviceCheck],
    status: &Status,
    background: &Annotations,
    now: Duration,
) {
    let is_away = |state| !matches!(state, NodeState::Online | NodeState::Joining);
    for node in status.nodes.iter().filter(|node| is_away(node.state)) {
        let fenced = background.nodes.get(&node.id).and_then(|it| it.fenced);
        let secs = match fenced {
            Some(fenced) => Some(now.saturating_sub(fenced.at).as_secs()),
            None => node.silent_for.map(|span| span.as_micros() / 1_000_000),
        };
        // Without the time of its fencing, any reading may be from before that.
        let is_undated = fenced.is_none() && node.state == NodeState::Dead;
        let own = || devices.iter().filter(|device| device.node == node.id);
        // With several fencing levels, it is unknown which level has acted.
        let is_one_level = own().map(|it| it.level).min() == own().map(|it| it.level).max();
        for device in devices.iter_mut().filter(|it| it.node == node.id && it.on == Some(true)) {
            if is_undated || secs.is_some_and(|secs| device.proved_secs >= Some(secs)) {
                device.on = (fenced.is_some() && is_one_level).then_some(false);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node_history::{Fenced, NodeHistory};
    use crm_core::data::status::NodeStatus;
    use crm_core::types::time::Span;

    /// Beta has been silent for 20 s, and its device said "on" `age` seconds ago.
    fn power(state: NodeState, was_fenced: bool, age: u64) -> Option<bool> {
        let device = serde_json::json!({"node": "beta", "level": 1, "agent": "fence_ipmilan",
            "checkable": true, "proved_secs": age, "on": true});
        let mut devices = [serde_json::from_value::<DeviceCheck>(device).unwrap()];
        let silent_for = Some(Span::secs(20));
        let nodes = vec![NodeStatus { silent_for, ..NodeStatus::new("beta".into(), state) }];
        let fenced = was_fenced.then_some(Fenced { at: Duration::from_secs(90), was_off: false });
        let mut background = Annotations::default();
        background.nodes.insert("beta".into(), NodeHistory { fenced, ..NodeHistory::default() });
        let status = Status { nodes, ..Status::default() };
        correct(&mut devices, &status, &background, Duration::from_secs(100));
        devices[0].on
    }

    #[test]
    fn a_reading_counts_only_if_it_is_newer_than_the_silence_and_the_fencing() {
        assert_eq!(power(NodeState::Online, false, 200), Some(true));
        assert_eq!(power(NodeState::Lost, false, 200), None);
        assert_eq!(power(NodeState::Lost, false, 15), Some(true));
        assert_eq!(power(NodeState::Dead, false, 15), None);
        assert_eq!(power(NodeState::Dead, true, 15), Some(false));
        assert_eq!(power(NodeState::Dead, true, 3), Some(true));
    }
}
