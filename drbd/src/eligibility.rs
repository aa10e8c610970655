//! Decides whether this node may become Primary (I8).
//!
//! It may only if its copy is known to be the newest: every volume is `UpToDate`. Otherwise the answer is no, with a reason for the operator, or
//! unknown, which also counts as no.

use std::fmt;

use crate::state::{Disk, Resource, Role, Volume};

/// The state of this node's copy according to the cluster's committed record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RecordWord {
    /// No information, so only DRBD's own state counts.
    #[default]
    Silent,
    /// No other node can have newer data: `Consistent` is enough, and so is standing alone.
    Freshest,
}

/// The answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Eligibility {
    /// It may.
    Yes,
    /// The node may not become Primary. Holds the reason.
    No(String),
    /// It is unknown whether the node may become Primary, which counts as no. Holds the reason.
    Unknown(String),
}

impl Eligibility {
    /// May it?
    #[must_use]
    pub fn is_yes(&self) -> bool {
        *self == Eligibility::Yes
    }

    /// `yes`, `no`, `unknown`.
    #[must_use]
    pub fn word(&self) -> &'static str {
        match self {
            Eligibility::Yes => "yes",
            Eligibility::No(_) => "no",
            Eligibility::Unknown(_) => "unknown",
        }
    }

    /// Why not; empty for yes.
    #[must_use]
    pub fn reason(&self) -> &str {
        match self {
            Eligibility::Yes => "",
            Eligibility::No(reason) | Eligibility::Unknown(reason) => reason,
        }
    }
}

/// The value of the attribute `eligible`, such as `no volume 0 is Inconsistent: ...`.
impl fmt::Display for Eligibility {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} {}", self.word(), self.reason())
    }
}

/// Says whether this node may become, or stay, Primary of a resource.
#[must_use]
pub fn eligibility(resource: &Resource, record: RecordWord) -> Eligibility {
    if resource.volumes.is_empty() {
        return Eligibility::Unknown("no volume is known on this node".to_owned());
    }
    if let Role::Unknown(_) | Role::Unseen = resource.role {
        return Eligibility::Unknown(format!("its role here is {}", resource.role));
    }
    let mut answer = Eligibility::Yes;
    for (number, volume) in &resource.volumes {
        let next = copy(resource, *number, volume, record);
        // "No" outweighs "unknown". Among equals, the first volume's reason is reported.
        let weight = |word: &Eligibility| match word {
            Eligibility::Yes => 0,
            Eligibility::Unknown(_) => 1,
            Eligibility::No(_) => 2,
        };
        if weight(&next) > weight(&answer) {
            answer = next;
        }
    }
    if answer.is_yes()
        && resource.role == Role::Secondary
        && resource.stands_alone()
        && record == RecordWord::Silent
    {
        return Eligibility::No(
            "it stands alone: it lacks what the peer has written since; `drbdadm connect` reconnects it, and `crm drbd status` shows whether that is safe"
                .to_owned(),
        );
    }
    answer
}

