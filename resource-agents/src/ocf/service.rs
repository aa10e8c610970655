//! Runs a promotable OCF agent as a managed service whose copies are ranked by score. The daemon
//! calls it in place of that agent.

use std::net::ToSocketAddrs;
use std::path::{Path, PathBuf};

use nix::sys::signal::Signal;

use super::database::{Database, FinalPosition, Replication, parameter, position_text};
use super::instance::{Instance, Role};
use super::mysql::{self, Mysql};
use super::mysql_history::{self, History, Promotion, Resume};
use super::redis::{self, Redis};
use super::{mysql_log, redis_position, tools};
use crate::agents::Agent;
use crate::contract::deadline::{Deadline, PROBE_TIMEOUT};
use crate::contract::silence::Silent;
use crate::contract::{Action, Call, Context, Exit, Failure, Outcome, Watch};
use crate::metadata::{ActionSpec, DEMOTE, Kind, MetaData, PROMOTE, Parameter};
use crate::shared::state_files;
use crate::supervised::stop;

pub const NAME: &str = "ocf-service";
/// Under Pacemaker, the agent on the primary writes the cluster property `ID_REPL_INFO`, and the
/// agents on the replicas read it.
const REPL_INFO: &str = "REPL_INFO";
/// The attribute that replaces the `ID_REPL_INFO` which the cluster has recorded.
const REPUBLISHED: &str = "republished";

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
            Action::Validate | Action::MetaData => Server::new(&call.part("validate"))?.validate(),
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
    /// Exists from the start of the server until it has been seen connected to its primary.
    unconnected: PathBuf,
    /// Exists while the last promotion has not succeeded.
    unpromoted: PathBuf,
    /// Exists while the last status check has waited for its whole timeout in vain.
    unanswered: PathBuf,
    /// The attributes that describe where the log ended when the primary was stopped.
    final_position: PathBuf,
    is_mysql: bool,
    is_redis: bool,
}

impl<'a> Server<'a> {
    fn new(call: &'a Call) -> Result<Server<'a>, Failure> {
        let mut instance = Instance::new(call)?;
        let [is_mysql, is_redis] = [":mysql", ":redis"].map(|name| instance.agent.ends_with(name));
        if is_mysql {
            instance.set_variable("OCF_CHECK_LEVEL", mysql::CHECK_LEVEL);
        }
        if is_redis {
            for (name, value) in redis::client_variables(&instance.directory).into_iter().flatten()
            {
                instance.set_variable(name, &value);
            }
        }
        let [follows, unconnected, unpromoted, unanswered, final_position] =
            ["follows", "unconnected", "unpromoted", "unanswered", "final-position"]
                .map(|it| instance.directory.join(it));
        Ok(Server {
            call,
            instance,
            follows,
            unconnected,
            unpromoted,
            unanswered,
            final_position,
            is_mysql,
            is_redis,
        })
    }

    /// The server behind the agent, if we know how to query it.
    fn database(&self) -> Option<&'static dyn Database> {
        match (self.is_mysql, self.is_redis) {
            (true, _) => Some(&Mysql),
            (_, true) => Some(&Redis),
            _ => None,
        }
    }

    /// Why the agent cannot manage the installed server.
    fn unsupported_server(&self) -> Option<String> {
        self.is_mysql.then(|| mysql::unsupported_program(self.call.context.deadline)).flatten()
    }

    fn validate(&self) -> Outcome {
        self.instance.act("validate-all")?;
        self.unsupported_server().map_or(Ok(()), |why| Err(Failure::installed(why)))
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
        follows.is_some()
            && follows.as_deref() == self.instance.other_primary()
            && self.mysql_promotion().is_none_or(|it| it.is_followed())
    }

    fn has_failed_promotion(&self) -> bool {
        self.unpromoted.exists() && self.instance.other_primary().is_none()
    }

