//! A managed service for the tests of placement.

use crm_collections::SortedMap;
use crm_core::model::{AgentClass, AgentRef, RolePolicy, Service, ServiceKind, SyncMode, Timeouts};
use crm_core::types::id::NodeId;
use crm_core::types::time::Span;

pub(crate) fn managed_service(name: &str, nodes: &[NodeId], policy: RolePolicy) -> Service {
    Service {
        id: name.into(),
        agent: AgentRef { class: AgentClass::Own, name: "any".into() },
        params: SortedMap::new(),
        nodes: nodes.to_vec(),
        kind: ServiceKind::Managed,
        on_stale: None,
        timeouts: Timeouts::default(),
        interval: Span::secs(10),
        max_lag_bytes: None,
        max_lag_age: None,
        roles: SortedMap::new(),
        rise: 1,
        fall: 1,
        fixed_fall: false,
        ranks_by_score: false,
        short_status_timeout: false,
        sync: SyncMode::On,
        policy,
        has_events: false,
        check: None,
        validate: None,
        settings: Default::default(),
    }
}
