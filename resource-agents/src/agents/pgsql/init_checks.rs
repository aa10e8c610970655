//! Checks for `crm service init`: what would make a copy, a rewind or a failover fail later.
//!
//! `inspect` prints one finding a line. `set:` is a setting that `adjust` writes, `fix:` is for the operator, and `note:`
//! stops nothing.

use std::fs;
use std::io::Write;

use super::data::datadir;
use super::data::side_directory::SideDirectory;
use super::queries::session::Session;
use super::rejoin::new_copy;
use super::replication::upstream::Upstream;
use super::replication::{logical_slots, standby_limits};
use super::server::launch::Launch;
use super::server::{programs, settings, takeover, unit_variables};
use super::{Instance, managed_settings};
use crate::contract::{Call, Failure, Outcome};

/// A setting, an SQL condition for a bad value, an SQL expression for a good one, and the reason.
const SETTINGS: [[&str; 4]; 12] = [
    ["wal_level", "setting = 'minimal'", "'replica'", "a standby needs the whole log"],
    ["hot_standby", "setting = 'off'", "'on'", "a standby has to answer"],
    ["full_page_writes", "setting = 'off'", "'on'", "a rewind needs it"],
    [
        "wal_log_hints",
        "setting = 'off' AND current_setting('data_checksums') = 'off'",
        "'on'",
        "an old primary is rewound instead of copied",
    ],
    ["max_wal_senders", "setting::int < 4", "'10'", "a standby and a copy connect"],
    ["max_replication_slots", "setting::int < 4", "'10'", "each standby has a slot"],
    [
        "wal_keep_size",
        "setting = '0'",
        "current_setting('max_wal_size')",
        "a rewind needs older log",
    ],
    [
        "max_slot_wal_keep_size",
        "setting = '-1'",
        "pg_size_bytes(current_setting('max_wal_size')) / 1048576 * 8 || 'MB'",
        "a standby that is away does not fill the disk",
    ],
    [
        "wal_receiver_timeout",
        "setting::int NOT BETWEEN 1 AND 30000",
        "'5s'",
        "a dead link is noticed, and commits wait this long for a standby that hangs",
    ],
    [
        "wal_retrieve_retry_interval",
        "setting::int > 1000",
        "'200ms'",
        "a standby connects again soon",
    ],
    [
        "sync_replication_slots",
        "setting = 'off' AND current_setting('wal_level') = 'logical'",
        "'on'",
        "logical slots survive a failover",
    ],
    [
        "hot_standby_feedback",
        "setting = 'off' AND current_setting('wal_level') = 'logical' AND current_setting('server_version_num')::int >= 170000",
        "'on'",
        "a standby can only copy logical slots with it",
    ],
];

/// Each prints a finding, or nothing.
const FINDINGS: [&str; 5] = [
    "SELECT 'fix: this server is a standby; run the command on the primary' WHERE pg_is_in_recovery()",
    "SELECT 'fix: the server listens on ' || quote_literal(setting) || ' only; set listen_addresses = ''*'' on every \
     node and restart it' FROM pg_settings WHERE name = 'listen_addresses' AND setting IN ('', 'localhost', '127.0.0.1')",
    "SELECT 'fix: restart the server, so that it uses the new ' || string_agg(name, ', ') FROM pg_file_settings \
     WHERE error = 'setting could not be applied' HAVING count(*) > 0",
    "SELECT 'note: each node needs the directories of the tablespaces, empty before its first copy' \
     WHERE EXISTS (SELECT FROM pg_tablespace WHERE spcname NOT LIKE 'pg\\_%')",
    "SELECT 'note: a failover can lose the commits of ' || string_agg(DISTINCT \
       concat_ws(' in ', 'role ' || rolname, 'database ' || datname), ', ') \
       || ', because their own synchronous_commit does not wait for a standby' \
     FROM pg_db_role_setting LEFT JOIN pg_roles r ON r.oid = setrole \
       LEFT JOIN pg_database d ON d.oid = setdatabase, unnest(setconfig) entry \
     WHERE entry ~* '^synchronous_commit=(local|off|false|no|0)$' \
       AND (setrole, setdatabase) <> (0, 0) HAVING count(*) > 0",
];

