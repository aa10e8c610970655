//! Contexts and operations for the executor's tests.

use super::{AgentPaths, AwaitedChildren, CallContext, Journal, Unkillable};
use crate::event_sender::{EventSender, Notice};
use crm_core::data::operation::{Action, Operation};
use crm_core::model::{AgentClass, AgentRef, OnFail, Resource, Timeouts};
use crm_core::types::id::{GroupId, OpId, ResourceId};
use crm_core::types::time::Span;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use tokio::sync::mpsc::UnboundedReceiver;

pub(crate) fn paths(dir: &Path) -> AgentPaths {
    AgentPaths {
        node: "alpha".to_owned(),
        agents_dir: dir.to_owned(),
        ocf_root: dir.to_owned(),
        agent_state_dir: dir.to_owned(),
        control_socket: dir.join("crmd.sock"),
        agent_program: "/proc/self/exe".into(),
        lsb_dir: dir.to_owned(),
        heartbeat_dir: dir.to_owned(),
        fence_dirs: vec![dir.to_owned()],
        device_times: dir.join("devices"),
    }
}

pub(crate) fn call_context(dir: &Path) -> (Rc<CallContext>, UnboundedReceiver<Notice>) {
    let (to_loop, inbox) = EventSender::channel();
    // Tests run in parallel in one process, so each needs its own tokens.
    let run = format!("test{:032x}", crate::system::random::bits().expect("random"));
    let context = CallContext {
        paths: paths(dir),
        journal: Journal::open(&dir.join("ops")).expect("journal"),
        cgroups: None,
        awaited: AwaitedChildren::default(),
        slots: Default::default(),
        batch_probe: Default::default(),
        unkillable: Unkillable::default(),
        priority: None,
        fence_programs: Rc::default(),
        run,
        masking: Default::default(),
        to_loop,
    };
    (Rc::new(context), inbox)
}

/// An operation of group `g`, resource `r`, with a timeout of 5 s.
pub(crate) fn operation(agent: &str, action: Action) -> Operation {
    let parts: Vec<&str> = agent.splitn(3, ':').collect();
    let (class, name) = match parts.as_slice() {
        ["ocf", provider, name] => (AgentClass::Ocf { provider: (*provider).to_owned() }, *name),
        ["lsb", name] => (AgentClass::Lsb, *name),
        ["heartbeat", name] => (AgentClass::Heartbeat, *name),
        ["systemd", name] => (AgentClass::Systemd, *name),
        _ => (AgentClass::Own, agent),
    };
    Operation {
        op: OpId(1),
        group: GroupId::new("g"),
        resource: ResourceId::new("r"),
        action,
        timeout: Span::secs(5),
        spec: Arc::new(Resource {
            id: ResourceId::new("r"),
            agent: AgentRef { class, name: name.to_owned() },
            params: Default::default(),
            args: Vec::new(),
            timeouts: Timeouts::default(),
            interval: Span::secs(10),
            may_rest: false,
            options: Default::default(),
            check: None,
            described_claims: Vec::new(),
            on_fail: OnFail::Restart,
            stateless: false,
            observe_everywhere: false,
        }),
        word: Default::default(),
        probe: false,
        validates: Vec::new(),
    }
}
