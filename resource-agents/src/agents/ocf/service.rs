//! Runs a promotable OCF agent as a managed service whose copies are ranked by score. The daemon
//! calls it in place of that agent.

use std::path::{Path, PathBuf};

use super::instance::{Instance, Role};
use crate::contract::{Action, Agent, Call, Context, Exit, Failure, Outcome};
use crate::metadata::{ActionSpec, DEMOTE, Kind, MetaData, PROMOTE, Parameter};
use crate::ocf::tools;
use crate::replicated::SYSTEM;
use crate::shared::state_files;
use crm_metadata::replica::{Checked, Data};

pub const NAME: &str = "ocf-service";
/// Under Pacemaker, the agent on the primary writes the cluster property `ID_REPL_INFO`, and the
/// agents on the replicas read it.
const REPL_INFO: &str = "REPL_INFO";

pub(crate) struct OcfService;

impl Agent for OcfService {
    const NAME: &str = NAME;
    const LISTED: bool = false;

    fn meta_data() -> MetaData {
        let mut meta = MetaData {
            name: NAME.to_owned(),
            short_description: "Runs the OCF agent of a managed service".to_owned(),
            parameters: vec![Parameter::new("agent", Kind::String, "ocf:PROVIDER:NAME").required()],
            other_parameters: true,
            roles: true,
            ..MetaData::usual()
        };
        meta.actions.extend([PROMOTE, DEMOTE].map(|word| ActionSpec::new(word, 60_000)));
        meta
    }

    fn run(call: &Call) -> Outcome {
        match call.action {
            Action::Start => Server::new(call)?.start(),
            Action::Stop => Server::new(call)?.stop(),
            Action::Status => Server::new(call)?.status(),
            // It may run beside another call, so it needs tools of its own.
            Action::Validate | Action::MetaData => {
                Instance::new(&call.part("validate"))?.act("validate-all")
            }
        }
    }

    fn run_optional(action: &str, call: &Call) -> Outcome {
        let server = Server::new(call)?;
        if action == PROMOTE { server.promote() } else { server.stop() }
    }
}

struct Server<'a> {
    call: &'a Call,
    instance: Instance<'a>,
    /// Names the primary that the running replica has been attached to.
    follows: PathBuf,
    /// Exists while the last promotion has not succeeded.
    unpromoted: PathBuf,
}