pub(super) fn inspect(call: &Call, instance: &Instance) -> Outcome {
    let session = Session::open(call, instance)?;
    let taken = takeover::from_server(&session).and_then(|()| same_port(&session));
    let proposed = proposals(&session)?.into_iter();
    let mut lines: Vec<String> =
        proposed.map(|(name, value, why)| format!("set: {name} = {value} ({why})")).collect();
    // Afterwards the status checks apply them.
    if !managed_settings::is_applied(call, instance) {
        lines
            .push("set: `settings` and `hba` of the service (as cluster.yaml has them)".to_owned());
    }
    lines.extend(session.ask(&FINDINGS)?.lines().map(str::to_owned));
    let at_risk = session.ask(&[concat!("SELECT ", logical_slots::at_risk!())])?;
    lines.extend(logical_slots::warning(&at_risk).map(|warning| format!("note: {warning}")));
    lines.extend(unit_variables::notes(&session).iter().map(|note| format!("note: {note}")));
    if instance.datadir.join("pg_wal").is_symlink() && call.parameters.text("waldir").is_none() {
        lines.push("note: pg_wal is a link; set `waldir`, or a node without data gets its WAL inside the data directory".to_owned());
    }
    let refused =
        remotes(call, instance).filter(Upstream::listens).filter_map(|one| one.log_in().err());
    let mut faults: Vec<String> = refused.map(|failure| failure.reason).collect();
    faults.extend(taken.err().map(|failure| failure.reason));
    faults.extend(programs::check_for_service(instance).err().map(|failure| failure.reason));
    faults.extend(started_at_boot(instance));
    faults.extend(SideDirectory::of(instance).prepare().err().map(|failure| failure.reason));
    lines.extend(faults.iter().map(|fault| format!("fix: {fault}")));
    let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
    let printed = std::io::stdout().write_all(text.as_bytes());
    printed.map_err(|error| Failure::system("cannot print the findings", &error))
}

pub(super) fn adjust(call: &Call, instance: &Instance) -> Outcome {
    let session = Session::open(call, instance)?;
    let faults = managed_settings::apply(&session);
    if !faults.is_empty() {
        return Err(Failure::configured(format!(
            "{}; correct cluster.yaml, and run `crm apply`",
            faults.join("; ")
        )));
    }
    let proposed = proposals(&session)?;
    let markers = proposed
        .iter()
        .filter_map(|(name, value, _)| Some((managed_settings::init_marker(name)?, value)));
    let markers: Vec<_> = markers.collect();
    let mut pairs: Vec<_> =
        proposed.iter().map(|(name, value, _)| (name.as_str(), value.as_str())).collect();
    pairs.extend(markers.iter().map(|(name, value)| (name.as_str(), value.as_str())));
    settings::write_and_reload(&session, &pairs)
}

/// The other nodes connect to the port that the server has after a start by the agent.
fn same_port(session: &Session<'_>) -> Outcome {
    let used = session.ask(&["SHOW port"])?;
    match Launch::of(session.instance)?.value("port", session.deadline) {
        Some(port) if port != used => Err(Failure::configured(format!(
            "the server listens on port {used}, but its configuration says {port}; write `port: {used}` into the service"
        ))),
        _ => Ok(()),
    }
}

