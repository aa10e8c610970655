//! How long one placement takes: many groups on many nodes, one of which has just died; every
//! tenth group avoids the next, every seventh runs with the one before, every fourth starts after
//! it.

use crate::table::Table;
use crm_collections::SortedMap;
use crm_core::data::packet::GroupPhase;
use crm_core::data::record::{Grant, Intents};
use crm_core::model::{Cluster, Failback, Fencing, Group, NodeSpec, Timing};
use crm_core::placement::{NodeSituation, Situation, place};
use crm_core::types::id::{GroupId, NodeId, Stamp};
use crm_core::types::time::Span;
use std::time::{Duration, Instant};

const GROUPS: usize = 1_000;
const NODES: usize = 32;
const ROUNDS: usize = 201;
const GOAL: Duration = Duration::from_millis(5);

pub(crate) fn measure(_rounds: usize, table: &mut Table) {
    let node = |at: usize| NodeId::new(&format!("node{:02}", at % NODES));
    let group = |at: usize| GroupId::new(&format!("group{at:04}"));
    let nodes = (0..NODES)
        .map(|at| NodeSpec { id: node(at), links: vec![], voter: at < 7, watchdog: None })
        .collect();
    let groups = (0..GROUPS)
        .map(|at| Group {
            prefer: if at % 3 == 0 { vec![] } else { vec![node(at), node(at * 7 + 1)] },
            failback: if at % 5 == 0 { Failback::Auto } else { Failback::Manual },
            runs_with: if at % 7 == 6 { vec![group(at - 1)] } else { vec![] },
            avoids: if at % 10 == 0 { vec![group(at + 1)] } else { vec![] },
            starts_after: if at % 4 == 3 { vec![group(at - 1)] } else { vec![] },
            priority: (at % 3) as i32,
            ..Group::new(group(at), vec![])
        })
        .collect();
    let cluster = Cluster {
        planned: Default::default(),
        name: "speed".to_owned(),
        nodes,
        witness: None,
        witness_store: None,
        timing: Timing::default(),
        fencing: Fencing::Devices {
            devices: SortedMap::new(),
            delay: Span::ZERO,
            fixed: true,
            longest_turn: Span::ZERO,
        },
        tiebreak_ping: None,
        power_on_after_fencing: false,
        checks: Vec::new(),
        groups,
        services: vec![],
        operators: vec![],
        everywhere: Vec::new(),
        operate_only: Vec::new(),
        reset_connections: Default::default(),
        risks: Vec::new(),
        readiness: Default::default(),
    };
    let situations = (0..NODES)
        .map(|at| (node(at), if at == 5 { NodeSituation::Gone } else { NodeSituation::Online }))
        .collect();
    // Four in five have an owner already; the others, and those of the dead node, need one.
    let grant = |at| Grant::held(node(at), Stamp::default());
    let owned = (0..GROUPS).filter(|at| at % 5 != 4);
    let grants = owned.clone().map(|at| (group(at), grant(at))).collect();
    let phases = owned.map(|at| (group(at), GroupPhase::Running)).collect();
    let situation = Situation {
        steps: &Default::default(),
        paused: &Default::default(),
        restarting: &Default::default(),
        retried: &Default::default(),
        to_reboot: &Default::default(),
        kept: &Default::default(),
        guarded: &Default::default(),
        held_up: &Default::default(),
        needs: &Default::default(),
        cluster: &cluster,
        nodes: &situations,
        intents: &Intents::default(),
        failures: &SortedMap::new(),
        stale_marks: &SortedMap::new(),
        grants: &grants,
        retired: &SortedMap::new(),
        phases: &phases,
        external_faults: &SortedMap::new(),
        unready: &SortedMap::new(),
        eligible: &SortedMap::new(),
        roles: &SortedMap::new(),
    };
    let took: Vec<Duration> = (0..ROUNDS)
        .map(|_| {
            let begin = Instant::now();
            let placement = place(&situation);
            let took = begin.elapsed();
            assert_eq!(placement.groups().len(), GROUPS);
            took
        })
        .collect();
    table.times(&format!("placing {GROUPS} groups on {NODES} nodes"), &took, Some(GOAL));
}