    fn status(&self) -> Outcome {
        let (mut role, channel) = (self.monitor_role(), &self.call.channel);
        // An overload may have ended between the agent's check and the question about it.
        if self.database().is_some() && role.as_ref().is_err_and(|it| it.silent.is_none()) {
            role = self.monitor_role();
        }
        channel.attribute("system", NAME);
        channel.attribute("score", self.instance.score());
        // This makes `crm service init` refuse. A service that is set up keeps running.
        if self.call.context.roles.primary.is_none() {
            self.unsupported_server().iter().for_each(|why| channel.attribute("unfit", why));
        }

        let role = role?;
        // A reset of the log changes the data position.
        let republished = if role == Role::Promoted { self.check_mysql_log() } else { Ok(None) };
        let own_writes = self.report_data_position(role);
        match role {
            Role::Stopped => {
                // After a failed promotion, `standby` lets the role return to the previous primary.
                let has_failed = self.has_failed_promotion();
                channel.attribute("data", if has_failed { "standby" } else { "primary" });
                let stored = state_files::load(&self.final_position).ok().flatten();
                for (name, value) in
                    stored.iter().flat_map(|it| it.lines()).filter_map(|it| it.split_once(' '))
                {
                    channel.attribute(name, value);
                }
                return Err(Failure::not_running(format!("{} is stopped", self.instance.agent)));
            }
            Role::Promoted => {
                channel.attribute("data", "primary");
                self.publish();
                republished.iter().flatten().for_each(|it| channel.attribute(REPUBLISHED, it));
                self.report_primary(republished.err())?;
            }
            Role::Replica => {
                channel.attribute("data", "standby");
                if self.is_attached() {
                    self.report_replica(own_writes);
                } else if self.instance.other_primary().is_some() {
                    channel.attribute("unfit", "it has not been attached to the primary yet");
                    channel.attribute("needs_restart", "yes");
                }
            }
        }
        // An operator may have started the server.
        let _ = state_files::remove(&self.final_position);
        channel.attribute("settings", "checked");
        self.pid().into_iter().for_each(|pid| channel.watch(Watch::Process(pid)));
        Ok(())
    }

    fn monitor_role(&self) -> Result<Role, Failure> {
        // The server of an unknown agent may always need the whole timeout.
        let context = &self.call.context;
        let deadline = self.database().map_or(context.deadline, |_| context.probe_deadline());
        let monitor = self.instance.monitor_until(deadline)?;
        let is_unanswered = monitor.code.is_none() && context.deadline.passed();
        let _ = record(&self.unanswered, is_unanswered.then_some(""));
        self.instance.role_of(&monitor).map_err(|it| self.unless_slow(it, deadline))
    }

    /// The agents report an error also for a server that is only slow or busy.
    fn unless_slow(&self, failure: Failure, deadline: Deadline) -> Failure {
        let failure = failure.silent_after(deadline);
        let database = self.database().filter(|_| failure.silent.is_none());
        match database.and_then(|it| it.overload(self.call.context.deadline.for_probe())) {
            Some(why) => Failure::generic(why).silent(Silent::Server),
            None => failure,
        }
    }

    /// The agent of Redis would wait for ever for a server that hangs, and get the node fenced.
    fn kill_redis(&self) {
        let name = |pid: &i32| std::fs::read_to_string(format!("/proc/{pid}/comm"));
        let is_server = |pid: &i32| name(pid).is_ok_and(|it| it.trim() == "redis-server");
        if let Some(pid) = self.pid().filter(is_server) {
            self.call.channel.progress("it does not answer, and is killed");
            stop::signal(&[pid], Signal::SIGKILL);
        }
    }

