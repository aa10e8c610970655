use super::*;
use crate::is_served;
use crm_core::data::packet::GroupPhase;
use crm_core::data::reboot::{RebootRun, RebootStep};
use crm_core::data::record::Failures;
use crm_core::data::replication::{CopyReport, Ledger, Server, Standby, SyncState};
use crm_core::data::status::{
    GroupStatus, ManagedStatus, NeedState, NodeState, NodeStatus, Obstacle, Protection,
    ResourcePhase, ResourceStatus, ServiceStatus, UnmetNeed, Verdict,
};
use crm_core::types::time::Span;

fn node(id: &str, state: NodeState) -> NodeStatus {
    NodeStatus::new(id.into(), state)
}

fn able(node: &str) -> Verdict {
    Verdict::possible(node.into(), String::new())
}

fn unable(obstacle: Obstacle) -> Verdict {
    Verdict::excluded("beta".into(), obstacle, None)
}

fn failure(node: &str, reason: &str) -> (NodeId, Failures) {
    (node.into(), Failures { count: 1, reason: reason.to_owned(), stop_failed: false })
}

fn running(id: &str, on: &str, other: Verdict) -> GroupStatus {
    GroupStatus {
        owner: Some(on.into()),
        phase: GroupPhase::Running,
        verdicts: vec![able(on), other],
        ..GroupStatus::new(id.into())
    }
}

fn status(groups: Vec<GroupStatus>) -> Status {
    Status {
        quorum: true,
        complete: true,
        nodes: vec![node("alpha", NodeState::Online), node("beta", NodeState::Online)],
        groups,
        ..Status::default()
    }
}

fn found(status: &Status) -> Vec<ClusterProblem> {
    let seen = ProblemInput {
        status,
        devices: &[],
        down_since: &DownSince::from([("db".into(), Duration::from_secs(880))]),
        background: &Annotations::default(),
        now: Duration::from_secs(1000),
    };
    problems(seen)
}

fn kinds(status: &Status) -> Vec<ProblemKind> {
    found(status).into_iter().map(|problem| problem.kind).collect()
}

fn lines(status: &Status) -> Vec<String> {
    found(status).iter().map(|problem| problem.line(None)).collect()
}

#[test]
fn a_cluster_that_is_well_has_no_problems() {
    let groups = vec![running("web", "alpha", able("beta"))];
    assert_eq!(lines(&status(groups)), [""; 0]);
}

#[test]
fn a_group_that_follows_a_role_is_at_risk_only_when_the_other_node_has_none() {
    let with = |obstacle| kinds(&status(vec![running("writers", "alpha", unable(obstacle))]));
    let (service, wanted) = (|| "pg".into(), || "primary".to_owned());
    let held = "standby".to_owned();
    assert_eq!(with(Obstacle::OtherRole { service: service(), wanted: wanted(), held }), []);
    assert_eq!(
        with(Obstacle::NoRole { service: service(), wanted: wanted() }),
        [ProblemKind::NoOtherNode(vec!["writers".into()])]
    );
}

#[test]
fn a_missing_standby_does_not_hide_a_second_copy() {
    let mut group = running("pg", "alpha", able("beta"));
    group.elsewhere.insert("beta".into(), GroupPhase::Running);
    let primary = CopyReport { server: Server::Primary, ..CopyReport::default() };
    let managed = ManagedStatus {
        nodes: vec!["alpha".into(), "beta".into()],
        ledger: Some(Ledger::new("alpha".into(), "1")),
        copies: [("alpha".into(), primary)].into(),
        ..ManagedStatus::default()
    };
    let mut status = status(vec![group]);
    status.services.push(ServiceStatus {
        id: "pg".into(),
        roles: [].into(),
        reason: String::new(),
        answers: [].into(),
        managed: Some(managed),
    });

    let kinds = kinds(&status);
    assert!(kinds.contains(&ProblemKind::NoStandby { service: "pg".into() }), "{kinds:?}");
    assert!(kinds.iter().any(|kind| matches!(kind, ProblemKind::SecondCopy { .. })), "{kinds:?}");
}

#[test]
fn a_standby_with_every_commit_and_a_backlog_is_a_slow_failover() {
    let lines_with = |standing| {
        let lags = Obstacle::NotEligible { reason: "it lags".into() };
        let mut status = status(vec![running("db", "alpha", unable(lags))]);
        let primary = CopyReport { server: Server::Primary, ..CopyReport::default() };
        let standby = CopyReport {
            server: Server::Standby,
            streams: true,
            lag_age: Some(Span::secs(60)),
            ..CopyReport::default()
        };
        let mut ledger = Ledger::new("alpha".into(), "1");
        ledger.open(1, None);
        ledger.standbys.insert("beta".into(), Standby { standing, ..Standby::default() });
        let managed = ManagedStatus {
            nodes: vec!["alpha".into(), "beta".into()],
            ledger: Some(ledger),
            copies: [("alpha".into(), primary), ("beta".into(), standby)].into(),
            max_lag_age: Span::secs(30),
            ..ManagedStatus::default()
        };
        status.services.push(ServiceStatus {
            id: "db".into(),
            roles: [].into(),
            reason: String::new(),
            answers: [].into(),
            managed: Some(managed),
        });
        lines(&status)
    };

    let [slow] = &lines_with(SyncState::InSync)[..] else { panic!("not one problem") };
    assert!(slow.contains("a failover would be slow") && !slow.contains("rejoin"), "{slow}");
    assert!(lines_with(SyncState::Joining)[0].contains("has no standby that can take over"));
}

