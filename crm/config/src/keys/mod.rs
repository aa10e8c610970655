//! The keys of `cluster.yaml` and `witness.yaml`, in the order in which messages list them.
//!
//! A key has a description, a constant and a name, followed by the parts that apply, in this order:
//!
//! - `: TYPE = method(…)` names the method of `Reader` that reads the value, and `list of TYPE`
//!   declares a list of names. A key with neither is read by the code of its section in `read/`.
//! - `default VALUE` applies if the key is missing or invalid.
//! - `preview EFFECT(field, show)` makes `crm apply` print `name: old -> new` when this field of the
//!   model changes. `order N` sorts these lines. `diff.rs` describes all other changes.

mod declare;

pub(crate) use declare::{Key, ListKey, PreviewKey};

use crate::diff::{Effect, followed_role, or_none, plain, word, words};
use crate::read::{HookFormat, HookHeaders};
use crm_core::model::{
    Cluster, Failback, Group, NodeSpec, OnDiskError, OnFail, ReadinessConfig, RebootSettings,
    ResetConnections, RolePolicy, ServiceKind, SyncMode, Timing, WaitFor,
};
use crm_core::types::id::{GroupId, NodeId};
use crm_core::types::time::Span;
use declare::{constant, keys};

type Choices<T> = &'static [(&'static str, T)];

const FAILBACKS: Choices<Failback> = &[("manual", Failback::Manual), ("auto", Failback::Auto)];
const STAY_OR_STOP: Choices<bool> = &[("stay", false), ("stop", true)];
const MOVE_OR_STAY: Choices<OnDiskError> =
    &[("move", OnDiskError::Move), ("stay", OnDiskError::Stay)];

