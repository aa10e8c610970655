use super::*;
use crm_collections::SortedSet;

const ALPHA: usize = 0;
const BETA: usize = 1;
const SECOND: Duration = Duration::from_secs(1);

/// A whole pair in which alpha serves. Each event takes a second.
struct Case {
    judge: Judge,
    now: Instant,
    copies: [SortedSet<u64>; 2],
    rows: u64,
}

impl Case {
    fn new() -> Case {
        let (detection, initdead, resources) = (SECOND * 5, SECOND * 10, SECOND * 20);
        let (poll, record_tolerance, now) = (SECOND, SECOND, Instant::now());
        let times = Times { detection, initdead, resources, poll, record_tolerance };
        let judge = Judge::new(times, false, now);
        let mut case = Case { judge, now, copies: Default::default(), rows: 0 };
        assert_eq!(case.write(ALPHA, "first", &[ALPHA, BETA]), None);
        case.judge.set_whole(true);
        case
    }

    fn write(&mut self, node: usize, instance: &str, copies: &[usize]) -> Option<Failure> {
        self.now += SECOND;
        self.rows += 1;
        copies.iter().for_each(|copy| _ = self.copies[*copy].insert(self.rows));
        let instance = instance.to_owned();
        self.judge.acknowledge(Write { row: self.rows, node, instance, at: self.now })
    }

    fn then(mut self, node: usize, events: &[Event]) -> Case {
        for event in events {
            self.now += SECOND;
            assert_eq!(self.judge.record(node, *event, self.now), None);
        }
        self
    }

    fn after(&self, seconds: u32) -> Finding {
        let is_good = |node: usize| (1..=self.rows).all(|row| self.copies[node].contains(&row));
        self.judge.judge_outage(self.now + SECOND * seconds, is_good)
    }
}

const SHUTDOWN: &[Event] = &[Event::ShutdownBegan, Event::Halted];
const RETURN: &[Event] = &[Event::Booted, Event::Joined];

#[test]
fn an_outage_beside_a_good_copy_fails_after_the_documented_time() {
    let case = Case::new().then(ALPHA, &[Event::PowerCut]);
    assert_eq!(case.after(24), Finding::Pending);
    assert_eq!(case.after(26), Finding::Failed(Failure::DownBesideGoodCopy(BETA)));
}

#[test]
fn a_copy_that_lacks_a_row_or_is_in_standby_need_not_serve() {
    let mut behind = Case::new();
    behind.write(ALPHA, "first", &[ALPHA]);
    assert_eq!(behind.then(ALPHA, SHUTDOWN).after(60), Finding::NoGoodCopy);

    let in_standby = Case::new().then(BETA, &[Event::Standby]).then(ALPHA, SHUTDOWN);
    assert_eq!(in_standby.after(60), Finding::NoGoodCopy);
}

#[test]
fn an_owner_in_standby_must_serve_while_it_has_the_only_good_copy() {
    let mut case = Case::new().then(ALPHA, &[Event::Standby]);
    case.write(ALPHA, "first", &[ALPHA]);
    let case = case.then(BETA, SHUTDOWN);
    assert_eq!(case.after(60), Finding::Failed(Failure::DownBesideGoodCopy(ALPHA)));
    assert_eq!(case.then(BETA, &[Event::Standby]).after(60), Finding::NoGoodCopy);
}

#[test]
fn a_shutdown_that_the_peer_has_seen_is_no_excuse_but_a_power_cut_is() {
    let catching_up = || Case::new().then(BETA, SHUTDOWN).then(BETA, RETURN);
    let failed = Finding::Failed(Failure::DownBesideGoodCopy(BETA));
    assert_eq!(catching_up().then(ALPHA, SHUTDOWN).after(60), failed);

    let excused = Finding::Excusable(BETA, vec![Excuse::PeerMayHaveNewerData]);
    assert_eq!(catching_up().then(ALPHA, &[Event::PowerCut]).after(60), excused);
}

#[test]
fn a_node_that_ran_alone_and_lost_its_power_must_continue_after_its_boot() {
    let both_off = || {
        let mut case = Case::new().then(BETA, SHUTDOWN);
        case.write(ALPHA, "first", &[ALPHA, BETA]);
        case.then(ALPHA, &[Event::PowerCut])
    };
    let last = both_off().then(ALPHA, &[Event::Booted]);
    assert_eq!(last.after(34), Finding::Pending);
    assert_eq!(last.after(36), Finding::Failed(Failure::DownBesideGoodCopy(ALPHA)));

    let excuses = vec![Excuse::BootedAlone, Excuse::PeerMayHaveNewerData];
    assert_eq!(
        both_off().then(BETA, &[Event::Booted]).after(60),
        Finding::Excusable(BETA, excuses)
    );
}