#[test]
fn a_maintenance_is_no_risk_for_the_groups_that_depend_on_it() {
    let unmet = UnmetNeed { need: "proxy".into(), state: NeedState::Failed, reason: String::new() };
    let mut status = status(vec![
        running("db", "alpha", able("beta")),
        running("app", "alpha", unable(Obstacle::Colocation)),
        running("web", "alpha", unable(Obstacle::Need { unmet, binding: true })),
    ]);
    let risks =
        |status: &Status| found(status).iter().filter(|it| it.urgency() != Gravity::Note).count();
    assert_eq!(risks(&status), 2);
    status.maintained.insert("db".into(), None);
    assert_eq!(risks(&status), 1);
    status.maintained.insert("proxy".into(), None);
    assert_eq!(risks(&status), 0);
}

#[test]
fn a_maintenance_does_not_excuse_a_group_that_it_has_interrupted() {
    let down = |id: &str| GroupStatus::new(id.into());
    let mut status = status(vec![down("db"), down("web")]);
    status.maintenance = Some("on".to_owned());
    status.interrupted.insert("db".into());
    let urgent = found(&status).into_iter().filter(|it| it.urgency() != Gravity::Note);
    let kinds = Vec::from_iter(urgent.map(|it| it.kind));
    assert_eq!(kinds, [ProblemKind::GroupDown(vec!["db".into()])]);
}

#[test]
fn what_is_down_comes_first_with_its_cause_its_age_and_what_to_do() {
    let mut down = GroupStatus::new("db".into());
    let reason = "pg: start of pg (ocf:heartbeat:pgsql) failed with exit code 1: no space";
    down.failure_details = [failure("alpha", reason)].into();
    down.tries_again_in = Some(Span::millis(19_500));
    let alone = running("web", "alpha", unable(Obstacle::Standby));
    let mut status = status(vec![alone, down]);
    status.nodes[1].standby = true;
    assert_eq!(
        lines(&status),
        [
            "db is down for 2 min: on alpha start of pg (ocf:heartbeat:pgsql) failed with exit code 1: no space; tries again in 20 s. \
             Next: fix what the error names, then `crm clear db` tries again at once",
            "web has no other node to go to: beta is in standby. Next: `crm online beta`",
            "node beta is in standby: an operator ran `crm standby beta`, so it takes no groups; that does not end by itself. \
             Next: when the work on beta is done: `crm online beta`",
        ]
    );
}

#[test]
fn groups_of_which_the_same_is_to_be_said_share_a_line() {
    let groups =
        (0..200).map(|number| running(&format!("g{number}"), "alpha", unable(Obstacle::Dead)));
    let mut status = status(groups.collect());
    status.nodes[1].state = NodeState::Dead;
    let lines = lines(&status);
    assert_eq!(lines.len(), 2, "{lines:?}");
    assert!(
        lines[1]
            .starts_with("g0, g1 and 198 more have no other node to go to: beta is proved dead")
    );
}

#[test]
fn a_silent_owner_is_switched_off_soon_or_needs_a_word() {
    let mut status = status(vec![running("web", "beta", able("alpha"))]);
    status.nodes[1].state = NodeState::Lost;
    status.nodes[1].switched_off_in = Some(Span::millis(2_400));
    assert!(
        lines(&status)[0]
            .starts_with("web may be down: beta ran it and is silent; beta is switched off in 3 s"),
        "{:?}",
        lines(&status)
    );
    status.nodes[1].switched_off_in = None;
    status.protection_kind = Some(Protection::None);
    let told = "web may be down: beta ran it and is silent; no fencing device is configured to switch beta off, so the cluster \
                waits for you. Next: first check beta (console, network). If it is running, repair \
                its `crmd`, or the network or firewall of either node. Only if it is dead: cut its power, then `crm confirm-dead beta`, after which \
                alpha starts web. DANGER: if beta is in fact running, web will run on two nodes at \
                once";
    assert_eq!(lines(&status)[0], told);
}

