//! Every event of the core and the daemon: its severity, kind, fields and wording.
//!
//! The kinds and the names of the variants and fields appear in JSON and must stay. The wording is
//! free: nothing decides on it.

use super::{
    Event, FenceCause, GrantChange, LinkFault, MoveMotive, OperatorAction, RestartCount, Severity,
    SilenceFinding, VoteLoss,
};
use crate::data::readiness::ReadinessFault;
use crate::data::status::event::list;
use crate::data::witness_store::StoreFault;
use crate::types::id::{Epoch, GroupId, NodeId, ResourceId, ServiceId, Stamp};
use crate::types::time::Span;
use crm_collections::SortedSet;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Defines [`EventData`] from entries of the form `Severity "kind" Variant { fields } => wording;`.
/// The wording is the argument list of `format!`, with the fields in scope.
macro_rules! events {
    ($($(#[$doc:meta])* $severity:ident $kind:literal $name:ident $({ $($field:ident: $type:ty),* })?
        => $text:literal $(, $argument:expr)*;)*) => {
        /// What happened. In JSON, `code` names the variant. A `message` is a complete sentence
        /// from another source, such as an agent or an error.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(tag = "code", rename_all = "kebab-case")]
        pub enum EventData {
            $($(#[$doc])* $name $({ $($field: $type),* })?,)*
        }

        /// The variants of [`EventData`] without their fields.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum EventCode {
            $($name,)*
        }

        impl Event {
            /// An event of another release may have no data. It gets the first code of its kind.
            #[must_use]
            #[allow(unreachable_patterns)]
            pub fn code(&self) -> EventCode {
                match (&self.data, self.kind.as_str()) {
                    $((EventData::Other | EventData::$name { .. }, $kind) => EventCode::$name,)*
                    _ => EventCode::Other,
                }
            }
        }

        impl fmt::Display for EventData {
            #[allow(unused_variables)]
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(EventData::$name $({ $($field),* })? => write!(f, $text $(, $argument)*),)*
                }
            }
        }

        impl From<EventData> for Event {
            #[allow(unused_variables)]
            fn from(data: EventData) -> Event {
                let mut subject = (None, None, None, None);
                let (severity, kind) = match &data {
                    $(EventData::$name $({ $($field),* })? => {
                        $($(subject!(subject, $field, $field);)*)?
                        (Severity::$severity, $kind)
                    })*
                };
                let (node, group, resource, lasted) = subject;
                let (kind, text) = (kind.to_owned(), data.to_string());
                Event { severity, kind, node, group, resource, text, lasted, data }
            }
        }
    };
}

/// A field called `node`, `group`, `resource` or `lasted` also fills that field of the [`Event`].
#[rustfmt::skip]
macro_rules! subject {
    ($subject:ident, node, $value:ident) => { $subject.0 = Some($value.clone()) };
    ($subject:ident, group, $value:ident) => { $subject.1 = Some($value.clone()) };
    ($subject:ident, resource, $value:ident) => { $subject.2 = Some($value.clone()) };
    ($subject:ident, lasted, $value:ident) => { $subject.3 = Some(*$value) };
    ($subject:ident, $other:ident, $value:ident) => {};
}

/// A clause for a value that may be missing.
fn optional<T: fmt::Display>(before: &str, value: Option<T>) -> String {
    value.map(|value| format!("{before}{value}")).unwrap_or_default()
}

