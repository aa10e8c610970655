//! Checks the paths in a resource's parameters, to find the mistakes of an edit that no agent can
//! see.

use super::absent_parts::{parameter_paths, paths};
use crm_agents::contract::absent_parts::leads_below;
use crm_core::data::readiness::ResourceOrder;
use crm_core::model::Resource;
use std::path::Path;
use std::time::SystemTime;

#[derive(Default)]
pub(super) struct NamedPaths {
    /// Paths that do not exist, but that the resource's start may create.
    pub(super) may_create: Vec<String>,
    pub(super) fault: Option<String>,
}

/// `started` is when the resource was started by its present definition. The check runs on a
/// separate thread, because a filesystem may hang.
pub(super) async fn examine(order: &ResourceOrder, started: Option<SystemTime>) -> NamedPaths {
    if parameter_paths(&order.spec).next().is_none() {
        return NamedPaths::default();
    }
    let (order, (answer, found)) = (order.clone(), tokio::sync::oneshot::channel());
    let thread = std::thread::Builder::new().name("crmd-readiness".to_owned());
    let _ = crate::realtime::spawn(thread, move || {
        let missing =
            parameter_paths(&order.spec).filter(|it| !order.runs && !Path::new(it).exists());
        let may_create = missing.map(str::to_owned).collect();
        let fault = unmounted_path(&order).or_else(|| missing_argument(&order, started?));
        let _ = answer.send(NamedPaths { may_create, fault });
    });
    found.await.unwrap_or_default()
}

/// The agent still finds such a path, because the volume is mounted until the edit.
fn unmounted_path(order: &ResourceOrder) -> Option<String> {
    let path =
        parameter_paths(&order.spec).find(|it| leads_below(Path::new(it), &order.lost_mounts))?;
    Some(format!("{path} is on a volume that would no longer be mounted there before it starts"))
}

/// Finds a changed path in a command line that does not exist. The program may create the new path,
/// unless the old path was an input: a file that existed before the start, and has not been written
/// since.
fn missing_argument(order: &ResourceOrder, started: SystemTime) -> Option<String> {
    let (before, after) = (arguments(order.replaces.as_ref()?), arguments(&order.spec));
    if before.len() != after.len() {
        return None;
    }
    before.iter().zip(after).find_map(|(old, new)| {
        if before.contains(&new) || new.exists() || leads_below(new, &order.absent.mount_points) {
            return None;
        }
        let old_file = old.metadata().ok()?;
        // Exclude logs: an idle log has not been written since the start either, but is no input.
        let is_log = old.to_string_lossy().contains("log");
        let is_input = old_file.modified().ok()? < started && !is_log;
        let lacks_directory = !old_file.is_dir() && !new.parent()?.exists();
        (is_input || lacks_directory).then(|| {
            format!("{} does not exist, unlike {}, which it replaces", new.display(), old.display())
        })
    })
}

fn arguments(spec: &Resource) -> Vec<&Path> {
    let lines = spec.params.get("command").into_iter().chain(&spec.args);
    let all = lines.flat_map(|it| paths(it)).filter(|it| !it.starts_with("/dev/"));
    all.map(Path::new).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::executor::testing::operation;
    use crm_core::data::operation::Action;
    use std::sync::Arc;
    use std::time::UNIX_EPOCH;

    fn edit(old: &str, new: &str) -> ResourceOrder {
        let [old, new] = [old, new].map(|path| {
            let mut spec = operation("process", Action::Status).spec;
            Arc::make_mut(&mut spec).params.insert("command".into(), format!("app --file={path}"));
            spec
        });
        ResourceOrder { replaces: Some(old), ..ResourceOrder::new(&new) }
    }

    #[test]
    fn a_missing_path_is_a_fault_unless_the_program_may_create_it() {
        let (only_read, written) = (SystemTime::now(), UNIX_EPOCH);
        for (new, started, is_fault) in [
            ("/etc/paswd", only_read, true),
            ("/etc/group", only_read, false),
            ("/etc/paswd", written, false),
            ("/ect/passwd", written, true),
        ] {
            assert_eq!(
                missing_argument(&edit("/etc/passwd", new), started).is_some(),
                is_fault,
                "{new}"
            );
        }
    }
}