#[test]
fn of_several_failures_the_latest_is_told_or_no_order() {
    let mut down = GroupStatus::new("db".into());
    down.failure_details = [failure("alpha", "pg: no space"), failure("beta", "pg: no key")].into();
    let told = |down: &GroupStatus| lines(&status(vec![down.clone()])).remove(0);
    assert!(
        told(&down).contains("it failed on alpha and beta, on beta: no key"),
        "{}",
        told(&down)
    );
    down.failed_last = Some("alpha".into());
    assert!(told(&down).contains("last on alpha: no space"), "{}", told(&down));
}

#[test]
fn a_failed_stop_names_the_resource_the_node_and_what_follows() {
    let mut blocked = running("web", "alpha", able("beta"));
    blocked.phase = GroupPhase::StopFailed;
    // A stop that an operator asked for is a problem too when it fails.
    blocked.stopped_by_operator = true;
    blocked.failure_details = [failure("alpha", "disk: stop of disk failed")].into();
    let told = lines(&status(vec![blocked])).remove(0);
    let next = "Next: stop disk by hand on alpha, then `crm clear web`: alpha repeats the stop, and if that succeeds web stays stopped until `crm start`";
    assert!(told.ends_with(next), "{told}");
}

#[test]
fn what_an_operator_stopped_is_only_a_note_and_a_single_home_by_configuration_is_nothing() {
    let mut stopped = GroupStatus::new("db".into());
    stopped.stopped_by_operator = true;
    let home = Obstacle::NotPreferred { group: "web".into() };
    let groups = vec![stopped, running("web", "alpha", unable(home))];
    let [only] = &found(&status(groups))[..] else { panic!("one problem") };
    assert_eq!(
        (only.gravity, only.next.as_str()),
        (Gravity::Note, "if it should run: `crm start db`")
    );
}

#[test]
fn without_a_quorum_the_word_that_helps_is_the_next_command() {
    let mut status = status(Vec::new());
    status.quorum = false;
    status.warn(Warning::NodesUnreachable { nodes: vec!["beta".into()] });
    status.warn(Warning::NeedsConfirmation { nodes: vec!["beta".into()] });
    assert!(matches!(kinds(&status)[..], [ProblemKind::NoQuorum { all_served: false, .. }]));
    let lines = lines(&status);
    assert!(
        lines[0].ends_with("Only if it is dead: cut its power, then `crm confirm-dead beta`"),
        "{lines:?}"
    );
}

#[test]
fn a_lost_quorum_is_an_outage_unless_this_node_serves_every_group() {
    use crm_core::data::status::WithoutQuorum;
    let maintained = |id| GroupStatus {
        without_quorum: Some(WithoutQuorum::Maintained),
        verdicts: Vec::new(),
        ..running(id, "alpha", unable(Obstacle::Silent))
    };
    let mut status = status(vec![maintained("web"), maintained("mail")]);
    (status.quorum, status.node) = (false, Some("alpha".into()));
    let gravity = |status: &Status| Some(found(status)[0].gravity);
    assert_eq!(gravity(&status), Some(Gravity::Risk));
    let running = vec!["web".into(), "mail".into()];
    let acts_alone = status.node.clone();
    assert_eq!(
        lost_quorum(&status),
        ProblemKind::NoQuorum { acts_alone, running, all_served: true }
    );
    status.groups[1].phase = GroupPhase::Failed;
    assert_eq!(gravity(&status), Some(Gravity::Down));
    assert!(lines(&status)[1].contains("it failed on alpha"), "{:?}", lines(&status));
    status.groups[1] = GroupStatus { without_quorum: None, ..maintained("mail") };
    assert_eq!(gravity(&status), Some(Gravity::Risk));
}

#[test]
fn a_group_that_runs_nowhere_is_down_in_every_state_of_its_last_node() {
    use GroupPhase::{Running, Stopped, Unknown};
    use NodeState::{Dead, Left, Lost, Unseen};
    let is_down = |status: &Status| {
        let is_it = |it: &ClusterProblem| it.gravity == Gravity::Down && !it.groups.is_empty();
        found(status).iter().any(is_it) && !is_served(&status.groups[0], status)
    };
    for state in [Lost, Dead, Unseen, Left] {
        for phase in [Unknown, Stopped, Running] {
            let group = GroupStatus { phase, ..running("web", "beta", able("alpha")) };
            let mut status = status(vec![group]);
            status.nodes[1].state = state;
            assert!(is_down(&status), "{state:?}, {phase:?}");

            // This node's own fault leaves a doubt only if the other one may be running.
            status.quorum = false;
            status.warn(Warning::DiskStalled { waited: Span::secs(9), limit: Span::secs(60) });
            assert_eq!(is_down(&status), matches!(state, Dead | Left), "{state:?}, {phase:?}");
        }
    }
}

