//! Counts the authentic packets that the node ignored, by reason (I9). The wire layer counts
//! the unauthentic ones.

/// The counts since this daemon started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DroppedPackets {
    /// Seen before on the same link, or too old to tell.
    pub replayed: u64,
    /// Seen before on another link: a packet sent on every link comes once from each.
    pub copies: u64,
    /// Addressed to an earlier instance of this node's daemon (H14).
    pub misaddressed: u64,
    /// From an instance that has not proved yet that it is live (H29). These are answered but not
    /// believed. A few for each start of a peer are normal.
    pub unproven: u64,
    /// To another node.
    pub for_another: u64,
    /// From a node that the configuration does not name.
    pub not_a_member: u64,
    /// From a node that speaks no version of this protocol in common with this one.
    pub no_common_version: u64,
    /// With an impossible epoch or version. The sender is faulty.
    pub implausible: u64,
    /// From a second daemon instance under a node's name (R27).
    pub duplicate: u64,
}

impl DroppedPackets {
    /// Every reason, as `crm status --links` names it, with its count.
    #[must_use]
    pub fn reasons(&self) -> [(&'static str, u64); 9] {
        [
            ("replayed", self.replayed),
            ("copies", self.copies),
            ("misaddressed", self.misaddressed),
            ("unproven", self.unproven),
            ("for_another", self.for_another),
            ("not_a_member", self.not_a_member),
            ("no_common_version", self.no_common_version),
            ("implausible", self.implausible),
            ("duplicate", self.duplicate),
        ]
    }
}