keys! {
    mod top "top" for Cluster {
        /// The cluster's name. Required.
        CLUSTER "cluster";
        /// The machines, by name. Required.
        NODES "nodes";
        /// A voter that is not a node.
        WITNESS "witness";
        /// The times and the port.
        HEARTBEAT "heartbeat";
        /// The fencing devices of each node, or `none`. Required.
        FENCING "fencing";
        /// How long one half waits in a tie before it fences the other. Measured by default.
        FENCING_DELAY "fencing_delay";
        /// Whether a fenced machine is switched on again after the takeover.
        POWER_ON_AFTER_FENCING "power_on_after_fencing": bool = boolean(), default false, preview Behaviour(power_on_after_fencing, plain);
        /// A test that a node must pass before it fences in a tie.
        TIEBREAK "tiebreak";
        /// Users who may run every command.
        OPERATORS "operators", preview Quiet(operators, words);
        /// Users who may start, stop and move groups.
        OPERATE_ONLY "operate_only", preview Quiet(operate_only, words);
        /// The recipients of alerts.
        ALERTS "alerts";
        /// How a node tests that it could take a group over.
        READINESS "readiness";
        /// The groups of resources, by name.
        GROUPS "groups";
        /// What runs on several nodes at once, by name.
        SERVICES "services";
        /// Health checks that run on every node, by name.
        CHECKS "checks";
        /// The commands of `crm reboot`.
        REBOOT "reboot";
    }

    mod node "node" for NodeSpec {
        /// One IP address for each network. Required.
        LINKS "links";
        /// Whether the node votes. The default depends on its position in the list.
        VOTER "voter": bool = boolean();
        /// The watchdog device that the daemon arms.
        WATCHDOG "watchdog", preview Behaviour(watchdog, or_none);
    }

    // `read/timing.rs` adjusts the omitted times to the given ones.
    mod heartbeat "heartbeat" for Timing {
        /// The time between two heartbeats on each link.
        KEEPALIVE "keepalive": Span = duration(), default Timing::default().keepalive,
            preview Behaviour(keepalive, plain);
        /// A node that is silent for this long is reported as late.
        WARNTIME "warntime": Span = duration(), default Timing::default().warntime,
            preview Behaviour(warntime, plain);
        /// A node that is silent for this long is lost.
        DEADTIME "deadtime": Span = duration(), default Timing::default().deadtime,
            preview Behaviour(deadtime, plain);
        /// How long a lost node may stay silent before it is switched off. `pauses.rs` has the
        /// default.
        TOLERATED_PAUSE "tolerated_pause": Span = duration(), default Span::ZERO, preview Behaviour(tolerated_pause, plain);
        /// How long a booting cluster waits for a group's preferred node.
        INITDEAD "initdead": Span = duration(), default Timing::default().initdead,
            preview Behaviour(initdead, plain);
        /// How long a node may continue without hearing the coordinator.
        LEASE "lease": Span = duration(), default Timing::default().lease,
            preview Behaviour(lease, plain);
        /// How long a node has to stop its groups after its lease.
        STOP_MARGIN "stop_margin": Span = duration(), default Timing::default().stop_margin,
            preview Behaviour(stop_margin, plain);
        /// The timeout of the watchdog devices.
        WATCHDOG "watchdog": Span = duration(), default Timing::default().watchdog,
            preview Behaviour(watchdog, plain);
        /// The longest time that an election takes.
        ELECTION "election": Span = duration(), default Timing::default().election,
            preview Behaviour(election, plain);
        /// How long a returning node must be reachable before it votes.
        REJOIN_AFTER "rejoin_after": Span = duration(), default Timing::default().rejoin_after,
            preview Behaviour(rejoin_after, plain);
        /// The UDP port.
        PORT "port": u16 = port(), default Timing::default().port;
    }

    // All other keys of a device are parameters of its agent.
    mod device "device" {
        /// A fence agent, or `command`. Required.
        AGENT "agent";
        /// How long it may take. `fence_agent_waits::fit` extends the default for slow agents.
        TIMEOUT "timeout": Span = positive_duration(), default Span::secs(20);
    }

    mod witness "witness" {
        /// The address of a witness process.
        ADDRESS "address";
        /// The vote is a key in etcd.
        ETCD "etcd";
        /// The vote is an object in a bucket.
        S3 "s3";
    }

    mod etcd "etcd" {
        /// The client URLs of the members. Required.
        ENDPOINTS "endpoints";
        /// The key that holds the vote. The default contains the cluster's name.
        KEY "key": String = store_word("/crm/shop/witness");
        /// The CA certificates that verify the server.
        CA_FILE "ca_file": String = store_file();
        /// The client certificate.
        CERT_FILE "cert_file": String = store_file();
        /// The private key of that certificate.
        KEY_FILE "key_file": String = store_file();
        /// The user and the password.
        CREDENTIALS_FILE "credentials_file": String = store_file();
    }

    mod s3 "s3" {
        /// The URL of the object. Required.
        URL "url";
        /// The region for which requests are signed.
        REGION "region": String = store_word("eu-west-1");
        /// The access key. Required.
        CREDENTIALS_FILE "credentials_file": String = store_file();
        /// The CA certificates that verify the server.
        CA_FILE "ca_file": String = store_file();
    }

    mod tiebreak "tiebreak" {
        /// The address that must answer. Required.
        PING "ping";
    }

    mod alert "alerts" {
        /// A command line that gets each alert.
        COMMAND "command";
        /// A mail address.
        MAIL "mail";
        /// A URL, or a file that holds one.
        WEBHOOK "webhook";
        /// The kinds of alert to send. The default depends on `format`.
        ON "on";
        /// `CRM_alert_recipient`, for the agents of Pacemaker.
        RECIPIENT "recipient": String = string("a text");
        /// The format of a web hook's body.
        FORMAT "format": HookFormat = hook_format(), default HookFormat::default();
        /// The HTTP headers of a web hook, or a file that holds them.
        HEADERS "headers": HookHeaders = hook_headers(), default HookHeaders::default();
        /// PagerDuty's integration key, or a file that holds it.
        ROUTING_KEY "routing_key": String = string("a text");
    }

    mod readiness "readiness" {
        /// The time between two rounds of checks.
        INTERVAL "interval": Span = duration_of_at_least(Span::secs(1)),
            default ReadinessConfig::default().interval;
        /// Resources that their agents are not asked to validate.
        NO_VALIDATE "no_validate";
    }

    mod reboot "reboot" {
        /// A command that runs on each node before its reboot.
        UPDATE "update": String = filled("a command");
        /// The command that reboots a node. The default is `systemctl reboot`.
        COMMAND "command": String = filled("a command");
        /// How long each step may take on each node.
        TIMEOUT "timeout": Span = positive_duration(), default RebootSettings::default().timeout;
    }

    mod group "group" for Group {
        /// Nodes in order of preference.
        PREFER "prefer", list of NodeId, preview Behaviour(prefer, words), order 1;
        /// Whether the group runs only on those nodes.
        ONLY_PREFERRED "only_preferred": bool = boolean(), default false,
            preview Behaviour(only_preferred, plain), order 7;
        /// Whether the group returns to a preferred node by itself.
        FAILBACK "failback": Failback = choice(FAILBACKS), default Failback::Manual,
            preview Behaviour(failback, word(FAILBACKS)), order 5;
        /// How long that node must have been able to run the group.
        FAILBACK_DELAY "failback_delay": Span = duration(), default Span::ZERO,
            preview Behaviour(failback_delay, plain), order 16;
        /// Checks and services that must be healthy on the group's node.
        NEEDS "needs", list of String, preview Behaviour(needs, words), order 14;
        /// Whether the group stops when no node meets its needs.
        ON_NEED_FAILURE "on_need_failure": bool = choice(STAY_OR_STOP), default false,
            preview Behaviour(stops_on_need_failure, word(STAY_OR_STOP)), order 15;
        /// What the group does when its local disk has failed.
        ON_DISK_ERROR "on_disk_error": OnDiskError = choice(MOVE_OR_STAY), default OnDiskError::Move,
            preview Behaviour(on_disk_error, word(MOVE_OR_STAY)), order 6;
        /// The resources, in the order in which they start. Required.
        RESOURCES "resources";
        /// Groups with which it must share a node.
        RUNS_WITH "runs_with", list of GroupId, preview Behaviour(runs_with, words), order 2;
        /// Groups with which it should not share a node.
        AVOIDS "avoids", list of GroupId, preview Behaviour(avoids, words), order 3;
        /// Groups that must run before it starts.
        STARTS_AFTER "starts_after", list of GroupId, preview Behaviour(starts_after, words), order 4;
        /// Groups without which it does not run: it starts after them, and stops before them.
        REQUIRES "requires", list of GroupId, preview Behaviour(requires, words), order 17;
        /// A service, and the role on whose node the group runs.
        FOLLOW "follow", preview Behaviour(follow, followed_role), order 13;
        /// The role to follow while no usable node has that one.
        OTHERWISE "otherwise";
        /// Groups with a higher priority are placed first.
        PRIORITY "priority": i32 = number("a whole number; higher is placed first"), default 0,
            preview Behaviour(priority, plain), order 8;
        /// Restarts in place before the group moves.
        RESTARTS "restarts": u32 = number("a number of restarts before it moves"), default 3,
            preview Behaviour(restart.count, plain), order 9;
        /// The time within which restarts are counted.
        RESTART_WINDOW "restart_window": Span = positive_duration(), default Span::secs(600),
            preview Behaviour(restart.window, plain), order 10;
        /// A failure is forgotten after this long.
        FAILURE_EXPIRY "failure_expiry": Span = positive_duration(), default Span::secs(3600),
            preview Behaviour(failure_expiry, plain), order 11;
        /// Whether a group with data moves without fencing.
        UNSAFE_FAILOVER "unsafe_failover": bool = boolean(), default false,
            preview Behaviour(unsafe_failover, plain), order 12;
        /// Whether DRBD is its fence, so that a takeover need not wait for the watchdog.
        EARLY_TAKEOVER "early_takeover": bool = boolean(), default false,
            preview Behaviour(early_takeover, plain), order 18;
        /// Files that must be identical on all nodes that could run the group.
        SAME_FILES "same_files";
        /// A hook that runs when all resources have started.
        AFTER_START "after_start";
        /// A hook that runs before the first resource stops.
        BEFORE_STOP "before_stop";
        /// The longest outage that `crm verify` accepts.
        MAX_OUTAGE "max_outage": Span = positive_duration();
        /// A hook for a node that becomes a standby.
        ON_STANDBY "on_standby";
        /// A hook for a node that can no longer take the group over.
        ON_FAULT "on_fault";
        /// When the clients of the group's addresses get a TCP reset.
        RESET_CONNECTIONS "reset_connections": ResetConnections =
            choice(&ResetConnections::ALL.map(|mode| (mode.as_str(), mode)));
        /// How long requests in flight may take before a planned stop. New connections wait.
        DRAIN "drain": Span = duration(), default Span::ZERO;
        /// A hook that asks the server to close its idle connections.
        ON_DRAIN "on_drain";
        /// How long the agents may prepare a planned move.
        PREPARE_TIMEOUT "prepare_timeout": Span = duration(),
            default crm_core::model::PREPARE_TIMEOUT;
    }

    // An agent cannot use these names for parameters. Its meta-data supply the missing defaults.
    mod resource "resource" {
        /// The resource's name. The default is made from the agent's.
        NAME "name";
        /// How long each action may take.
        TIMEOUTS "timeouts";
        /// The reaction to a failure.
        ON_FAIL "on_fail": OnFail = choice(&[
            ("restart", OnFail::Restart),
            ("move", OnFail::Move),
            ("ignore", OnFail::Ignore),
            ("block", OnFail::Block),
        ]), default OnFail::Restart;
        /// The time between two status checks.
        INTERVAL "interval": Span = positive_duration();
        /// Positional arguments of a script.
        ARGS "args";
        /// Whether it can run on two nodes at once without harm.
        STATELESS "stateless";
        /// Parameters of an external agent that have a reserved name.
        PARAMS "params";
    }

    mod timeouts "timeouts" {
        /// A start that takes longer has failed.
        START "start": Span = positive_duration();
        /// A stop that takes longer has failed.
        STOP "stop": Span = positive_duration();
        /// A status check that takes longer has failed.
        STATUS "status": Span = positive_duration();
    }

    // The other keys of a service are parameters of its agent.
    mod service "service" {
        /// The agent. Required without `observe`.
        AGENT "agent";
        /// A command that reports the role.
        OBSERVE "observe";
        /// The nodes that have the service. An empty list means all.
        NODES "nodes", list of NodeId;
        /// What the cluster does with the service. The default depends on the agent.
        KIND "kind": Option<ServiceKind> = choice(&[
            ("managed", Some(ServiceKind::Managed)),
            ("observed", Some(ServiceKind::Observed)),
            ("everywhere", None),
        ]);
        /// The role that each printed word or exit code means.
        ROLES "roles";
        /// The consecutive checks needed to gain a role.
        RISE "rise": u32 = check_count(), default 2;
        /// The consecutive checks needed to lose a role.
        FALL "fall": u32 = check_count(), default 2;
        /// A hook that stops a second primary.
        ON_STALE "on_stale";
        /// How long each action may take.
        TIMEOUTS "timeouts";
        /// The time between two status checks. The default depends on the agent and the kind.
        INTERVAL "interval": Span = positive_duration();
        /// The replication lag that a standby may have, in bytes.
        MAX_LAG "max_lag": u64 = size();
        /// The replication lag that a standby may have, in time.
        MAX_LAG_AGE "max_lag_age": Span = duration();
        /// Whether commits wait for a standby.
        SYNC "sync": SyncMode =
            choice(&[SyncMode::On, SyncMode::Required, SyncMode::Off].map(|it| (it.as_str(), it))),
            default SyncMode::default();
        /// The nodes that should be the primary, best first.
        PREFER "prefer", list of NodeId;
        /// Whether the primary returns to a preferred node by itself.
        FAILBACK "failback": Failback = choice(FAILBACKS),
            default RolePolicy::default().failback;
        /// How long that node must have been in sync.
        FAILBACK_DELAY "failback_delay": Span = duration(),
            default RolePolicy::default().failback_delay;
        /// For how many synchronous standbys a commit waits.
        WAIT_FOR "wait_for": WaitFor = choice(&[("all", WaitFor::All), ("one", WaitFor::One)]),
            default WaitFor::default();
        /// Standbys for which commits never wait.
        ASYNCHRONOUS "asynchronous", list of NodeId;
        /// Nodes that never become the primary.
        NEVER_PROMOTE "never_promote", list of NodeId;
        /// Settings for the server on every node.
        SETTINGS "settings";
        /// Lines that replace pg_hba.conf on every node.
        HBA "hba";
        /// Parameters of the agent that have a reserved name.
        PARAMS "params";
    }

    mod observe "observe" {
        /// The command that reports the role. Required.
        COMMAND "command";
        /// The user that runs it.
        #[expect(dead_code, reason = "only passed on to the agent")]
        USER "user";
        /// A command that keeps running and prints each new role.
        #[expect(dead_code, reason = "only passed on to the agent")]
        EVENTS "events";
    }

    mod hook "hook" {
        /// A command for the shell. Required.
        COMMAND "command";
        /// The user that runs it.
        USER "user";
        /// The command is killed after this time.
        TIMEOUT "timeout": Span = positive_duration(), default Span::secs(30);
    }

    mod check "check" {
        /// A command that must succeed.
        COMMAND "command";
        /// The user that runs it.
        USER "user": String = filled("a user name");
        /// A URL that must answer.
        HTTP "http";
        /// Where the request goes, instead of the URL's host.
        ADDRESS "address";
        /// The accepted HTTP statuses.
        STATUS "status";
        /// A text that the answer must contain.
        EXPECT "expect": String = filled("a text");
        /// The CA certificates that verify the server.
        CA_FILE "ca_file";
        /// Whether the server's certificate is verified.
        TLS_VERIFY "tls_verify": bool = boolean(), default true;
        /// A port that must accept connections.
        TCP "tcp";
        /// The addresses to ping.
        PING "ping";
        /// The time between two checks.
        INTERVAL "interval": Span = check_interval(Span::millis(100)), default Span::secs(2);
        /// A check that takes longer has failed. The default also depends on what is checked.
        TIMEOUT "timeout": Span = positive_duration(), default Span::secs(5);
        /// The consecutive successes needed to become healthy.
        RISE "rise": u32 = check_count(), default 2;
        /// The consecutive failures needed to become unhealthy.
        FALL "fall": u32 = check_count(), default 3;
    }

    mod witness_file "witness.yaml" {
        /// The addresses to listen on. The default is all.
        LISTEN "listen";
        /// The UDP port, which is the same for all clusters.
        PORT "port";
        /// The clusters in which the witness votes, by name. Required.
        CLUSTERS "clusters";
    }

    mod witnessed "cluster of a witness" {
        /// The cluster's key file.
        AUTHKEYS "authkeys";
    }
}