#[test]
fn a_group_is_not_down_while_only_added_resources_start() {
    let group =
        GroupStatus { phase: GroupPhase::Starting, ..running("web", "alpha", able("beta")) };
    let mut status = status(vec![group]);
    assert_eq!(found(&status)[0].gravity, Gravity::Down);
    status.groups[0].starts_additions = true;
    assert_eq!(found(&status)[0].gravity, Gravity::Risk);
    assert!(is_served(&status.groups[0], &status));
}

#[test]
fn a_disputed_role_is_an_outage_and_comes_before_its_consequences() {
    let (service, role) = (|| "db".into(), || "master".to_owned());
    let other = unable(Obstacle::RoleDisputed { service: service(), role: role() });
    let mut status = status(vec![running("writer", "alpha", other)]);
    let nodes = vec!["alpha".into(), "beta".into()];
    status.warn(Warning::RoleDisputed { service: service(), role: role(), nodes });
    let json = serde_json::to_value(found(&status)).expect("JSON");
    let details =
        serde_json::json!({"service": "db", "role": "master", "nodes": ["alpha", "beta"]});
    assert_eq!([&json[0]["code"], &json[0]["gravity"]], ["role-disputed", "down"]);
    assert_eq!(json[0]["details"], details);
    assert_eq!([&json[1]["code"], &json[1]["groups"][0]], ["no-other-node", "writer"]);
}

/// Scripts rely on the codes, so renaming a variant must not pass unnoticed.
#[test]
fn the_manual_lists_exactly_the_codes_of_all_problems_and_warnings() {
    let sources =
        [include_str!("kind.rs"), include_str!("../../../core/src/data/status/warning.rs")];
    let variants = sources.iter().flat_map(|source| {
        let lines = source.lines().skip_while(|line| !line.starts_with("pub enum"));
        let lines = lines.take_while(|line| *line != "}").filter_map(|it| it.strip_prefix("    "));
        lines.filter_map(|line| line.split([' ', '(', ',']).next())
    });
    let variants =
        variants.filter(|name| name.starts_with(char::is_uppercase) && *name != "Warning");
    let mut codes: Vec<String> = variants.map(str::to_lowercase).collect();
    let rows = include_str!("../../../../docs/troubleshooting.md").lines();
    let rows = rows.skip_while(|line| *line != "## Problems");
    let rows = rows.filter_map(|row| row.strip_prefix("| `")?.split('`').next());
    let mut listed: Vec<String> = rows.map(|code| code.replace('-', "")).collect();
    codes.sort();
    listed.sort();
    assert_eq!(codes, listed);
}

#[test]
fn a_group_that_has_not_started_says_what_it_waits_for() {
    let line = |change: fn(&mut GroupStatus)| {
        let mut group = GroupStatus::new("web".into());
        change(&mut group);
        let mut status = status(vec![group]);
        status.services.push(ServiceStatus {
            id: "db".into(),
            roles: [("beta".into(), "standby".to_owned())].into(),
            reason: String::new(),
            answers: Default::default(),
            managed: None,
        });
        lines(&status).concat()
    };
    assert!(line(|group| group.owner = Some("alpha".into())).contains("alpha has not begun"));
    let unseen = line(|group| group.elsewhere = [("beta".into(), GroupPhase::Unknown)].into());
    assert!(unseen.contains("until node beta reports"), "{unseen}");
    let follower = line(|group| {
        let (service, role) = ("db".into(), "primary".to_owned());
        group.follows = Some(crm_core::model::Follow { service, role, otherwise: None });
    });
    assert!(follower.contains("no node has role primary of service db"), "{follower}");
}

#[test]
fn a_node_that_was_switched_off_in_standby_is_not_called_broken() {
    let now = Duration::from_secs(1000);
    let mut background = Annotations::default();
    let order = crate::annotations::Order { by: "root".to_owned(), at: now };
    background.orders.insert("fence beta".to_owned(), order);
    let told = |standby| {
        let mut status = status(Vec::new());
        status.nodes[1] = NodeStatus { standby, ..node("beta", NodeState::Dead) };
        let down_since = &DownSince::new();
        let seen = ProblemInput {
            status: &status,
            devices: &[],
            down_since,
            background: &background,
            now,
        };
        problems(seen)[0].line(None)
    };
    assert!(told(true).contains("drill") && !told(true).contains("hardware"), "{}", told(true));
    assert!(!told(false).contains("drill"), "{}", told(false));
}