    /// The text that a MariaDB primary has to publish anew, because its log was reset.
    fn check_mysql_log(&self) -> Result<Option<String>, String> {
        let Context { node, roles, deadline, .. } = &self.call.context;
        if !self.is_mysql || roles.primary.as_ref() != Some(node) {
            return Ok(None);
        }
        let published = roles.published.as_deref();
        if published.is_none() {
            // No replica has a position in this log yet.
            let _ = state_files::remove(&mysql_log::mark_file());
        }

        let reset = mysql_log::last_reset(deadline.for_probe())?;
        let text =
            published.zip(reset).map(|(old, reset)| Promotion::parse(old).after_reset(reset));
        Ok(text.filter(|text| Some(text.as_str()) != published))
    }

    fn report_primary(&self, fault: Option<String>) -> Outcome {
        let (Some(database), channel) = (self.database(), &self.call.channel) else {
            return Ok(());
        };
        let deadline = self.call.context.deadline.for_probe();
        match fault.map_or_else(|| database.check_primary(deadline), Err) {
            Ok(position) => channel.attribute("position", position_text(position)),
            Err(why) => {
                // A server that has begun to hang since the agent's check has not passed this one.
                // Without the time to ask it again, a blocked query would count as such a hang.
                if deadline.passed() && self.call.context.deadline.remaining() >= PROBE_TIMEOUT {
                    self.monitor_role()?;
                }
                channel.attribute("degraded", why);
            }
        }
        Ok(())
    }

    /// Returns the fault of a replica that has writes of its own.
    fn report_data_position(&self, role: Role) -> Option<String> {
        let context = &self.call.context;
        context.roles.primary.as_ref().filter(|_| role != Role::Stopped)?;
        let (deadline, channel) = (context.deadline.for_probe(), &self.call.channel);

        if self.is_mysql {
            let (history, promotion) = (History::read(deadline).ok()??, self.mysql_promotion());
            channel.attribute("data_position", history.data_position(promotion.as_ref()));
            return history.expect_no_own_writes(&promotion?).err();
        }

        let position = match role {
            _ if !self.is_redis => None,
            Role::Promoted => self.advance_redis_position(deadline),
            _ if self.is_attached() => redis_position::read(&self.nodes(), deadline),
            _ => redis_position::read_detached(&self.nodes(), deadline),
        };
        channel.attribute("data_position", position?);
        None
    }

    /// Only the primary that the cluster has named writes a position.
    fn advance_redis_position(&self, deadline: Deadline) -> Option<u64> {
        let Context { node, roles, .. } = &self.call.context;
        let own = roles.primary.as_deref().filter(|primary| self.is_redis && primary == node)?;
        redis_position::advance(own, &self.nodes(), &self.instance.directory, deadline)
    }

    fn report_replica(&self, fault: Option<String>) {
        let channel = &self.call.channel;
        // Other agents offer no way to check the replication.
        let Some(database) = self.database() else { return channel.attribute("streams", "yes") };
        // An earlier release may have attached it. Without the note, it would pass for a new copy.
        if let Some(promotion) = self.mysql_promotion()
            && mysql_history::followed().is_none()
        {
            let _ = promotion.note_followed();
        }

        let deadline = self.call.context.deadline.for_probe();
        let checked =
            fault.map_or_else(|| database.check_replica(&self.instance.directory, deadline), Err);
        match checked.and_then(|found| self.expect_source(found)) {
            Ok(Replication { connected, position, history, .. }) => {
                channel.attribute("streams", if connected { "yes" } else { "no" });
                channel.attribute("position", position_text(position));
                history.into_iter().for_each(|it| channel.attribute("fork", position_text(it)));
                if connected {
                    let _ = state_files::remove(&self.unconnected);
                } else if self.unconnected.exists() {
                    // Its data may have been replaced while it was stopped.
                    channel.attribute("unfit", "it has not reached the primary since its start");
                }
            }
            Err(why) => {
                channel.attribute("unfit", "its server has a fault, which `crm status` shows");
                channel.attribute("degraded", why);
            }
        }
    }

