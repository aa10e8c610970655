//! Recognises a split brain: both sides were written to independently.
//!
//! DRBD detects it when the two reconnect, and reports it once by calling a handler on each side. Afterwards one side is StandAlone, and the other may
//! just be waiting for it. The generation identifiers of both sides prove it at any later time.

use std::fmt;

use crate::generation::{Generation, Relation};
use crate::state::{Amount, Resource, Role};

/// The known facts about one side.
#[derive(Clone, Copy, Debug)]
pub struct View<'a> {
    /// The node.
    pub node: &'a str,
    /// DRBD's state there.
    pub resource: &'a Resource,
    /// The generation identifiers of each volume that was queried.
    pub generations: &'a [(u32, Generation)],
    /// DRBD has called `split-brain` there since it was last connected.
    pub told: bool,
}

/// Whether there is a split brain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// There is no sign of one.
    None,
    /// This node cannot decide. Holds the reason and the next check to make.
    Possible(String),
    /// Both sides were written to.
    Proved(Evidence),
}

/// What an operator needs to choose the side whose changes are discarded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evidence {
    /// How it is known.
    pub because: String,
    /// Each side that is known.
    pub sides: Vec<Side>,
}

/// One side of a split brain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Side {
    /// The node.
    pub node: String,
    /// The node is Primary now, and serves this data.
    pub is_primary: bool,
    /// The node was Primary at some time since the sides diverged.
    pub was_primary: bool,
    /// The KiB that the node has written since the split, according to its bitmap.
    pub written_kib: Option<u64>,
}

/// Diagnoses a split brain from this side's view, and the other side's if it is available.
#[must_use]
pub fn recognise(here: &View<'_>, there: Option<&View<'_>>) -> Verdict {
    let views: Vec<&View<'_>> = std::iter::once(here).chain(there).collect();
    let sides = || views.iter().map(|view| view.side()).collect();
    let proved =
        |because: &str| Verdict::Proved(Evidence { because: because.to_owned(), sides: sides() });
    let relations = there.map(|there| relations(here, there)).unwrap_or_default();
    if relations.contains(&Relation::Parted) {
        return proved("the generation identifiers have diverged");
    }
    // If one copy contains all of the other, there is no split brain, whatever DRBD reported earlier.
    if relations.iter().any(|relation| *relation != Relation::Fresh) {
        return match relations.contains(&Relation::Unrelated) {
            true => Verdict::Possible("the two copies have nothing in common".to_owned()),
            false => Verdict::None,
        };
    }
    if let Some(view) = views.iter().find(|view| view.told && !view.is_connected()) {
        return proved(&format!("DRBD detected it on {}", view.node));
    }
    if let Some(there) = there
        && !here.is_connected()
        && !there.is_connected()
        && [here, there].iter().all(|view| view.resource.role == Role::Primary)
    {
        return proved("both are Primary and not connected");
    }
    match views.iter().find(|view| view.resource.stands_alone() && view.has_volumes()) {
        Some(view) => Verdict::Possible(format!(
            "{} stands alone: either it was disconnected by hand, or DRBD detected a split brain; the generation identifiers of both sides (`drbdadm \
             get-gi`) show which",
            view.node
        )),
        None => Verdict::None,
    }
}

fn relations(here: &View<'_>, there: &View<'_>) -> Vec<Relation> {
    let other = |volume: u32| there.generations.iter().find(|(number, _)| *number == volume);
    let pairs = here.generations.iter().filter_map(|(volume, own)| Some((own, &other(*volume)?.1)));
    pairs.map(|(own, other)| own.relation(other)).collect()
}

impl View<'_> {
    fn is_connected(&self) -> bool {
        self.resource.is_connected()
    }

    fn has_volumes(&self) -> bool {
        !self.resource.volumes.is_empty()
    }

    fn side(&self) -> Side {
        Side {
            node: self.node.to_owned(),
            is_primary: self.resource.role == Role::Primary,
            was_primary: self.resource.role == Role::Primary
                || self.generations.iter().any(|(_, one)| one.bitmap != 0),
            written_kib: self.resource.out_of_sync_kib(),
        }
    }
}

impl fmt::Display for Side {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let role = match (self.is_primary, self.was_primary) {
            (true, _) => "is Primary",
            (false, true) => "was Primary",
            (false, false) => "was not Primary as far as is known",
        };
        write!(out, "{} {role}", self.node)?;
        match self.written_kib {
            Some(kib) => write!(out, ", {} changed since they diverged", Amount(kib)),
            None => out.write_str(", how much changed is not known"),
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Verdict::None => out.write_str("no sign of a split brain"),
            Verdict::Possible(why) => write!(out, "possible split brain: {why}"),
            Verdict::Proved(evidence) => {
                write!(out, "split brain: {}", evidence.because)?;
                evidence.sides.iter().try_for_each(|side| write!(out, "; {side}"))
            }
        }
    }
}