#[test]
fn every_down_line_has_a_cause_and_a_next_step() {
    use GroupPhase::{Failed, Running, Starting, StopFailed, Stopped, Stopping, Unknown};
    use NodeState::{Dead, Joining, Left, Lost, Online, Unseen};
    let mut down = 0;
    for phase in [Unknown, Stopped, Starting, Running, Stopping, Failed, StopFailed] {
        for state in [Online, Joining, Lost, Dead, Unseen, Left] {
            for flags in 0..32 {
                let flag = |bit: u8| flags & (1 << bit) != 0;
                let owner = flag(0).then(|| "beta".into());
                let group = GroupStatus { phase, owner, ..running("web", "beta", able("alpha")) };
                let mut status = status(vec![group]);
                (status.nodes[1].state, status.quorum) = (state, flag(1));
                status.maintenance = flag(2).then(String::new);
                status.protection_kind = flag(3).then_some(Protection::None);
                status.nodes.extend(flag(4).then(|| node("gamma", Lost)));
                for problem in found(&status).iter().filter(|it| it.gravity == Gravity::Down) {
                    assert!(!problem.why.is_empty() && !problem.next.is_empty(), "{problem:?}");
                    down += 1;
                }
            }
        }
    }
    assert!(down > 1000, "{down}");
}

#[test]
fn a_node_that_is_configured_not_to_vote_is_no_problem() {
    let mut status = status(Vec::new());
    status.nodes[1].voter = false;
    assert_eq!(found(&status).len(), 1);
    status.nodes[1].never_votes = true;
    assert_eq!(found(&status).len(), 0);
}

#[test]
fn the_advice_has_every_step_that_a_node_needs_in_order() {
    let mut group = running("web", "alpha", unable(Obstacle::Standby));
    group.failure_details = [failure("beta", "pg: no space")].into();
    let mut status = status(vec![group]);
    status.nodes[1] = NodeStatus { standby: true, ..node("beta", NodeState::Left) };
    let next = found(&status).remove(1).next;
    let commands: Vec<_> = next.split('`').skip(1).step_by(2).collect();
    assert_eq!(commands, ["systemctl start crmd", "crm online beta", "crm clear web"]);
}

#[test]
fn confirm_dead_is_not_offered_for_a_running_node_and_to_a_minority_only_as_an_override() {
    let offered = |change: fn(&mut Status)| {
        let mut status = status(vec![running("web", "beta", able("alpha"))]);
        (status.quorum, status.protection_kind) = (false, Some(Protection::None));
        status.nodes[1].state = NodeState::Lost;
        change(&mut status);
        let text = lines(&status).concat();
        ["`", " --override-quorum`"].map(|end| text.contains(&format!("confirm-dead beta{end}")))
    };
    assert_eq!(offered(|_| {}), [true, false]);
    assert_eq!(offered(|status| status.nodes.push(node("gamma", NodeState::Lost))), [false, true]);
    let is_running = |status: &mut Status| {
        status.warn(Warning::NeedsConfirmation { nodes: vec!["beta".into()] });
        status.warn(Warning::ConnectionFault { reason: "another key".to_owned() });
        status.warn(Warning::PacketsRejected { node: "beta".into() });
    };
    assert_eq!(offered(is_running), [false, false]);
}

#[test]
fn a_group_that_waits_for_a_repair_or_a_stopped_group_is_down_and_says_for_what() {
    use crm_core::data::status::{Reason, Reasons};
    let mut waits = running("web", "alpha", able("beta"));
    waits.phase = GroupPhase::Starting;
    waits.reasons = Reasons(vec![Reason::AwaitsExternalFault { fault: "no carrier".to_owned() }]);
    let mut needs = GroupStatus::new("mail".into());
    needs.reasons = Reasons(vec![Reason::ColocatedDown { group: "db".into() }]);
    let stopped = GroupStatus { stopped_by_operator: true, ..GroupStatus::new("db".into()) };
    let found = found(&status(vec![waits, needs, stopped]));
    assert_eq!(found[0].kind, ProblemKind::GroupDown(vec!["web".into()]));
    assert!(found[0].why.contains("no carrier") && found[1].next.contains("`crm start db`"));
}

#[test]
fn a_link_that_is_silent_between_one_node_and_all_others_points_at_that_node() {
    let mut status = status(Vec::new());
    status.nodes.push(node("gamma", NodeState::Online));
    (status.node, status.coordinator) = (Some("gamma".into()), Some("alpha".into()));
    let silent =
        |node: &str| Warning::LinkDown { node: node.into(), link: 0, address: String::new() };
    status.warn(silent("beta"));
    assert!(!found(&status)[0].next.contains("alpha"));
    status.warn(silent("gamma"));
    assert!(found(&status).iter().all(|problem| problem.next.contains("of alpha")));
}

#[test]
fn a_lost_witness_store_is_one_risk_with_its_cause() {
    let mut status = status(vec![running("db", "alpha", able("beta"))]);
    let (node, location) = (|| NodeId::new("beta"), || "s3 https://h/b".to_owned());
    status.warn(Warning::WitnessStoreNotReached { node: node(), location: location() });
    status.warn(Warning::WitnessStoreLost {
        node: node(),
        location: location(),
        fault: crm_core::data::witness_store::StoreFault::Denied,
        detail: "ExpiredToken".to_owned(),
        spare_votes: Some(0),
    });
    let json = serde_json::to_value(found(&status)).expect("JSON");
    assert_eq!([&json[0]["code"], &json[0]["gravity"]], ["witness-store-lost", "risk"]);
    assert_eq!((&json[0]["details"]["fault"], json.get(1)), (&"denied".into(), None));
}