impl<'a> Server<'a> {
    fn new(call: &'a Call) -> Result<Server<'a>, Failure> {
        let instance = Instance::new(call)?;
        let [follows, unpromoted] = ["follows", "unpromoted"].map(|it| instance.directory.join(it));
        Ok(Server { call, instance, follows, unpromoted })
    }

    fn role(&self) -> Result<Role, Failure> {
        self.instance.role_of(&self.instance.monitor()?)
    }

    fn expect_role(&self, role: Role, otherwise: &str) -> Outcome {
        match self.role()? == role {
            true => Ok(()),
            false => {
                Err(Failure::generic(format!("{} {otherwise}; see its log", self.instance.agent)))
            }
        }
    }

    fn is_attached(&self) -> bool {
        let follows = state_files::load(&self.follows).ok().flatten();
        follows.is_some() && follows.as_deref() == self.call.context.other_primary()
    }

    fn status(&self) -> Outcome {
        let (role, channel) = (self.role(), &self.call.channel);
        let is_standby = self.call.context.other_primary().is_some();
        let score = self.instance.score();
        channel.report(|it| (it.system, it.score) = (Some(SYSTEM.to_owned()), Some(score)));

        match role? {
            Role::Stopped => {
                // After a failed promotion, `standby` lets the role return to the previous primary.
                let has_failed = self.unpromoted.exists() && !is_standby;
                let data = if has_failed { Data::Standby } else { Data::Primary };
                channel.report(|it| it.data = Some(data));
                return Err(Failure::not_running(format!("{} is stopped", self.instance.agent)));
            }
            Role::Promoted => {
                channel.report(|it| it.data = Some(Data::Primary));
                self.publish();
            }
            Role::Replica => channel.report(|it| {
                it.data = Some(Data::Standby);
                if self.is_attached() {
                    // The agents offer no way to check the replication.
                    it.streams = Some(true);
                } else if is_standby {
                    it.unfit = Some("it has not been attached to the primary yet".to_owned());
                    it.needs_restart = true;
                }
            }),
        }
        channel.report(|it| it.settings = Some(Checked));
        Ok(())
    }

    fn start(&self) -> Outcome {
        // After a crash an agent reports a failure until it has been stopped.
        let role = self.role().or_else(|_| self.stop().map(|()| Role::Stopped))?;
        if role == Role::Replica && self.is_attached() {
            return Ok(());
        }

        record(&self.follows, None)?;
        record(&self.instance.started_file(), Some(""))?;
        let primary = self.call.context.other_primary();
        self.supply_repl_info(primary.and(self.call.context.roles.published.as_deref()))?;
        if role == Role::Stopped {
            self.instance.change("start")?;
        }
        let Some(primary) = primary else { return Ok(()) };

        if role != Role::Stopped {
            self.instance.announce("pre", PROMOTE, primary)?;
            self.instance.announce("post", PROMOTE, primary)?;
        }
        self.expect_role(Role::Replica, "is no replica after its start")?;
        record(&self.follows, Some(primary))
    }

    fn supply_repl_info(&self, info: Option<&str>) -> Outcome {
        let name = self.instance.own_attribute(REPL_INFO);
        record(&tools::file(&self.instance.directory, &name), info)
    }

    /// Passes the `ID_REPL_INFO` of a primary to the cluster.
    fn publish(&self) {
        let info = self.instance.attribute(&self.instance.own_attribute(REPL_INFO));
        self.call.channel.report(|it| it.published = info);
    }

    fn promote(&self) -> Outcome {
        record(&self.follows, None)?;
        record(&self.instance.started_file(), Some(""))?;
        record(&self.unpromoted, Some(""))?;
        self.instance.change(PROMOTE)?;
        self.expect_role(Role::Promoted, "is not the primary after its promotion")?;
        self.publish();
        record(&self.unpromoted, None)
    }

    fn stop(&self) -> Outcome {
        record(&self.follows, None)?;

        // A server that hangs must leave time for the agent's `stop`.
        let Call { action, parameters, context, channel } = self.call;
        let deadline = context.deadline.at_most(context.deadline.remaining() / 2);
        let hurried = Call {
            action: *action,
            parameters: parameters.clone(),
            context: Context { deadline, ..context.clone() },
            channel: channel.duplicate(),
        };
        let hurried = Instance::new(&hurried)?;
        let code = hurried.monitor()?.code;

        // 9 is a primary that has failed.
        if matches!(code, Some(8 | 9 | 191)) {
            // The demotion must not wait for another primary. If it fails, the stop ends the role.
            self.supply_repl_info(None)?;
            // `post-demote` is left out, because it only prepares a replica, while clients wait.
            hurried.notify("pre", DEMOTE, &[DEMOTE, "stop"]);
            let _ = hurried.act(DEMOTE);
        }

        if code == Some(Exit::NotRunning.code()) {
            // The agent may still have to clean up.
            self.instance.act("stop")?;
        } else {
            hurried.notify("pre", "stop", &["stop"]);
            self.instance.act("stop")?;
            self.expect_role(Role::Stopped, "still runs after its stop")?;
        }
        record(&self.instance.started_file(), None)
    }
}

/// Writes or removes a state file.
fn record(file: &Path, text: Option<&str>) -> Outcome {
    text.map_or_else(|| state_files::remove(file), |text| state_files::store(file, text))
        .map_err(|error| Failure::system(format!("cannot update {}", file.display()), &error))
}
