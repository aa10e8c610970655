//! The agent `promotable`: an OCF agent with roles is promoted where its group runs, and demoted when the group stops.

use crm_collections::SortedMap;

use super::instance::{Instance, Role};
use crate::agents::drbd;
use crate::contract::deadline::Pause;
use crate::contract::{Action, Agent, Call, Failure, Outcome};
use crate::metadata::{Kind, MetaData, Parameter};
use crate::shared::state_files;

/// Its name in `cluster.yaml`.
pub const NAME: &str = "promotable";
/// The value of `copies` for data that the service replicates itself.
const EACH_NODE: &str = "each-node";

pub(crate) struct Promotable;

impl Agent for Promotable {
    const NAME: &str = NAME;
    const LISTED: bool = false;

    fn meta_data() -> MetaData {
        let copies = "`one`: the data move with the group, and a stop ends the service. `each-node`: the service replicates, \
                      a promotion needs the agent's score, and a stop leaves a replica running";
        MetaData {
            name: NAME.to_owned(),
            short_description: "An OCF agent with roles, promoted where its group runs".to_owned(),
            long_description: "All other parameters are passed to the OCF agent.".to_owned(),
            parameters: vec![
                Parameter::new("agent", Kind::String, "ocf:PROVIDER:NAME").required(),
                Parameter::new("copies", Kind::String, copies)
                    .values(&["one", EACH_NODE])
                    .required(),
            ],
            other_parameters: true,
            ..MetaData::usual()
        }
    }

    fn run(call: &Call) -> Outcome {
        let replicates = call.parameters.text("copies") == Some(EACH_NODE);
        let service = Service { call, instance: Instance::new(call)?, replicates };
        match call.action {
            Action::Start => service.start(),
            Action::Stop => service.stop(),
            Action::Status => {
                report_drbd_settings(call);
                service.status()
            }
            Action::Validate | Action::MetaData => service.instance.act("validate-all"),
        }
    }
}

/// LINBIT's agent does not tell whether its resource can lose writes, so its file is read here.
fn report_drbd_settings(call: &Call) {
    // `call.parameters` has only the parameters that our own meta-data declare.
    let resource = std::env::var("CRM_DRBD_RESOURCE").ok();
    if let Some(writes_alone) = resource.as_deref().and_then(drbd::writes_alone) {
        call.channel.attribute("writes_alone", if writes_alone { "yes" } else { "no" });
    }
}

/// Whether the agent would have to find the best copy by attributes of other nodes, which our tools do not share.
pub fn compares_copies(name: &str, parameters: &SortedMap<String, String>) -> bool {
    parameters.get("copies").is_some_and(|copies| copies == EACH_NODE)
        && DATABASES.split(' ').any(|known| known == name)
}

const DATABASES: &str = "SAPHana SAPHanaController db2 galera mariadb mysql pgsql pgsqlms \
    rabbitmq-server-ha redis";

struct Service<'a> {
    call: &'a Call,
    instance: Instance<'a>,
    replicates: bool,
}

impl Service<'_> {
    fn role(&self) -> Result<Role, Failure> {
        let finished = self.instance.monitor()?;
        match finished.code {
            // Agents report invalid parameters on a node where the group's volume is not mounted.
            Some(2 | 5 | 6) if !self.replicates && !self.instance.started_file().exists() => {
                Ok(Role::Stopped)
            }
            _ => self.instance.role_of(&finished),
        }
    }

    fn status(&self) -> Outcome {
        let agent = self.instance.agent;
        let replica = format!("{agent} runs as a replica and is not promoted");
        match self.role()? {
            Role::Promoted => Ok(()),
            Role::Stopped => Err(Failure::not_running(format!("{agent} is stopped"))),
            Role::Replica if self.replicates => Err(Failure::not_running(replica)),
            // It holds the only copy open, so it has to be stopped before the group moves.
            Role::Replica => Err(Failure::generic(replica)),
        }
    }

    fn start(&self) -> Outcome {
        // After a crash an agent reports a failure until it has been demoted and stopped.
        let role = self.role().or_else(|_| self.stop().and_then(|()| self.role()))?;
        if role == Role::Stopped {
            // Invalid parameters must fail before the start is recorded, or the stop that follows
            // would fail too.
            let refused = self.instance.monitor()?;
            if matches!(refused.code, Some(2 | 5 | 6)) {
                return Err(self.instance.failure("monitor", &refused));
            }
        }
        state_files::store(&self.instance.started_file(), "")
            .map_err(|error| Failure::system("cannot record the start", &error))?;
        match role {
            Role::Promoted => return Ok(()),
            Role::Stopped => self.instance.change("start")?,
            Role::Replica => {}
        }
        if self.replicates {
            self.wait_for_score()?;
        }
        self.instance.change("promote")?;
        self.status().map_err(|failure| Failure::generic(format!("after the promotion, {failure}")))
    }

    /// Only the agent knows whether this copy is good. Half of the time is kept for the promotion.
    fn wait_for_score(&self) -> Outcome {
        let deadline = self.call.context.deadline;
        let (until, mut pause) = (deadline.at_most(deadline.remaining() / 2), Pause::slow());
        while self.role()? == Role::Stopped || self.instance.score() == 0 {
            if !pause.sleep(until) {
                return Err(Failure::generic(format!(
                    "{} gives this node no promotion score above 0, so its copy may be stale; check the replication",
                    self.instance.agent
                )));
            }
        }
        Ok(())
    }

    fn stop(&self) -> Outcome {
        let at_rest = |role: &Result<Role, Failure>| {
            *role == Ok(Role::Stopped) || self.replicates && *role == Ok(Role::Replica)
        };
        // A recovery starts the server, so recover only what we started: on shared storage, data
        // that another node is serving also looks like a crash.
        let is_ours = self.call.action == Action::Start || self.instance.started_file().exists();
        let change = |action, role: &Result<Role, Failure>| match role {
            Err(_) if is_ours => self.instance.recover(action),
            _ => self.instance.change(action),
        };
        let mut role = self.role();
        if matches!(role, Ok(Role::Promoted) | Err(_)) {
            // A demotion that fails is followed by a full stop.
            role = change("demote", &role).and_then(|()| self.role());
        }
        if !at_rest(&role) {
            change("stop", &role)?;
            if self.role()? != Role::Stopped {
                return Err(Failure::generic(format!(
                    "{} still runs after its stop",
                    self.instance.agent
                )));
            }
        }
        state_files::remove(&self.instance.started_file())
            .map_err(|error| Failure::system("cannot record the stop", &error))
    }
}