#[test]
fn a_fencing_from_which_the_node_came_back_does_not_explain_its_next_silence() {
    use crate::annotations::Order;
    use crate::node_history::Fenced;
    let mut status = status(Vec::new());
    status.nodes[1].state = NodeState::Dead;
    status.nodes[1].silent_for = Some(Span::secs(5));
    let names_the_operator = |came_back: bool| {
        let mut background = Annotations::default();
        let order = Order { by: "root (0)".to_owned(), at: Duration::from_secs(960) };
        background.orders.insert("fence beta".to_owned(), order);
        let fenced = Fenced { at: Duration::from_secs(961), was_off: false };
        let history = background.nodes.entry("beta".into()).or_default();
        history.past_fencing = came_back.then_some((None, fenced));
        let (status, background, now) = (&status, &background, Duration::from_secs(1000));
        let down_since = &DownSince::default();
        let found = problems(ProblemInput { status, devices: &[], down_since, background, now });
        found.iter().any(|problem| problem.line(None).contains("root (0)"))
    };
    assert!(names_the_operator(false));
    assert!(!names_the_operator(true));
}

#[test]
fn a_one_way_link_is_blamed_on_a_firewall_unless_one_end_has_just_stalled() {
    use crm_core::data::status::OneWayLink;
    use crm_core::data::status::event::EventData;

    let link = OneWayLink { from: "alpha".into(), to: "beta".into(), link: None, port: 694 };
    let status = Status { one_way_links: vec![link], ..status(Vec::new()) };
    for (node, at, advice) in [
        ("alpha", 995, "swapping on alpha"),
        ("beta", 995, "swapping on beta"),
        ("beta", 900, "firewall on beta"),
        ("gamma", 995, "firewall on beta"),
    ] {
        let mut background = Annotations::default();
        let (stall, at) = (EventData::Stalled { gap: Span::secs(2) }, Duration::from_secs(at));
        crate::node_history::update(&mut background.nodes, &node.into(), &stall, at);
        let found = problems(ProblemInput {
            status: &status,
            devices: &[],
            down_since: &DownSince::new(),
            background: &background,
            now: Duration::from_secs(1000),
        });
        assert!(found.iter().any(|it| it.next.contains(advice)), "{advice}: {found:?}");
    }
}

#[test]
fn nobody_is_told_to_end_the_standby_of_a_node_that_is_being_rebooted() {
    for (state, owns_standby) in
        [(NodeState::Online, false), (NodeState::Online, true), (NodeState::Left, true)]
    {
        let mut status = status(vec![running("web", "alpha", unable(Obstacle::Standby))]);
        status.nodes[1] = NodeStatus { standby: true, ..node("beta", state) };
        let (remaining, step) = (vec!["beta".into()], RebootStep::Rebooting);
        status.reboot =
            Some(Box::new(RebootRun { remaining, step, owns_standby, ..RebootRun::default() }));

        let told = lines(&status).join("\n");
        assert_eq!(told.contains("`crm online beta`"), !owns_standby, "{told}");
    }
}

#[test]
fn a_reboot_pages_only_if_it_has_failed_or_the_node_has_not_left_in_order() {
    for (step, state, pages) in [
        (RebootStep::Rebooting, NodeState::Left, false),
        (RebootStep::Rebooting, NodeState::Lost, true),
        (RebootStep::Failed, NodeState::Left, true),
        // Its turn has not come yet.
        (RebootStep::AwaitingRedundancy, NodeState::Left, true),
    ] {
        let mut status = status(vec![running("web", "alpha", unable(Obstacle::Standby))]);
        status.nodes[1] = NodeStatus { standby: true, ..node("beta", state) };
        let remaining = vec!["beta".into()];
        status.reboot = Some(Box::new(RebootRun { remaining, step, ..RebootRun::default() }));

        let found = found(&status);
        assert_eq!(found.iter().any(|it| it.urgency() != Gravity::Note), pages, "{found:#?}");
    }
}

#[test]
fn a_reboot_excuses_a_missing_standby_only_if_the_service_uses_that_node() {
    for (away, pages) in [("beta", false), ("gamma", true)] {
        let primary = CopyReport { server: Server::Primary, ..CopyReport::default() };
        let managed = ManagedStatus {
            nodes: vec!["alpha".into(), "beta".into()],
            ledger: Some(Ledger::new("alpha".into(), "1")),
            copies: [("alpha".into(), primary)].into(),
            ..ManagedStatus::default()
        };
        let mut status = status(vec![running("pg", "alpha", able("beta"))]);
        status.services.push(ServiceStatus {
            id: "pg".into(),
            roles: [].into(),
            reason: String::new(),
            answers: [].into(),
            managed: Some(managed),
        });
        let (remaining, step) = (vec![away.into()], RebootStep::Rebooting);
        status.reboot = Some(Box::new(RebootRun { remaining, step, ..RebootRun::default() }));

        let found = found(&status);
        let missing = found.iter().find(|it| matches!(it.kind, ProblemKind::NoStandby { .. }));
        assert_eq!(missing.map(|it| it.urgency() != Gravity::Note), Some(pages));
    }
}