    /// A position in another server's log says nothing about the primary's writes.
    fn expect_source(&self, found: Replication) -> Result<Replication, String> {
        let primary = self.instance.other_primary().unwrap_or_default();
        let info = self.instance.attribute(&self.instance.own_attribute(REPL_INFO));
        let published = info.as_deref().and_then(|info| info.split('|').next());
        match found.source.as_deref() {
            Some(host)
                if ![Some(primary), self.link_of(primary), published].contains(&Some(host)) =>
            {
                let expected = published.unwrap_or(primary);
                Err(format!("it replicates from {host}; point it to the primary, {expected}"))
            }
            _ => Ok(found),
        }
    }

    /// The server's process, if we know the agent's pid file.
    fn pid(&self) -> Option<i32> {
        let file = if self.is_redis {
            let directory = parameter("rundir", "/var/run/redis");
            format!("{directory}/{}", parameter("pidfile_name", "redis-server.pid"))
        } else if self.is_mysql {
            parameter("pid", "/var/run/mysqld/mysqld.pid")
        } else {
            return None;
        };
        state_files::load(file.as_ref()).ok()??.trim().parse().ok()
    }

    fn start(&self) -> Outcome {
        record(&self.final_position, None)?;
        let is_new = !self.is_attached();
        self.start_and_attach()?;
        if self.is_mysql && self.is_attached() {
            // The replica works without this, and the next status check reports any fault.
            let _ = mysql::shorten_reconnection(is_new, self.call.context.deadline);
        }
        Ok(())
    }

    fn start_and_attach(&self) -> Outcome {
        // After a crash an agent reports a failure until it has been stopped.
        let role = self.role().or_else(|_| self.stop().map(|()| Role::Stopped))?;
        if role == Role::Replica && self.is_attached() {
            return Ok(());
        }

        record(&self.follows, None)?;
        record(&self.instance.started_file(), Some(""))?;
        let primary = self.instance.other_primary();
        if role == Role::Stopped {
            self.start_server()?;
        }
        let Some(primary) = primary else { return Ok(()) };

        match role {
            // The next status check reports the data position, for which the primary may be
            // waiting, and asks for another start. If that one fails, the server keeps running.
            Role::Stopped if self.database().is_some() => return Ok(()),
            Role::Stopped => {}
            _ if self.is_mysql => self.attach_mysql(primary)?,
            _ => self.announce_primary(primary)?,
        }
        self.expect_role(Role::Replica, "is no replica after its start")?;
        record(&self.follows, Some(primary))
    }

    /// A known database starts without following a primary, so that its data can be checked.
    fn start_server(&self) -> Outcome {
        let primary = self.instance.other_primary();
        self.supply_repl_info(primary.filter(|_| self.database().is_none()))?;
        record(&self.unconnected, Some(""))?;

        if self.is_redis {
            let (name, function) = redis::START_AS_REPLICA;
            self.instance.act_with("start", vec![(name.to_owned(), function.to_owned())])
        } else if self.is_mysql && primary.is_some() {
            self.instance.act_with("start", mysql::start_detached())?;
            // The agent's usual start sets this score.
            record(&tools::file(&self.instance.directory, tools::SCORE), Some("1"))
        } else {
            self.instance.change("start")
        }
    }

    fn announce_primary(&self, primary: &str) -> Outcome {
        self.supply_repl_info(Some(primary))?;
        // The agents of the known databases ignore this one.
        if self.database().is_none() {
            self.instance.announce("pre", PROMOTE, primary)?;
        }
        self.instance.announce("post", PROMOTE, primary)
    }