fn copy(resource: &Resource, number: u32, volume: &Volume, record: RecordWord) -> Eligibility {
    let which = match resource.volumes.len() {
        1 => "its disk".to_owned(),
        _ => format!("the disk of volume {number}"),
    };
    let no = |why: &str| Eligibility::No(format!("{which} is {}: {why}", volume.disk));
    let unknown = |why: &str| Eligibility::Unknown(format!("{which} is {}: {why}", volume.disk));
    let verdict = match &volume.disk {
        Disk::UpToDate => Eligibility::Yes,
        Disk::Consistent if record == RecordWord::Freshest => Eligibility::Yes,
        Disk::Consistent => no("the peer may have newer data, and is not connected yet"),
        Disk::Inconsistent => match resource.incoming(number) {
            Some((peer, seen)) => match seen.resync {
                Some(resync) => no(&format!("resync from {peer} is {resync}")),
                None => no(&format!("a resync from {peer} is under way")),
            },
            None => no("it needs a resync from a peer with good data"),
        },
        Disk::Outdated => no("the peer has newer data; connect the peer"),
        Disk::Diskless if volume.client == Some(true) => no("this node has no copy on purpose"),
        Disk::Diskless => no("no copy is attached; check the disk, then `drbdadm attach`"),
        Disk::Failed | Disk::Detaching => no("the disk failed or is being detached"),
        Disk::Attaching | Disk::Negotiating => unknown("its state is still being determined"),
        Disk::DUnknown => unknown("DRBD does not know"),
        Disk::Unknown(word) if word.is_empty() => {
            Eligibility::Unknown(format!("{which}: DRBD did not report its state"))
        }
        Disk::Unknown(_) => unknown("crm does not know this disk state"),
    };
    if verdict.is_yes() && volume.quorum == Some(false) {
        return Eligibility::No(format!("{which} has lost DRBD's quorum"));
    }
    verdict
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::{Connection, Peer};

    fn resource(disk: &str, role: &str, connection: &str) -> Resource {
        let mut resource = Resource { role: Role::read(role), ..Resource::default() };
        resource.volumes.insert(0, Volume { disk: Disk::read(disk), ..Volume::default() });
        let peer = Peer { connection: Connection::read(connection), ..Peer::default() };
        resource.peers.insert("b".to_owned(), peer);
        resource
    }

    #[test]
    fn i8_only_the_newest_copy_is_eligible() {
        for (disk, silent, freshest) in [
            ("UpToDate", "yes", "yes"),
            ("Consistent", "no", "yes"),
            ("Outdated", "no", "no"),
            ("Inconsistent", "no", "no"),
            ("Diskless", "no", "no"),
            ("Failed", "no", "no"),
            ("Detaching", "no", "no"),
            ("Attaching", "unknown", "unknown"),
            ("Negotiating", "unknown", "unknown"),
            ("DUnknown", "unknown", "unknown"),
            ("", "unknown", "unknown"),
            ("Uptodate", "unknown", "unknown"),
        ] {
            let resource = resource(disk, "Secondary", "Connecting");
            assert_eq!(eligibility(&resource, RecordWord::Silent).word(), silent, "{disk}");
            assert_eq!(eligibility(&resource, RecordWord::Freshest).word(), freshest, "{disk}");
        }
    }

    #[test]
    fn i8_a_node_that_cut_itself_off_is_not_eligible() {
        let apart = resource("UpToDate", "Secondary", "StandAlone");
        assert!(eligibility(&apart, RecordWord::Silent).reason().contains("stands alone"));
        assert!(eligibility(&apart, RecordWord::Freshest).is_yes());
        // A Primary already serves, so stopping it would not help.
        let serving = resource("UpToDate", "Primary", "StandAlone");
        assert!(eligibility(&serving, RecordWord::Silent).is_yes());
    }

    #[test]
    fn one_bad_volume_is_enough() {
        let mut two = resource("UpToDate", "Secondary", "Connected");
        two.volumes.insert(1, Volume { disk: Disk::DUnknown, ..Volume::default() });
        assert_eq!(eligibility(&two, RecordWord::Silent).word(), "unknown");
        two.volumes.insert(2, Volume { disk: Disk::Inconsistent, ..Volume::default() });
        let answer = eligibility(&two, RecordWord::Silent);
        assert_eq!(answer.word(), "no");
        assert!(answer.reason().contains("volume 2"), "{answer}");
    }

    #[test]
    fn nothing_known_is_not_eligible() {
        let nothing = Resource::default();
        assert_eq!(eligibility(&nothing, RecordWord::Freshest).word(), "unknown");
        let roleless = resource("UpToDate", "", "Connected");
        assert_eq!(eligibility(&roleless, RecordWord::Freshest).word(), "unknown");
        let mut lost = resource("UpToDate", "Secondary", "Connecting");
        lost.volumes.entry(0).or_default().quorum = Some(false);
        assert_eq!(eligibility(&lost, RecordWord::Freshest).word(), "no");
    }

    #[test]
    fn the_answer_names_the_cause_on_the_first_bad_volume() {
        for (disk, client, begins) in [
            ("Diskless", Some(true), "no its disk is Diskless: this node has no copy on purpose"),
            ("Diskless", Some(false), "no its disk is Diskless: no copy is attached"),
            ("", None, "unknown its disk: DRBD did not report"),
            ("Novel", None, "unknown its disk is "),
        ] {
            let mut resource = resource(disk, "Secondary", "Connected");
            resource.volumes.entry(0).or_default().client = client;
            let answer = eligibility(&resource, RecordWord::Silent);
            assert!(!answer.is_yes() && answer.to_string().starts_with(begins), "{answer}");

            resource.volumes.insert(1, resource.volumes[&0].clone());
            let answer = eligibility(&resource, RecordWord::Silent);
            assert!(answer.reason().contains("volume 0"), "{answer}");
        }
    }
}