#[test]
fn after_a_failover_the_advice_is_about_the_dead_node_unless_a_server_is_degraded() {
    for (agent, advice) in [("drbd", "bring beta back"), ("mysql", "repair that fault")] {
        let mut group = running("db", "alpha", unable(Obstacle::Standby));
        group.stale_marks.insert("beta".into(), "it is off".to_owned());
        group.resources.push(ResourceStatus {
            id: "data".into(),
            agent: agent.into(),
            phase: ResourcePhase::Running,
            reason: None,
            restarts: 0,
            attributes: [("degraded".into(), "something is wrong".into())].into(),
        });
        let mut status = status(vec![group]);
        status.nodes[1].state = NodeState::Dead;

        let found = found(&status);
        let degraded = found.iter().find(|it| matches!(it.kind, ProblemKind::GroupDegraded { .. }));
        let line = degraded.expect("a degraded group").line(None);
        assert!(line.contains(advice), "{line}");
    }
}

#[test]
fn a_reboot_does_not_excuse_a_lost_disk_of_the_serving_node() {
    for has_lost_disk in [false, true] {
        let mut group = running("web", "alpha", unable(Obstacle::Standby));
        group.data.entry("alpha".into()).or_default().incomplete = has_lost_disk;
        group.resources.push(ResourceStatus {
            id: "data".into(),
            agent: "drbd".into(),
            phase: ResourcePhase::Running,
            reason: None,
            restarts: 0,
            attributes: [("degraded".into(), "there is only one copy".into())].into(),
        });
        let mut status = status(vec![group]);
        let (remaining, step) = (vec!["beta".into()], RebootStep::Rebooting);
        status.reboot = Some(Box::new(RebootRun { remaining, step, ..RebootRun::default() }));

        let found = found(&status);
        let degraded = found.iter().find(|it| matches!(it.kind, ProblemKind::GroupDegraded { .. }));
        assert_eq!(degraded.map(|it| it.urgency() != Gravity::Note), Some(has_lost_disk));
    }
}

#[test]
fn a_node_that_was_confirmed_dead_is_not_promised_to_rejoin_by_itself() {
    let mut status = status(Vec::new());
    status.nodes[1] = node("beta", NodeState::Dead);
    let (down_since, now) = (&DownSince::new(), Duration::from_secs(1000));

    for (order, advice) in
        [("fence beta", "rejoins by itself"), ("confirm-dead beta", "manual join")]
    {
        let mut background = Annotations::default();
        let by = "root".to_owned();
        background.orders.insert(order.to_owned(), crate::annotations::Order { by, at: now });
        let background = &background;
        let seen = ProblemInput { status: &status, devices: &[], down_since, background, now };
        let found = problems(seen);
        assert!(found.iter().any(|it| it.next.contains(advice)), "{found:#?}");
    }
}

#[test]
fn a_device_is_unusable_since_its_first_failure_and_not_since_its_last_success() {
    use crm_core::data::status::event::EventData;
    let status = Status { node: Some("alpha".into()), ..status(Vec::new()) };
    let device = serde_json::json!({"node": "beta", "level": 1, "agent": "fence_ipmilan",
        "checkable": true, "proved_secs": 300, "problem": "no route"});
    let devices = [serde_json::from_value(device).expect("a device")];
    let lasts = |background: &Annotations| {
        let (down_since, now) = (&DownSince::new(), Duration::from_secs(1000));
        let seen = ProblemInput { status: &status, devices: &devices, down_since, background, now };
        Vec::from_iter(problems(seen).iter().map(|problem| problem.lasts_secs))
    };
    let mut background = Annotations::default();
    assert_eq!(lasts(&background), [None]);

    for (at, error) in [(940, "timed out"), (970, "no route")] {
        let (device, agent) = ("1".to_owned(), "fence_ipmilan".to_owned());
        let event = EventData::DeviceUnreachable {
            node: "beta".into(),
            device,
            agent,
            error: error.to_owned(),
        };
        let at = Duration::from_secs(at);
        crate::node_history::update(&mut background.nodes, &"alpha".into(), &event, at);
    }
    assert_eq!(lasts(&background), [Some(60)]);
}

