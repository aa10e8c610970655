//! Refuses a reload that would put this release beside one before 0.6.0. The nodes would refuse
//! each other, and the cluster could lose its quorum. An ordinary start is never refused, so that a
//! cluster of any release can be upgraded while all its daemons are stopped.

use crm_api::Hinted;
use crm_collections::SortedMap;
use crm_core::data::encoding::{MINOR_LOWEST, TOO_OLD_ADVICE};
use crm_core::model::{Cluster, WITNESS};
use crm_core::types::id::NodeId;

/// The major and minor number of the release that speaks [`MINOR_LOWEST`].
const OLDEST_RELEASE: [u32; 2] = [0, 6];

/// The numbers of a version such as `0.6.0-1`, which compare as releases do.
fn numbers(version: &str) -> Option<[u32; 2]> {
    let mut numbers = version.split('.').map(str::parse);
    Some([numbers.next()?.ok()?, numbers.next()?.ok()?])
}

/// # Errors
/// The running daemon, which has this `version`, is too old to be replaced by a reload.
pub fn refuse_old_daemon(version: &str) -> Result<(), Hinted> {
    if numbers(version).is_some_and(|it| it < OLDEST_RELEASE) {
        let why = format!("crmd {version} keeps running: it is too old for a rolling upgrade");
        return Err(Hinted::new(why, TOO_OLD_ADVICE));
    }
    Ok(())
}

/// Judges the `result` of a check by the installed program, which has this `version`. An older
/// one calls a state that it cannot read lost, and advises discarding it.
pub(crate) fn judge_downgrade<T>(version: &str, result: Result<T, String>) -> Result<T, String> {
    let reason = match (numbers(version), result) {
        (Some(installed), _) if installed < OLDEST_RELEASE => {
            format!("crmd {version} is too old to run beside this release")
        }
        (Some(installed), Err(problem)) if Some(installed) < numbers(env!("CARGO_PKG_VERSION")) => {
            Hinted::from(problem).reason
        }
        (_, result) => return result,
    };
    Err(format!("{reason}\nhint: keep the state directory, and install the newer package again"))
}

/// `shown` has the last protocol version of each other node, including removed ones.
pub(crate) fn refuse_old_members(
    cluster: &Cluster,
    shown: &SortedMap<NodeId, u8>,
) -> Result<(), String> {
    let is_member = |node: &NodeId| {
        cluster.node(node).is_some() || (node.as_str() == WITNESS && cluster.witness.is_some())
    };
    match shown.iter().find(|(node, minor)| **minor < MINOR_LOWEST && is_member(node)) {
        Some((node, _)) => Err(format!(
            "node {node} last ran a release that is too old for a rolling upgrade\nhint: \
             {TOO_OLD_ADVICE}. If it is gone for good, remove it from cluster.yaml"
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_daemon_before_the_oldest_release_is_refused() {
        let versions = ["0.1.0", "0.5.0-r3876c7fa", "0.6.0", "0.6.0-1", "0.10.0", "1.0.0"];
        let refused = versions.map(|version| refuse_old_daemon(version).is_err());
        assert_eq!(refused, [true, true, false, false, false, false]);
    }

    #[test]
    fn a_refused_downgrade_never_advises_discarding_the_state() {
        let lost = || Err::<(), _>("it cannot be read\nhint: move it away".to_owned());
        for (version, result) in [("0.5.0", Ok(())), ("0.5.0", lost()), ("0.6.0", lost())] {
            let error = judge_downgrade(version, result).expect_err(version);
            assert!(error.contains("newer package again") && !error.contains("move"), "{error}");
        }
        assert_eq!(judge_downgrade("0.6.0", Ok(())), Ok(()));
        for version in [env!("CARGO_PKG_VERSION"), "nonsense"] {
            assert_eq!(judge_downgrade(version, lost()), lost());
        }
    }

    #[test]
    fn an_old_member_is_refused_and_a_removed_node_is_not() {
        let text = "cluster: x\nfencing: none\nwitness: 10.0.0.9\n\
            nodes: {a: {links: [10.0.0.1]}, b: {links: [10.0.0.2]}}\n";
        let cluster = crm_config::parse(text).expect("valid");
        let check =
            |node: &str, minor| refuse_old_members(&cluster, &[(node.into(), minor)].into());

        assert_eq!((check("b", 8), check("removed", 7)), (Ok(()), Ok(())));
        for node in ["b", WITNESS] {
            let error = check(node, 7).expect_err("too old");
            assert!(error.contains(node) && error.contains("0.6.0 first"), "{error}");
        }
    }
}
