//! The last definition of an observed service that has found a role on this node. It is kept until
//! the next boot, so that a reload does not put a bad edit into effect.

use crate::executor::CallContext;
use crate::store::replace_file;
use crm_core::model::Service;
use crm_core::types::id::ServiceId;
use std::fs;
use std::path::PathBuf;

fn file(context: &CallContext, service: &ServiceId) -> PathBuf {
    context.paths.agent_state_dir.join(format!("{service}.role.definition"))
}

/// The definition that has worked last, unless it asks for the role in the same way as
/// `configured`.
pub(super) fn other_than(context: &CallContext, configured: &Service) -> Option<Service> {
    let bytes = fs::read(file(context, &configured.id)).ok()?;
    let saved: Service = serde_json::from_slice(&bytes).ok()?;
    let question =
        |it: &Service| (it.agent.clone(), it.params.clone(), it.roles.clone(), it.timeouts.status);
    (question(&saved) != question(configured)).then_some(saved)
}

pub(super) fn save(context: &CallContext, service: &Service) {
    let bytes = serde_json::to_vec(service).unwrap_or_default();
    // The parameters may be secret.
    if let Err(error) = replace_file(&file(context, &service.id), &bytes, 0o600) {
        crate::log::debug(format_args!("the definition of {} is not saved: {error}", service.id));
        forget(context, &service.id);
    }
}

pub(super) fn forget(context: &CallContext, service: &ServiceId) {
    // There is no file if the service has never had a role here.
    let _ = fs::remove_file(file(context, service));
}