#[test]
fn after_a_shutdown_of_the_site_nothing_is_excused_once_both_nodes_are_on() {
    let one = Case::new().then(BETA, SHUTDOWN).then(ALPHA, SHUTDOWN).then(ALPHA, &[Event::Booted]);
    assert_eq!(one.after(60), Finding::Excusable(ALPHA, vec![Excuse::PeerMayBeBooting]));

    let both = one.then(BETA, &[Event::Booted]);
    assert_eq!(both.after(60), Finding::Failed(Failure::DownBesideGoodCopy(ALPHA)));
}

#[test]
fn a_node_that_joins_during_the_shutdown_of_its_peer_goes_on_without_it() {
    let is_alpha_outdated = |of_beta| {
        let case = Case::new().then(BETA, SHUTDOWN).then(ALPHA, &[Event::ShutdownBegan]);
        let case = case.then(BETA, of_beta).then(ALPHA, &[Event::Halted]).then(BETA, SHUTDOWN);
        match case.then(ALPHA, &[Event::Booted]).after(60) {
            Finding::Excusable(ALPHA, excuses) => excuses.contains(&Excuse::BootedAlone),
            other => panic!("{other:?}"),
        }
    };
    assert!(!is_alpha_outdated(&[Event::Booted]));
    assert!(is_alpha_outdated(RETURN));
}

#[test]
fn a_replica_that_goes_into_standby_misses_the_end_of_the_primarys_shutdown() {
    let case = Case::new().then(ALPHA, &[Event::ShutdownBegan]).then(BETA, &[Event::Standby]);
    let case = case.then(ALPHA, &[Event::Halted]).then(BETA, &[Event::Online]);
    assert_eq!(case.after(60), Finding::Excusable(BETA, vec![Excuse::PeerMayHaveNewerData]));
}

#[test]
fn a_power_cut_does_not_undo_the_announcement_of_a_shutdown() {
    let after_reboot_of_beta = |of_alpha| {
        let mut case = Case::new().then(ALPHA, of_alpha);
        case.now += SECOND * 10;
        case.write(BETA, "second", &[BETA]);
        case.then(BETA, SHUTDOWN).then(BETA, &[Event::Booted]).after(60)
    };
    let failed = Finding::Failed(Failure::DownBesideGoodCopy(BETA));
    assert_eq!(after_reboot_of_beta(&[Event::PowerCut]), failed);
    let excused = Finding::Excusable(BETA, vec![Excuse::PeerMayBeBooting]);
    assert_eq!(after_reboot_of_beta(&[Event::ShutdownBegan, Event::PowerCut]), excused);
}

#[test]
fn a_takeover_counts_although_the_client_has_not_reached_the_new_owner() {
    let after_shutdown_of_beta = |of_alpha, takes_over| {
        let mut case = Case::new().then(ALPHA, of_alpha);
        if takes_over {
            case.judge.note_takeover(BETA);
        }
        case.then(BETA, SHUTDOWN)
    };
    assert!(!after_shutdown_of_beta(SHUTDOWN, false).judge.may_have_diverged(BETA));
    assert!(after_shutdown_of_beta(SHUTDOWN, true).judge.may_have_diverged(BETA));

    let verdict = |takes_over| {
        let case = after_shutdown_of_beta(&[Event::Standby], takes_over);
        case.then(ALPHA, &[Event::Online]).after(60)
    };
    assert_eq!(verdict(false), Finding::Failed(Failure::DownBesideGoodCopy(ALPHA)));
    assert_eq!(verdict(true), Finding::Excusable(ALPHA, vec![Excuse::PeerMayHaveNewerData]));
}

#[test]
fn the_serving_node_is_stopped_only_for_a_reason_of_its_own() {
    let stopped = Some(Failure::ServingNodeStopped(ALPHA));
    assert_eq!(Case::new().then(BETA, SHUTDOWN).write(ALPHA, "second", &[ALPHA]), stopped);
    assert_eq!(Case::new().then(ALPHA, &[Event::Standby]).write(BETA, "second", &[BETA]), None);

    let Case { mut judge, now, .. } = Case::new();
    assert_eq!(judge.record(BETA, Event::SwitchedOff, now), None);
    let switched_off = Some(Failure::ServingNodeSwitchedOff(ALPHA));
    assert_eq!(judge.record(ALPHA, Event::SwitchedOff, now), switched_off);
}