events! {
    /// An event of another release for which this one has no typed data.
    #[default]
    Info "" Other => "";

    // Membership
    Info "peer-joined" PeerJoined { node: NodeId } => "node {node} is reachable in both directions";
    Info "peer-back" PeerBack { node: NodeId } => "packets from node {node} arrive again";
    Warning "peer-late" PeerLate { node: NodeId, silent: Span }
        => "node {node} has been silent for {silent:#}";
    Warning "peer-lost" PeerLost { node: NodeId, lasted: Span, deadtime: Span, owns_groups: bool }
        => "node {node} has been silent for {lasted:#} (deadtime {deadtime}){}; it counts as lost, \
            but may still be running",
           if *owns_groups { " and owns groups" } else { "" };
    Warning "peer-lost" PeerCutOff { node: NodeId, lasted: Span }
        => "node {node} has received nothing from this node for the deadtime, and would fence it; \
            it counts as lost";
    Info "peer-probed" SilenceProbed { node: NodeId, finding: SilenceFinding }
        => "node {node} is silent: {finding}";
    Warning "near-miss" NearMiss
        { node: NodeId, lasted: Span, deadtime: Span, links: usize, suggested: Span }
        => "node {node} is reachable again after {lasted:#} of silence{} (deadtime {deadtime}); a \
            deadtime of {suggested:#} would leave a safe margin",
           if *links > 1 { " on all links" } else { "" };
    Info "link-up" LinkUp { node: NodeId, link: usize } => "link {link} to node {node} works again";
    Warning "link-down" LinkDown { node: NodeId, link: usize }
        => "link {link} to node {node} is silent; the others still work";
    Warning "link-one-way" LinkOneWay { node: NodeId, link: u8, sender: NodeId, port: u16 }
        => "link {link} works one way only: node {node} does not receive the heartbeats of node \
            {sender}, while its own arrive; unless one of them is overloaded, check the firewall \
            on {node} for UDP port {port}";
    Error "name-in-use" NameInUse
        { node: NodeId, reported_by: NodeId, instance: String, other_instance: String }
        => "node {reported_by} knows another machine as node {node}, so this one runs no groups \
            and does not vote";
    Error "duplicate-node" DuplicateNode
        { node: NodeId, instance: String, other_instance: Option<String> }
        => "a second machine runs as node {node}; it gets no vote and no groups. If it is a clone \
            or a restored backup, stop crmd on it";
    Error "version" NoCommonVersion { node: NodeId, theirs: (u8, u8), ours: (u8, u8) }
        => "node {node} speaks protocol {} to {}, this one {} to {}; {}",
           theirs.0, theirs.1, ours.0, ours.1, crate::data::encoding::upgrade_advice(theirs.1);
    Error "rolled-back" RolledBack { node: NodeId, message: String } => "{message}";
    Error "removed" Removed { message: String } => "{message}";
    Info "leaving" Leaving => "this node moves or stops its groups and leaves";
    Warning "stalled" Stalled { gap: Span }
        => "this node did not run for {gap:#}; it waits for heartbeats before it counts another node \
            as lost";

    // Health checks. A failing check of a resource is reported as that resource's failure.
    Warning "check-failed" CheckFailed { check: String, reason: String }
        => "{check} fails: {reason}";
    Info "check-passed" CheckPassed { check: String } => "{check} passes again";
    Warning "check-unknown" CheckUnknown { check: String, reason: String }
        => "{check} cannot be run, so it counts as neither passed nor failed: {reason}";

    // Readiness
    Warning "not-ready" NotReady { group: GroupId, fault: ReadinessFault }
        => "this node is not ready to take {group} over: {fault}";
    Info "ready" ReadyAgain { group: GroupId } => "this node is ready to take {group} over again";
    Warning "not-ready" NodeUnfit { fault: ReadinessFault }
        => "this node is not ready to take anything over: {fault}";
    Info "ready" NodeFitAgain
        => "this node passes the checks of its directories and addresses again";
    Warning "large-datagrams-lost" LargeDatagramsLost { from: NodeId, to: NodeId, link: u8 }
        => "link {link} loses large datagrams from {from} to {to}, while small ones pass; check \
            the MTU and the firewalls";

    // Elections and the cluster state
    Info "elected" Elected
        { node: NodeId, epoch: Epoch, voters: SortedSet<NodeId>, dead: SortedSet<NodeId> }
        => "this node is the coordinator, {}",
           if dead.is_empty() { format!("elected by {}", list(voters)) }
           else { format!("after {} was proved dead", list(dead)) };
    Warning "stepped-down" SteppedDown { epoch: Epoch, reason: String }
        => "this node is no longer the coordinator: {reason}";
    Info "obeying" StateApplied { version: Stamp }
        => "this node has applied the cluster state and can run groups";
    Info "obeying" StateStored { version: Stamp }
        => "this witness has stored the cluster state and follows the coordinator";
    Warning "lease-lapsed" LeaseLapsed { stops_groups: bool }
        => "no coordinator renews this node's lease: {}",
           if *stops_groups { "its groups are stopped before the watchdog resets the machine" }
           else { "nothing new is started here" };
    Warning "lease-lapsed" CoordinatorLost => "no coordinator with a quorum is reachable";
    Info "voter-added" VoterAdded { node: NodeId } => "node {node} gets a vote";
    Info "voter-dropped" VoterDropped { node: NodeId, cause: VoteLoss }
        => "node {node} loses its vote: {cause}";
    Error "fork" Fork { node: NodeId, message: String } => "{message}";
    Warning "store-slow" StoreSlow { message: String } => "{message}";
    Info "store-answers" StoreAnswers { waited: Span }
        => "the state directory accepts writes again, after {waited:#}";
    Error "configuration" ConfigUnreadable { message: String } => "{message}";
    Warning "draft" ConfigUnapplied
        => "cluster.yaml on this node differs from the configuration in force; it has no effect \
            until `crm apply` commits it";

    // Fencing
    Info "tie-waits" TieWaits { nodes: SortedSet<NodeId>, wait: Span }
        => "{} has precedence in a tie, so this node waits {wait:#} before it fences, unless a \
            device proves that the power is off",
           list(nodes);
    Info "tie-waits" TieWaitsForTurn { wait: Span }
        => "it is the other side's turn to fence: this node waits {wait:#}";
    Info "tie-waits" TieWaitsWithoutNetwork { wait: Span }
        => "this node cannot reach its clients, so it lets the other side fence first, and waits \
            {wait:#}";
    Info "fence-waits" PauseTolerated { node: NodeId, wait: Span }
        => "node {node} may only be paused, so it is not switched off for {wait:#} \
            (tolerated_pause), unless its device reports that it is off";
    Info "fence-waits" StandbyLeftOn { node: NodeId }
        => "node {node} is not switched off, because one of the two nodes is in standby and runs \
            nothing";
    Warning "waits-alone" AddressesAnswer { nodes: SortedSet<NodeId>, addresses: SortedSet<String> }
        => "another machine answers for {}, so this node does not take over from {}; repair the \
            heartbeat links", Vec::from_iter(addresses.iter().cloned()).join(", "), list(nodes);
    Warning "waits-alone" AloneWithoutNetwork { nodes: SortedSet<NodeId> }
        => "this node cannot reach its clients, so it does not take over from {}; repair its \
            network", list(nodes);
    Info "may-go-on-alone" MayGoOnAlone { nodes: SortedSet<NodeId> }
        => "there is no longer a reason to think that {} may be serving", list(nodes);
    Info "powering-on" PoweringOn { node: NodeId }
        => "the takeover is complete, so node {node} is switched on again";
    Warning "fencing" Fencing { node: NodeId, agents: Vec<String>, cause: FenceCause }
        => "asking {} to fence node {node}: {cause}", agents.join(" and ");
    /// `was_off`: the device found it without power, and switched nothing.
    Warning "fenced" Fenced { node: NodeId, was_off: bool }
        => "node {node} was fenced: its fencing device confirms that it is off";
    Error "fence-failed" FenceLevelFailed { node: NodeId, reason: String }
        => "fencing node {node} failed: {reason}; trying its next device";
    Error "fence-failed" FenceFailed { node: NodeId, reason: String }
        => "node {node} could not be fenced: {reason}. Its groups are not taken over; trying \
            again. If the machine is certainly off: `crm confirm-dead {node}`";
    Error "proof-refuted" ProofRefuted { node: NodeId, by_operator: bool }
        => "node {node} answers although {} reported it dead; the cluster now ignores that report",
           if *by_operator { "an operator" } else { "its fencing device" };
    Error "fencing-miswired" DeviceMiswired { node: NodeId, device: String, agent: String }
        => "fencing device {device} of node {node} ({agent}) reports \"off\", or its sbd does not \
            answer, while {node} is running. It is not trusted until it reports \"on\"; check its \
            address, plug and cabling, then run `crm fence-drill {node}`";
    Info "fencing-trusted" DeviceTrusted { node: NodeId, device: String, agent: String }
        => "fencing device {device} of node {node} ({agent}) reports \"on\" and is trusted again";
    Error "fencing-unreachable" DeviceUnreachable
        { node: NodeId, device: String, agent: String, error: String }
        => "fencing device {device} of node {node} ({agent}) cannot be used from here: {error}. It \
            cannot fence {node} until this is fixed; then run `crm fence-drill {node}`";
    Info "fencing-answers" DeviceAnswers { node: NodeId, device: String, agent: String }
        => "fencing device {device} of node {node} ({agent}) answers again";
    Info "fencing-replaced" DeviceReplaced { node: NodeId, device: String }
        => "fencing device {device} of node {node}, which could not be used, was changed or \
            removed in the configuration";
    Warning "taken-on-silence" TakenUnfenced { group: GroupId, from: String }
        => "group {group} is started here because node {from} is silent; it may still be running \
            there (fencing: none)";
    Info "given-back" GivenBack { group: GroupId, to: NodeId }
        => "group {group} could not run here while node {to} was silent, and is left to that node";
    Info "given-back" GivenBackEarly { group: GroupId, to: NodeId }
        => "group {group} is left to node {to}, which may have served it throughout the silence";
    Warning "yielded" Yielded { group: GroupId, to: NodeId }
        => "group {group} is stopped here: node {to} took it while this node was silent";
    Warning "ping-failed" PingFailed { message: String } => "{message}";
    Info "watchdog-armed" WatchdogArmed { device: String, timeout: Span }
        => "{device} is armed: the kernel resets this machine {timeout} after the last feed";
    Warning "watchdog-nowayout" WatchdogNowayout { device: String }
        => "{device} cannot be disarmed (nowayout): the kernel resets this machine even after a \
            clean stop of crmd. To change that, load its driver with nowayout=0";
    Error "watchdog-failed" WatchdogFeedFailed { device: String, error: String }
        => "{device} cannot be fed: {error}";
    Error "watchdog-failed" WatchdogDisarmFailed { error: String }
        => "the watchdog cannot be disarmed: {error}";
    Error "watchdog-hungry" WatchdogExpiring { stop_failed: bool, timeout: Span }
        => "{}: the watchdog is no longer fed and resets this machine within {timeout}",
           if *stop_failed { "a stop failed or cannot end here, and either no device can fence this \
                              node or another node owns the group" }
           else { "the lease expired and not everything stopped in time" };

    // Groups
    Info "decided" Decided
        { group: GroupId, change: GrantChange, motive: MoveMotive, reason: String }
        => "group {group} {change}: {reason}";
    Info "group-starting" GroupStarting { group: GroupId } => "group {group} is starting here";
    Info "group-running" GroupRunning { group: GroupId, lasted: Span }
        => "group {group} runs here, after {lasted:#}";
    Info "adopted" GroupAdopted { group: GroupId }
        => "group {group} was found running here and is kept as it is";
    Info "group-stopping" GroupStopping { group: GroupId } => "group {group} is stopping here";
    Info "group-stopped" GroupStopped { group: GroupId, lasted: Span }
        => "group {group} is stopped here, after {lasted:#}";
    Info "group-restarting" GroupRestarting { group: GroupId, by_operator: bool }
        => "group {group} restarts here{}",
           if *by_operator { ", as an operator asked" }
           else { " from the first resource that was changed" };
    Error "restart-refused" RestartRefused { group: GroupId, resource: ResourceId, reason: String }
        => "{group} is not restarted and keeps running: {reason}";
    Error "edit-withdrawn" EditWithdrawn { group: GroupId, resource: ResourceId, reason: String }
        => "{reason}; {group} goes on without its new resources";
    Info "prepared" Prepared { group: GroupId, took: Span }
        => "group {group} is prepared for its move, after {took:#}";
    Info "drained" Drained { group: GroupId, took: Span, connections_cut: u32 }
        => "group {group} is drained after {took:#}; connections to be cut: {connections_cut}";
    Warning "move-step-failed" MoveStepFailed { group: GroupId, reason: String }
        => "{reason}; group {group} goes on without that";
    Info "reboot" RebootProgress { message: String } => "{message}";
    Info "reboot-ended" RebootEnded { message: String } => "{message}";
    Error "reboot-failed" RebootFailed { message: String } => "{message}";
    Error "config-reverted" ConfigReverted { reason: String }
        => "the edit has failed, so the previous configuration is restored: {reason}";
    Error "config-not-reverted" ConfigNotReverted { reason: String }
        => "the new configuration has failed, and stays in force: {reason}. Apply a corrected file";
    Error "start-failed" StartFailed { group: GroupId, resource: ResourceId, reason: String }
        => "{reason}; the group is stopped on this node";
    Error "group-failed" GroupFailed { group: GroupId, resource: ResourceId, reason: String }
        => "{reason}; the group is stopped on this node";
    Error "group-blocked" GroupBlocked { group: GroupId, resource: ResourceId, reason: String }
        => "{reason}; left as it is (on_fail: block): fix it, then run `crm clear {group}`";
    Error "stop-failed" StopFailed { group: GroupId, resource: ResourceId, reason: String }
        => "{reason}; it may still be running: stop {resource} by hand on this node, then run `crm \
            clear {group}`";
    Warning "failure-counted" FailureCounted { node: NodeId, group: GroupId, reason: String }
        => "group {group} failed on node {node}: {reason}";
    Info "trying-again" RetryingHere { group: GroupId, next_in: Span }
        => "group {group} failed here and no other node took it over, so it is tried again; if it \
            fails, the next try is in {next_in:#}";
    Info "trying-again" Retrying { group: GroupId, next_in: Span }
        => "group {group} failed wherever it could run and is tried again; if it fails again, the \
            next try is in {next_in:#}";
    Warning "start-waits" StartWaits { node: NodeId, group: GroupId, reason: String }
        => "group {group}: {reason}";

    // Resources
    Warning "resource-failed" ResourceFailed
        { group: GroupId, resource: ResourceId, reason: String }
        => "{reason}";
    Info "stopped-in-maintenance" StoppedInMaintenance
        { group: GroupId, resource: ResourceId, agent: String }
        => "{resource} ({agent}) has stopped during the maintenance";
    Warning "resource-restarting" ResourceRestarting
        { group: GroupId, resource: ResourceId, reason: String, restart: RestartCount }
        => "{reason}; restarting it and the resources after it ({} of {} within {})",
           restart.number, restart.allowed, restart.window;
    Warning "resource-recovered" ResourceRecovered
        { group: GroupId, resource: ResourceId, agent: String }
        => "{resource} ({agent}) has recovered by itself";
    Warning "found-running" FoundRunning { group: GroupId, resource: ResourceId, agent: String }
        => "{resource} ({agent}) is running although the cluster did not start it here";
    Warning "found-stopped" FoundStopped { group: GroupId, resource: ResourceId, agent: String }
        => "{resource} ({agent}) is stopped now, according to its status check";
    Warning "status-unclear" StatusUnclear { group: GroupId, resource: ResourceId, agent: String }
        => "{resource} ({agent}) can neither be checked nor stopped; it counts as stopped, because \
            the cluster has not started it since this machine booted or since its last stop here";
    Warning "cannot-run-now" CannotRunNow
        { group: GroupId, resource: ResourceId, agent: String, reason: String }
        => "{resource} ({agent}) cannot run now and will be tried again, which does not count as a \
            failure: {reason}";
    Warning "taken-away" TakenAway
        { group: GroupId, resource: ResourceId, agent: String, reason: String }
        => "{resource} ({agent}) is started again after an external fault, which does not count as \
            a failure: {reason}";
    Info "repairing" Repairing
        { group: GroupId, resource: ResourceId, agent: String, reason: String }
        => "{resource} ({agent}) is repaired in place: {reason}";
    Warning "repair-failed" RepairFailed { group: GroupId, resource: ResourceId, reason: String }
        => "{reason}; it was running and is checked again";
    Error "group-frozen" GroupFrozen
        { group: GroupId, resource: ResourceId, reason: String, lasted: Span }
        => "group {group} runs, but its clients have been waiting for {lasted:#}: {reason}";
    Info "group-thawed" GroupThawed { group: GroupId, lasted: Span }
        => "group {group} is no longer frozen, after {lasted:#}";
    /// Any node records these two, if its status shows an outage that the history lacks.
    Error "group-unserved" GroupUnserved { group: GroupId, reason: String, lasted: Span }
        => "group {group} has not been served for {lasted:#}: {reason}";
    Info "group-served" GroupServed { group: GroupId, node: NodeId }
        => "group {group} is served by {node} again";
    Info "drbd-handler" HandlerRequest { group: GroupId, request: String }
        => "DRBD's handler asks to {request}";
    Warning "copy-stale" CopyStale { group: GroupId, node: NodeId, owner: NodeId }
        => "the copy of group {group} on {node} is marked as stale, because {owner} writes without \
            it";
    Error "copy-rolled-back" CopyRolledBack { group: GroupId, node: NodeId, reverted: NodeId }
        => "the copy of group {group} on {node} is stale until a full resync, because {reverted} \
            went back in time";
    Info "copy-current" CopyCurrent { group: GroupId, node: NodeId }
        => "the copy of group {group} on {node} is up to date again";
    Info "shutdown-waits" ShutdownWaits { group: GroupId, node: NodeId, owner: NodeId }
        => "the shutdown of {owner} waits for up to 4 minutes while the copy of {group} on {node} \
            catches up; `crm stop {group}` ends the wait";
    Warning "degraded" Degraded { group: GroupId, resource: ResourceId, message: String }
        => "{message}";
    Info "degraded-over" DegradedOver { group: GroupId, resource: ResourceId, message: String }
        => "{message}";
    Info "progress" Progress { group: GroupId, resource: ResourceId, message: String }
        => "{message}";
    Info "progress-over" ProgressOver { group: GroupId, resource: ResourceId, action: String }
        => "the {action} has ended";
    Info "hook" HookDone { group: GroupId, message: String } => "{message}";
    Warning "hook-failed" HookFailed { group: GroupId, message: String } => "{message}";
    Error "operation-overdue" OperationOverdue
        { group: GroupId, resource: ResourceId, action: String, timeout: Span }
        => "{action} of {resource} has not ended within its timeout of {timeout}; it counts as \
            still running";
    Error "operation-hangs" OperationHangs
        { group: GroupId, resource: ResourceId, action: String, reason: String }
        => "{action} of {resource} is over, but {reason}";
    Warning "operation-settled" OrphanKilled { operation: String }
        => "{operation} was interrupted when the previous daemon ended";
    Error "operation-hangs" OrphanHangs { operation: String, reason: String }
        => "{operation} was interrupted, and {reason}";
    Error "settle-failed" OrphanCleanupFailed
        { group: GroupId, resource: ResourceId, reason: String }
        => "the stop after an interrupted start failed: {reason}";

    // Services
    Info "service-running" ServiceRunning { service: ServiceId, adopted: bool }
        => "service {service} {}",
           if *adopted { "was found running here and is kept as it is" } else { "runs here" };
    Info "service-stopped" ServiceStopped { service: ServiceId }
        => "service {service} is stopped here";
    Warning "service-down" ServiceDown { service: ServiceId, reason: String }
        => "service {service} is down here: {reason}";
    Info "service-restarting" ServiceRestarting { service: ServiceId, restart: RestartCount }
        => "service {service} restarts here ({} of {} within {})",
           restart.number, restart.allowed, restart.window;
    Error "service-restart-aborted" ServiceRestartAborted
        { node: NodeId, service: ServiceId, reason: String }
        => "the restart of service {service} ends on node {node}, and no further node is \
            restarted: {reason}";
    Info "role" RoleChanged { service: ServiceId, role: String, before: Option<String> }
        => "service {service} is {role} here{}", optional("; it was ", before.as_ref());
    Info "role" RoleEnded { service: ServiceId, role: String, reason: String }
        => "service {service} is not {role} here any more: {reason}";
    Warning "role-unknown" RoleUnknown
        { service: ServiceId, reason: String, before: Option<String> }
        => "the role of service {service} here is unknown: {reason}{}",
           optional("; it was ", before.as_ref());
    Error "role-disputed" RoleDisputed { service: ServiceId, message: String } => "{message}";
    Warning "role-stale" StalePrimary { service: ServiceId }
        => "service {service} is a stale primary here: `on_stale` runs";
    Info "promoted" Promoted
        { node: NodeId, service: ServiceId, timeline: u32, position: Option<String> }
        => "node {node} is the primary of service {service}, on timeline {timeline}{}",
           optional(" from position ", position.as_ref());
    Error "primary-rolled-back" PrimaryRolledBack
        { node: NodeId, service: ServiceId, found: String, expected: String }
        => "the primary of service {service} on node {node} went back in time: its log ends at \
            {found}, but had reached {expected}; `crm service status {service}` shows the choices";
    Info "in-sync" StandbyInSync { node: NodeId, service: ServiceId, synchronous: bool }
        => "the standby of service {service} on node {node} is {} and can take over",
           if *synchronous { "in sync" } else { "within the lag limits" };
    Warning "out-of-sync" StandbyOutOfSync { node: NodeId, service: ServiceId, synchronous: bool }
        => "the standby of service {service} on node {node} is {} and cannot take over",
           if *synchronous { "not in sync" } else { "disconnected or too far behind" };
    Info "standby-stopping" StandbyStopping { service: ServiceId, reason: String }
        => "the server of service {service} stops here: {reason}";
    Error "service-failed" ServiceFailed { service: ServiceId, reason: String }
        => "service {service}: {reason}; this node tries again";
    Error "transactions-lost" TransactionsLost { service: ServiceId, count: u64 }
        => "service {service}: {count} transactions were committed only on this node, and the \
            primary lacks them; `crm service lost {service}` on this node lists them";
    Error "commit-cancelled" CommitCancelled { service: ServiceId }
        => "service {service}: a client cancelled a commit that waited for the standby; the server \
            acknowledged it, and a failover can lose it";

    // Operators and alerts
    /// `command` is the command line.
    Info "operator" Operator { by: String, command: String, action: Option<OperatorAction> }
        => "{by}: {command}";
    Info "operator" FenceDrill { by: String, target: NodeId, power_on: bool }
        => "{by}: tests the fencing devices of node {target}{}",
           if *power_on { ", and powers it on" } else { "" };
    Info "operator" KeyRotation { by: String, witness: bool, key: u8 }
        => "{by}: changes the keys of the {}, to key {key}",
           if *witness { "witness" } else { "nodes" };
    /// `keys` identify the alerts, so that no other node sends them again.
    Info "alerted" AlertSent { message: String, keys: Vec<String> } => "alert raised: {message}";
    Warning "alert-failed" AlertFailed { message: String } => "{message}";
    /// `id` names the alert and its recipient. `alert` is its content, for the other nodes.
    Warning "alert-failed" AlertUndelivered
        { id: String, recipient: String, subject: String, reason: String, alert: String }
        => "{recipient} did not get `{subject}`: {reason}; all nodes keep trying";
    Info "alert-settled" AlertSettled { id: String, message: String } => "{message}";

    // The daemon
    Info "started" DaemonStarted { name: NodeId, instance: String } => "crmd starts on node {name}";
    Info "ending" DaemonEnding { by: String, leaves: bool }
        => "asked by {by}: {}",
           if *leaves { "this node leaves the cluster, and its groups move or stop" }
           else { "crmd exits and keeps everything running" };
    Info "ended" DaemonEnded { message: String } => "{message}";
    Error "ended" DaemonFailed { message: String } => "{message}";
    Error "panic" Panic { place: String, error: String } => "internal error at {place}: {error}";
    Error "reload-refused" ReloadRefused { node: NodeId, message: String } => "{message}";
    Info "renamed" Renamed { cluster: String, name: NodeId }
        => "cluster {cluster} calls this node {name}; it uses that name from now on";
    Warning "host-name-changed" HostNameChanged
        { host_name: String, name: NodeId, directory: String }
        => "the host name is now {host_name}; this machine stays node {name}, to which {directory} \
            belongs";
    Warning "node-not-noted" NodeNameNotSaved { directory: String, error: String }
        => "the node's name cannot be saved in {directory}: {error}";
    Warning "versions-not-kept" VersionsNotSaved { error: String }
        => "the versions of the other nodes cannot be saved: {error}";
    Warning "draft-not-written" ConfigNotSaved { message: String } => "{message}";
    Warning "history-not-kept" HistoryNotSaved { message: String } => "{message}";
    Warning "log-incomplete" LogIncomplete { lines: u64 }
        => "the log was too slow and lacks {lines} lines; see `crm events`";
    Warning "kernel-too-old" KernelTooOld { lacks: String }
        => "this kernel lacks {lacks}; use Linux 5.10 or later";
    Warning "no-cgroups" NoCgroups { error: String }
        => "agents run without cgroups until crmd is restarted: {error}";
    Info "keys-changed" KeysChanged => "the key file was read again";
    Error "keys-refused" KeysRefused { message: String } => "{}", message.replace('\n', "; ");
    Error "keys-refused" KeyFileIgnored { error: String }
        => "{}; the previous keys stay in use", error.replace('\n', "; ");
    Error "keys-refused" KeyRotationFailed { from: NodeId, error: String }
        => "node {from} rotates the keys, and this node cannot follow: {}",
           error.replace('\n', "; ");
    Info "link-bound" LinkBound { link: usize, address: String }
        => "link {link} is bound to {address}";
    Warning "link-unbound" LinkUnbound { link: usize, error: String }
        => "link {link} cannot be bound ({error}); it is tried again every second";
    Warning "link-fault" OwnLinkFault { link: u8, fault: LinkFault }
        => "link {link} cannot work on this node: {fault}";
    Info "link-fault-over" OwnLinkRepaired { link: u8 }
        => "the interface of link {link} works again on this node";
    Error "not-sent" PacketNotSent { error: String } => "a packet cannot be sent: {error}";
    Warning "not-heard" PacketsRejected { message: String } => "{message}";
    Error "witness-record" WitnessStateUnverified { version: Stamp }
        => "the witness has a newer cluster state, which was not sealed with a key that this node \
            has, so its vote does not count here. Start the other nodes";

    // A witness in etcd or S3
    Warning "witness-store-lost" WitnessStoreLost
        { location: String, fault: StoreFault, detail: String }
        => "this node cannot use the witness store ({location}): {fault}: {detail}";
    Error "witness-store-refused" WitnessStoreRefused
        { location: String, fault: StoreFault, detail: String }
        => "this node refuses to use the witness store ({location}): {fault}: {detail}";
    Info "witness-store-back" WitnessStoreBack { location: String }
        => "this node can use the witness store ({location}) again";
    Warning "witness-store-reset" WitnessStoreReset { location: String, restored: bool }
        => "the witness store ({location}) {}, so its vote no longer counts. It is admitted as a \
            new voter once the nodes are a quorum without it",
            if *restored { "holds an older value than before, as after a restore from a backup" }
            else { "no longer holds the value that it voted with" };

    // The witness
    Info "started" WitnessStarted { clusters: usize }
        => "the witness starts for {clusters} clusters";
    Info "ending" WitnessEnding { by: String } => "asked by {by}: this witness exits";
    Info "new-voter" WitnessIsNew { directory: String }
        => "{directory} holds no state: this witness begins as a new voter; the cluster admits it \
            once a majority runs without it";
    Error "not-voting" WitnessNotVoting { message: String } => "{message}";
    Info "recovered" WitnessRecovered => "this witness votes again";
    Warning "dismissed" WitnessDismissed
        => "the cluster's configuration names no witness any more: remove the cluster from \
            witness.yaml";
    Warning "other-port" WitnessPortDiffers { cluster_port: u16, port: u16 }
        => "the cluster uses port {cluster_port}, but this witness listens on {port}: set \
            `heartbeat: {{port: {port}}}` there or `port: {cluster_port}` here";
    Error "strange-duty" WitnessRefusedAction
        => "internal error: this witness was asked to run an agent or to fence a node, and \
            refused; please report this";
}