/// A setting, its new value, and the reason.
type Proposal = (String, String, &'static str);

/// Settings that the server got on its command line, from Patroni for instance, and would lose at its next start.
fn only_on_the_command_line(session: &Session<'_>) -> Result<Vec<Proposal>, Failure> {
    let Ok(launch) = Launch::of(session.instance) else { return Ok(Vec::new()) };
    // `SETTINGS` proposes a better value for these settings.
    let replaced =
        SETTINGS.map(|[name, wrong, ..]| format!("WHEN '{name}' THEN {wrong}")).join(" ");
    let rows = session.ask(&[format!(
        "SELECT name, setting FROM pg_settings WHERE source = 'command line' AND name NOT IN ({NOT_ADOPTED}) \
         AND NOT CASE name {replaced} ELSE false END"
    )])?;
    let all = rows.lines().filter_map(|row| row.split_once('|'));
    let lost = all.filter(|(name, value)| {
        launch.value(name, session.deadline).is_some_and(|it| it != *value)
    });
    let why = "the server has it only on its command line";
    Ok(lost.map(|(name, value)| (name.to_owned(), value.to_owned(), why)).collect())
}

/// Settings that are taken over in other ways, or belong to the former manager.
const NOT_ADOPTED: &str = "'config_file', 'data_directory', 'hba_file', 'ident_file', 'port', 'external_pid_file', \
    'cluster_name', 'primary_conninfo', 'primary_slot_name', 'restore_command', 'synchronous_standby_names'";

/// Omits values that are already in the configuration files.
fn proposals(session: &Session<'_>) -> Result<Vec<Proposal>, Failure> {
    let rows = session.ask(&SETTINGS.map(|[name, wrong, good, _]| {
        format!(
            "SELECT name, {good} FROM (SELECT * FROM pg_settings WHERE name = '{name}' OFFSET 0) s WHERE {wrong} AND \
             NOT EXISTS (SELECT FROM pg_file_settings f WHERE f.name = s.name AND f.setting = {good} \
             AND f.sourcefile LIKE '%.auto.conf')"
        )
    }))?;
    let proposal = |row: &str| {
        let (name, value) = row.split_once('|')?;
        let [name, _, _, why] = SETTINGS.into_iter().find(|setting| setting[0] == name)?;
        Some((name.to_owned(), value.to_owned(), why))
    };
    let all = rows.lines().filter_map(proposal).chain(only_on_the_command_line(session)?);
    let of_service = &session.call.context.roles.settings;
    Ok(all.filter(|(name, ..)| !of_service.contains_key(&name.to_ascii_lowercase())).collect())
}

/// Checks that this node, on which no server runs, can become the first standby.
pub(super) fn can_be_standby(call: &Call, instance: &Instance) -> Outcome {
    datadir::place(instance)?;
    instance.validate(call)?;
    SideDirectory::of(instance).prepare()?;
    started_at_boot(instance).map_or(Ok(()), |why| Err(Failure::generic(why)))?;
    let Some(remote) = remotes(call, instance).find(Upstream::listens) else {
        return Err(Failure::generic(
            "no other node's server answers at its first link; check `listen_addresses`, `port` and the firewall",
        ));
    };
    remote.log_in()?;
    programs::check_version_for_service(instance, Some(&remote.major_version()?))?;
    new_copy::has_room(call, instance, &remote)?;
    // A configuration inside the data directory comes with the copy.
    let is_outside =
        |launch: &Launch<'_>| !launch.config_file.starts_with(&instance.configured_datadir);
    let Some(launch) = Launch::of(instance).ok().filter(is_outside) else { return Ok(()) };
    let config = &launch.config_file;
    let names = standby_limits::NAMES.into_iter().chain([LISTEN]);
    let names: Vec<_> =
        names.filter(|name| !call.context.roles.settings.contains_key(*name)).collect();
    for (name, wanted) in remote.settings_outside_the_data(&names)? {
        let name = name.as_str();
        let own = launch.value(name, call.context.deadline).unwrap_or_default();
        let fault = match name {
            LISTEN => (own.trim() == "localhost")
                .then(|| format!("set listen_addresses = '*' in {}", config.display())),
            _ => standby_limits::too_low(name, wanted.parse().unwrap_or(0), &own),
        };
        fault.map_or(Ok(()), |why| Err(Failure::generic(why)))?;
    }
    Ok(())
}

fn remotes<'a>(call: &'a Call, instance: &'a Instance) -> impl Iterator<Item = Upstream<'a>> {
    let own = &call.context.node;
    let others = instance.peers.iter().filter(move |peer| peer.node != *own);
    // A dozen logins share this time. The rest is for the call to end in.
    let deadline = call.context.deadline.at_most(call.context.deadline.remaining() * 3 / 4);
    others.map(move |peer| Upstream::new(instance, peer, own, deadline))
}

/// Debian starts a cluster at boot unless its `start.conf` says otherwise. An old primary would then open as a primary.
fn started_at_boot(instance: &Instance) -> Option<String> {
    let path = Launch::of(instance).ok()?.config_file.with_file_name("start.conf");
    let auto = fs::read_to_string(&path).ok()?.lines().any(|line| line.trim() == "auto");
    auto.then(|| {
        format!(
            "the server starts at boot, and only crm may start it; write `manual` into {}",
            path.display()
        )
    })
}

const LISTEN: &str = "listen_addresses";