#[test]
fn a_group_without_a_current_copy_names_the_command_for_the_node_that_has_one() {
    use crm_core::data::status::{Reason, Reasons};
    let stale = Obstacle::Stale { reason: "it was disconnected".to_owned() };
    let group = GroupStatus {
        phase: GroupPhase::Stopped,
        verdicts: vec![Verdict::excluded("alpha".into(), Obstacle::Standby, None), unable(stale)],
        stale_marks: [("beta".into(), "it was disconnected".to_owned())].into(),
        reasons: Reasons(vec![Reason::OnlyStaleCopies]),
        ..GroupStatus::new("db".into())
    };
    let mut status = status(vec![group]);
    status.nodes[0].standby = true;
    let next = &found(&status)[0].next;
    assert!(next.starts_with("`crm online alpha`; only if"), "{next}");
    assert!(next.contains("`crm promote --stale beta db`"), "{next}");
}

#[test]
fn many_equal_risks_of_the_configuration_share_a_line() {
    let risk = |line| crm_core::model::ConfigRisk {
        line,
        what: format!("g{line} is unsafe"),
        why: "it has no effect".to_owned(),
        help: "remove it".to_owned(),
    };
    let with =
        |count| Status { config_risks: (1..=count).map(risk).collect(), ..status(Vec::new()) };
    assert_eq!(lines(&with(2)).len(), 2);
    let merged = lines(&with(40));
    assert!(
        matches!(&merged[..], [one] if one.contains("lines 1, 2, 3, 4, 5 and 35 more")),
        "{merged:?}"
    );
}

#[test]
fn a_witness_that_is_too_old_is_a_risk_and_explains_a_lost_quorum() {
    let mut status = status(Vec::new());
    status.witness = Some(NodeStatus { voter: true, ..node("witness", NodeState::Joining) });
    let advising = |status: &Status| {
        found(status).iter().filter(|it| it.next.contains("to 0.6.0 first")).count()
    };
    for (minor, quorum, expected) in [(8, true, 0), (8, false, 0), (7, true, 1), (7, false, 2)] {
        status.versions.insert("witness".into(), minor);
        status.quorum = quorum;
        assert_eq!(advising(&status), expected, "{minor} {quorum}");
    }
}

#[test]
fn a_lost_node_comes_first_and_its_consequences_follow_it() {
    let broken = GroupStatus {
        failure_details: [failure("alpha", "it is damaged")].into(),
        phase: GroupPhase::Stopped,
        ..GroupStatus::new("mail".into())
    };
    let mut status = status(vec![
        broken,
        running("db", "beta", able("alpha")),
        running("web", "alpha", unable(Obstacle::Standby)),
    ]);
    status.nodes[1].state = NodeState::Dead;
    let line = |it: &ClusterProblem| (it.what.clone(), it.follows_from.is_some());
    let lines = Vec::from_iter(by_cause(&found(&status)).iter().map(line));
    let expected = [
        ("node beta is off", false),
        ("db is down", true),
        ("web has no other node to go to", true),
        ("mail is down", false),
    ];
    assert_eq!(lines, expected.map(|(what, follows)| (what.to_owned(), follows)));
}

#[test]
fn a_node_that_needs_a_reboot_explains_the_lack_of_a_successor_but_no_other_fault_does() {
    use crm_core::data::readiness::{NodeFindings, ReadinessFault};
    let cause = |fault| {
        let mut status = status(vec![running("web", "alpha", unable(Obstacle::Standby))]);
        let findings = NodeFindings { faults: vec![fault], ..NodeFindings::default() };
        status.readiness.insert("beta".into(), findings);
        let alone = found(&status).into_iter().find(|it| it.kind.code() == "no-other-node");
        alone.expect("no successor").follows_from
    };
    assert_eq!(cause(ReadinessFault::NeedsReboot { reason: String::new() }), Some("beta".into()));
    assert_eq!(cause(ReadinessFault::Overdue), None);
}

#[test]
fn no_takeover_is_announced_to_a_stale_copy() {
    let mut status = status(vec![running("db", "beta", able("alpha"))]);
    status.nodes[1].state = NodeState::Dead;
    assert!(lines(&status)[0].contains("about to take over"));
    status.groups[0].stale_marks.insert("alpha".into(), String::new());
    assert!(found(&status)[0].next.starts_with("bring beta back"), "{:?}", lines(&status));
}

#[test]
fn the_error_and_its_remedy_stay_while_a_group_is_tried_again() {
    let group = GroupStatus { phase: GroupPhase::Starting, ..running("db", "alpha", able("beta")) };
    let failing =
        crate::Failing { node: "beta".into(), error: "no space".into(), is_retried: true };
    let background = Annotations { failing: [("db".into(), failing)].into(), ..Default::default() };
    let (status, down_since, now) = (&status(vec![group]), &DownSince::new(), Duration::ZERO);
    let found =
        problems(ProblemInput { status, devices: &[], down_since, background: &background, now });
    assert!(
        found[0].why.contains("no space") && found[0].next.contains("`crm clear db`"),
        "{found:?}"
    );
}
