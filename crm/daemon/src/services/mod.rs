//! Observed services, whose roles are decided outside the cluster. Each is checked on this node,
//! and its role is reported to the core.
//!
//! Each service has one task, so its checks never overlap. An agent that keeps a connection open
//! reports changes at once; the periodic checks continue in case it misses one.
//!
//! A node uses a changed definition only once that finds a role there. Until then it goes on with
//! the earlier one, so that a bad edit takes no address down (I12).

mod debounce;
mod observer;
mod role_answer;
pub(crate) mod stale_primary;
#[cfg(test)]
mod tests;
mod was_primary;
mod working_definition;

use self::observer::Observer;
use crate::executor::CallContext;
use crm_collections::SortedMap;
use crm_core::Input;
use crm_core::data::packet::RoleReport;
use crm_core::model::{Cluster, Service};
use crm_core::types::id::{NodeId, ServiceId};
use std::rc::Rc;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// The services observed on this node.
#[derive(Debug)]
pub(crate) struct Services {
    context: Rc<CallContext>,
    observed: SortedMap<ServiceId, Task>,
}

#[derive(Debug)]
struct Task {
    service: Service,
    /// Dropping this ends the task, which then returns its state.
    _end: oneshot::Sender<()>,
    task: JoinHandle<Observer>,
}

impl Services {
    pub(crate) fn new(context: Rc<CallContext>) -> Services {
        Services { context, observed: SortedMap::new() }
    }

    /// Sets the observed services. One whose configuration changes keeps its known role.
    pub(crate) fn configure(&mut self, own: &NodeId, cluster: &Cluster) {
        let wanted = |service: &Service| service.is_observed_on(own);
        let gone: Vec<ServiceId> = self
            .observed
            .keys()
            .filter(|id| !cluster.service(id).is_some_and(wanted))
            .cloned()
            .collect();
        for id in gone {
            self.observed.remove(&id);
            working_definition::forget(&self.context, &id);
            was_primary::forget(&self.context, &id);
            let report = RoleReport { role: None, attributes: SortedMap::new() };
            self.context.to_loop.input(Input::RoleSeen { service: id, report });
        }
        for service in cluster.services.iter().filter(|service| wanted(service)) {
            let before = self.observed.remove(&service.id);
            let task = match before {
                Some(task) if task.service == *service => task,
                before => self.begin(service, before),
            };
            self.observed.insert(service.id.clone(), task);
        }
    }

    fn begin(&self, service: &Service, before: Option<Task>) -> Task {
        let (end, ended) = oneshot::channel();
        let before = before.map(|task| task.task);
        let (context, own) = (self.context.clone(), service.clone());
        let task = tokio::task::spawn_local(async move {
            // Wait for the previous task's last check to end.
            let known = match before {
                Some(task) => task.await.ok(),
                None => None,
            };
            let mut observer = known.unwrap_or_default();
            observer.observe(&context, &own, ended).await;
            observer
        });
        Task { service: service.clone(), _end: end, task }
    }
}
