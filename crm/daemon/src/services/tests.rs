//! Services whose agents are shell scripts.

use super::Services;
use crate::event_sender::Notice;
use crate::executor::testing::call_context;
use crate::testing::script;
use crm_collections::SortedMap;
use crm_core::Input;
use crm_core::model::{
    AgentClass, AgentRef, Cluster, Fencing, Service, ServiceKind, Timeouts, Timing,
};
use crm_core::types::id::{NodeId, ServiceId};
use crm_core::types::time::Span;
use crm_test_support::TempDir;
use std::fs;
use std::path::Path;
use std::time::Duration;

/// A service that uses the `observe` agent.
pub(super) fn service() -> Service {
    Service {
        id: ServiceId::new("db"),
        agent: AgentRef { class: AgentClass::Own, name: "observe".to_owned() },
        params: SortedMap::new(),
        nodes: Vec::new(),
        kind: ServiceKind::Observed,
        sync: Default::default(),
        policy: Default::default(),
        has_events: false,
        validate: None,
        settings: Default::default(),
        check: None,
        timeouts: Timeouts::default(),
        interval: Span::millis(50),
        max_lag_bytes: None,
        max_lag_age: None,
        roles: SortedMap::new(),
        rise: 2,
        fall: 2,
        fixed_fall: false,
        ranks_by_score: false,
        short_status_timeout: false,
        on_stale: None,
    }
}

fn cluster(services: Vec<Service>) -> Cluster {
    Cluster {
        name: "x".to_owned(),
        nodes: Vec::new(),
        witness: None,
        witness_store: None,
        timing: Timing::default(),
        fencing: Fencing::None,
        tiebreak_ping: None,
        power_on_after_fencing: false,
        checks: Vec::new(),
        groups: Vec::new(),
        services,
        operators: Vec::new(),
        everywhere: Vec::new(),
        operate_only: Vec::new(),
        reset_connections: Default::default(),
        planned: Default::default(),
        risks: Vec::new(),
        readiness: Default::default(),
    }
}

/// The first `enough` roles reported to the core, using an agent script with this body.
fn reported_roles(dir: &Path, body: &str, service: Service, enough: usize) -> Vec<Option<String>> {
    script(dir, "observe", body);
    nix::sys::prctl::set_child_subreaper(true).expect("subreaper");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    tokio::task::LocalSet::new().block_on(&runtime.expect("runtime"), async {
        let (context, mut inbox) = call_context(dir);
        let mut services = Services::new(context);
        let own = NodeId::new("alpha");
        services.configure(&own, &cluster(vec![service]));
        let mut roles = Vec::new();
        while roles.len() < enough {
            let next = tokio::time::timeout(Duration::from_secs(60), inbox.recv()).await;
            if let Notice::Input(Input::RoleSeen { report, .. }) =
                next.expect("in time").expect("told")
            {
                roles.push(report.role);
            }
        }
        services.configure(&own, &cluster(Vec::new()));
        roles
    })
}

#[test]
fn a_hanging_check_is_killed_and_never_overlaps_another() {
    let dir = TempDir::new();
    let log = dir.path().join("log");
    // The first two checks answer. Later ones hang, and each would notice another still alive.
    let body = format!(
        "log={}; echo look >>$log; for pid in $(cat $log.pids 2>/dev/null); do \
         kill -0 $pid 2>/dev/null && echo overlap >>$log; done; echo $$ >>$log.pids; \
         [ $(grep -c look $log) -le 2 ] || exec sleep 600; echo attribute role primary >&3",
        log.display()
    );
    let timeouts = Timeouts { status: Span::millis(1500), ..Timeouts::default() };
    let roles = reported_roles(dir.path(), &body, Service { timeouts, ..service() }, 3);
    // The second report says that the role is not confirmed any more.
    let primary = Some("primary".to_owned());
    assert_eq!(roles, [primary.clone(), primary, None]);
    let log = fs::read_to_string(log).expect("log");
    assert!(!log.contains("overlap") && log.lines().count() >= 4, "{log}");
}

#[test]
fn only_a_change_of_role_is_reported() {
    let dir = TempDir::new();
    let log = dir.path().join("log");
    let body = format!(
        "echo look >>{0}; [ $(wc -l <{0}) -le 10 ] && echo attribute role standby >&3 || \
         echo attribute role primary >&3",
        log.display()
    );
    let roles = reported_roles(dir.path(), &body, service(), 2);
    assert_eq!(roles, ["standby", "primary"].map(|role| Some(role.to_owned())));
}