    fn attach_mysql(&self, primary: &str) -> Outcome {
        // If the agent knows the primary, its `monitor` starts the replication of a refused copy.
        self.supply_repl_info(None)?;
        let deadline = self.call.context.deadline;
        let promotion = self.mysql_promotion().ok_or_else(|| {
            Failure::generic(
                "the primary has not published its log position; see its state in `crm status`",
            )
        })?;

        match mysql_history::prepare_replica(&promotion, deadline).map_err(Failure::generic)? {
            // `post-promote` would make it apply the primary's log a second time.
            Resume::AtOwnPosition => {
                self.supply_repl_info(Some(primary))?;
                mysql::query("START SLAVE", deadline).map_err(Failure::generic)?;
            }
            Resume::AtPromotion => self.announce_primary(primary)?,
        }
        promotion.note_followed().map_err(Failure::generic)
    }

    /// What the primary of a MariaDB replica has published.
    fn mysql_promotion(&self) -> Option<Promotion<'a>> {
        self.instance.other_primary().filter(|_| self.is_mysql)?;
        self.call.context.roles.published.as_deref().map(Promotion::parse)
    }

    /// Gives the agent the `ID_REPL_INFO` of this primary. `None` is this node.
    fn supply_repl_info(&self, primary: Option<&str>) -> Outcome {
        let info = match primary {
            // `redis` writes the name of its host, which may not resolve here.
            _ if self.is_redis => Some(primary.map_or_else(tools::host, |node| {
                let link = self.link_of(node).filter(|_| (node, 0).to_socket_addrs().is_err());
                link.unwrap_or(node).to_owned()
            })),
            Some(_) => self.call.context.roles.published.clone(),
            None => None,
        };
        self.set_own_attribute(REPL_INFO, info.as_deref())
    }

    /// Passes the `ID_REPL_INFO` of a primary to the cluster.
    fn publish(&self) {
        let info = self.instance.attribute(&self.instance.own_attribute(REPL_INFO));
        if let Some(info) = info.or_else(|| self.is_mysql.then(mysql::unknown_position)) {
            self.call.channel.attribute("published", info);
        }
    }

    fn set_own_attribute(&self, suffix: &str, value: Option<&str>) -> Outcome {
        record(&tools::file(&self.instance.directory, &self.instance.own_attribute(suffix)), value)
    }

    fn nodes(&self) -> Vec<&str> {
        self.instance.peers().map(|(name, _)| name).collect()
    }

    fn link_of(&self, node: &str) -> Option<&str> {
        self.instance.peers().find(|(name, _)| *name == node).map(|(_, address)| address)
    }

    fn promote(&self) -> Outcome {
        let former = state_files::load(&self.follows).ok().flatten();
        record(&self.follows, None)?;
        record(&self.instance.started_file(), Some(""))?;
        record(&self.unpromoted, Some(""))?;
        let mut history = None;
        if self.is_mysql {
            let deadline = self.call.context.deadline;
            let own = self.call.context.node.as_str();
            self.set_own_attribute(mysql::ADDRESS, self.link_of(own))?;
            if former.is_none() && self.unconnected.exists() {
                mysql_history::start_applier(deadline);
            }
            mysql::apply_relay_log(deadline).map_err(Failure::generic)?;
            history = match History::read(deadline) {
                Err(_) if self.unsupported_server().is_some() => None,
                read => read.map_err(Failure::generic)?,
            };
            record(&mysql_history::followed_file(), None)?;
            // This marks the log of a new primary. The status checks report the result.
            let _ = self.check_mysql_log();
            // Only `post-demote` of another node makes the replica forget the old primary.
            let other = self.instance.peers().map(|(name, _)| name).find(|name| *name != own);
            if let Some(node) = former.as_deref().or(other) {
                self.instance.announce("post", DEMOTE, node)?;
            }
        }

        if self.is_mysql || self.is_redis {
            // Clients wait for each call. These agents ignore the notifications of their own
            // promotion, and check its result themselves.
            self.instance.act(PROMOTE)?;
        } else {
            self.instance.change(PROMOTE)?;
            self.expect_role(Role::Promoted, "is not the primary after its promotion")?;
        }
        let info = self.instance.attribute(&self.instance.own_attribute(REPL_INFO));
        if let Some((info, fields)) = info.zip(history.and_then(|it| it.promotion_fields())) {
            self.set_own_attribute(REPL_INFO, Some(&format!("{}{fields}", info.trim_end())))?;
        }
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
        // One that has had a whole status timeout to answer does not get that time again.
        let has_hung = self.is_redis && self.unanswered.exists();
        let _ = state_files::remove(&self.unanswered);
        let answer_by = if has_hung { deadline.for_probe() } else { deadline };
        let code = hurried.monitor_until(answer_by)?.code;
        if code.is_none() && answer_by.passed() && self.is_redis {
            self.kill_redis();
        }
        let mut drained = None;
        // 9 is a primary that has failed.
        if matches!(code, Some(8 | 9 | 191)) {
            // The demotion must not wait for another primary. If it fails, the stop ends the role.
            self.supply_repl_info(None)?;
            // `post-demote` is left out, because it only prepares a replica, while clients wait.
            hurried.notify("pre", DEMOTE, &[DEMOTE, "stop"]);
            self.advance_redis_position(deadline.for_probe());
            // The demotion of `redis` would cut off replicas that have not received everything.
            let is_paused = self.is_redis && redis::pause_writes(context.deadline);
            let is_closed = is_paused || hurried.act(DEMOTE).is_ok();
            drained = self.database().map(|it| it.drain(deadline).ok().filter(|_| is_closed));
            // In a switchover too, because the successor may fail before it has a replica.
            if self.is_redis {
                redis::save_for_restart(deadline);
            }
        } else if code == Some(0) && self.is_mysql && self.instance.other_primary().is_none() {
            // The agent takes a primary that was made read-only for a replica.
            drained = Some(Mysql.drain(deadline).ok());
        } else if code == Some(0) && self.is_redis && self.has_failed_promotion() {
            // The former primary may have crashed, and left this as the only copy.
            redis::save_for_restart(deadline);
        }

        // The replicas' positions say nothing about a log that was reset since the last check.
        let republished = drained.as_ref().map_or(Ok(None), |_| self.check_mysql_log());
        let drained = drained.map(|found| found.filter(|_| republished == Ok(None)));

        if code == Some(Exit::NotRunning.code()) {
            // The agent may still have to clean up.
            self.instance.act("stop")?;
        } else {
            hurried.notify("pre", "stop", &["stop"]);
            self.instance.act("stop")?;
            self.expect_role(Role::Stopped, "still runs after its stop")?;
        }
        if let Some(found) = drained {
            self.record_final_position(found, republished.ok().flatten());
        }
        record(&self.instance.started_file(), None)
    }

    /// Stores what a successor must have, for later status checks.
    fn record_final_position(&self, found: Option<FinalPosition>, republished: Option<String>) {
        let mut attributes = match found {
            Some(FinalPosition { end, log_index, history }) => {
                let end = log_index.and_then(|it| mysql::end_on_disk(&it)).unwrap_or(0).max(end);
                let fork = history.map(|it| format!("fork {}", position_text(it)));
                // An empty log has no last byte.
                let (name, at) = end.checked_sub(1).map_or(("end", 0), |last| ("stopped_at", last));
                format!("{name} {}\n{}", position_text(at), fork.unwrap_or_default())
            }
            // The end is unknown, so no replica can show that it has reached it.
            None => format!("end {}", position_text(u64::MAX)),
        };
        attributes.extend(republished.map(|text| format!("\n{REPUBLISHED} {text}")));
        // A failed stop would get the node fenced.
        let _ = record(&self.final_position, Some(&attributes));
    }
}

/// Writes or removes a state file.
fn record(file: &Path, text: Option<&str>) -> Outcome {
    text.map_or_else(|| state_files::remove(file), |text| state_files::store(file, text))
        .map_err(|error| Failure::system(format!("cannot update {}", file.display()), &error))
}
