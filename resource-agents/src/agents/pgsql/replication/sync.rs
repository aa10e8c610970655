//! Sets `synchronous_standby_names` to the standbys that the cluster has chosen, and reports who streams.

use super::{logical_slots, other_slots, peers, slots, standby_name};
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::health::commit_waits::Awaited;
use crate::agents::pgsql::queries::client::Connection;
use crate::agents::pgsql::queries::session::{self, Session};
use crate::agents::pgsql::server::{programs, settings};
use crate::contract::deadline::Pause;
use crate::contract::{Call, Failure, Outcome};
use crm_metadata::replica::{Position, words};

/// The clients' `synchronous_commit`. A value for the agent's own role says nothing about them.
macro_rules! commit_mode {
    () => {
        "(SELECT CASE WHEN source NOT IN ('user', 'database user') THEN reset_val ELSE coalesce( \
           (SELECT lower(f.setting) FROM pg_file_settings f WHERE lower(f.name) = s.name ORDER BY seqno DESC LIMIT 1), \
           boot_val) END FROM pg_settings s WHERE name = 'synchronous_commit')"
    };
}

/// Returns one line on a primary: `synchronous_commit`, the replicas that stream as
/// `NAME,FLUSHED,SLOT,ADDRESS` and as `NAME=REPLAYED`, the progress of base backups, the logical slots at risk, and `synchronous_standby_names`.
pub(crate) const QUERY: &str = concat!(
    "SELECT ",
    commit_mode!(),
    ", \
  (SELECT string_agg(format('%s,%s,%s,%s', regexp_replace(application_name, '[^A-Za-z0-9._@-]', '?', 'g'), \
      flush_lsn, slot_name, host(client_addr)), ' ') \
    FROM pg_stat_replication LEFT JOIN pg_replication_slots ON pid = active_pid \
    WHERE state = 'streaming' AND application_name NOT LIKE 'copy for %'), \
  (SELECT string_agg(application_name || '=' || replay_lsn, ' ') FROM pg_stat_replication \
    WHERE state = 'streaming' AND application_name ~ '^[A-Za-z0-9._@-]+$'), \
  (SELECT string_agg(substr(application_name, 10) || '=' || backup_streamed || '/' || backup_total, ' ') \
    FROM pg_stat_progress_basebackup JOIN pg_stat_activity USING (pid) \
    WHERE application_name ~ '^copy for [A-Za-z0-9._-]+$'), ",
    logical_slots::at_risk!(),
    ", \
  current_setting('synchronous_standby_names')"
);

/// Sets the names, and reports the position from which on every commit waits for them.
pub(crate) fn sync(call: &Call, instance: &Instance) -> Outcome {
    let (connection, roles) = (Connection::default(), &call.context.roles);
    let session = Session::open(call, instance)?.over(&connection);
    let changed = name_standbys(&session)?;
    if !roles.sync.is_empty() {
        let mode = session.ask(&[concat!("SELECT ", commit_mode!())])?;
        if !waits_for_flush(&mode) {
            return Err(Failure::generic(format!(
                "expected synchronous_commit = on, found {mode}: commits do not wait for the standby's disk; change \
                 it, or write `sync: off`"
            )));
        }
        if changed || roles.joining {
            make_commits_wait(&session)?;
        }
    }
    // The write flushes all that was committed before. The last statement fails on a standby.
    let mut statements = slots::of_primary(instance, &call.context.node);
    statements.push("SELECT pg_current_wal_flush_lsn()".to_owned());
    let rows = session::rows(session.write_then(&statements))?;
    logical_slots::hold_back_consumers(&session)?;
    call.channel.report(|it| it.position = rows.lines().last().and_then(Position::parse));
    Ok(())
}

/// Writes the setting and waits until new sessions have it. True if it has changed.
pub(crate) fn name_standbys(session: &Session<'_>) -> Result<bool, Failure> {
    let roles = &session.call.context.roles;
    let names = roles.sync.iter().map(|node| standby_name::of(session.call, node));
    let value = setting(&names.collect::<Vec<_>>(), roles.sync_any);
    // Written each time: the file may differ from what the server has loaded.
    let set =
        format!("ALTER SYSTEM SET synchronous_standby_names = '{}'", value.replace('\'', "''"));
    // A query of its own, because an interrupted query is repeated.
    let was_set = session.ask(&[SHOW]).is_ok_and(|found| found == value);
    match session.ask(&[set.as_str(), "SELECT pg_reload_conf()"]) {
        Ok(_) if was_set => return Ok(false),
        Ok(_) => {}
        // `allow_alter_system` may be off, or commits that wait may hold every connection.
        Err(_) => settings::write_and_reload(session, &[("synchronous_standby_names", &value)])?,
    }
    let (mut pause, until) =
        (Pause::new(), session.deadline.at_most(crate::contract::deadline::PROBE_TIMEOUT));
    // Only a new session proves that the postmaster has passed the reload on to all its processes.
    let loaded = || {
        session.disconnect();
        session.ask(&[SHOW])
    };
    while loaded()? != value {
        if !pause.sleep(until) {
            return Err(Failure::generic(
                "the server does not load the new synchronous_standby_names; remove that setting from `options`, and \
                 look for an error in its configuration files",
            ));
        }
    }
    Ok(true)
}

pub(crate) fn has_names(session: &Session<'_>) -> Result<bool, Failure> {
    Ok(!session.ask(&[SHOW])?.is_empty())
}

/// Only the checkpointer publishes the new setting to the sessions. It has done so before the second checkpoint begins.
pub(crate) fn make_commits_wait(session: &Session<'_>) -> Outcome {
    session.ask(&["CHECKPOINT", "CHECKPOINT"]).map(|_| ())
}

/// Reports the answer to [`QUERY`]. The cluster gets node names, not the names of connections.
pub(crate) fn report(session: &Session<'_>, line: &str) -> Option<Awaited> {
    let Session { call, instance, .. } = *session;
    let fields: Vec<&str> = line.splitn(6, '|').collect();
    let [mode, replicas, replayed, copying, at_risk, value] = *fields.as_slice() else {
        return None;
    };
    let nodes = instance.peers.iter().map(|peer| peer.node.as_str());
    let names: Vec<_> = nodes.map(|node| (node, standby_name::of(call, node))).collect();
    let (found, awaits) = (Connections::sort(replicas, &names), awaits(mode, value, &names));
    let any = value.starts_with(ANY);
    let slot_risk = other_slots::tend_primary(session).or_else(|| logical_slots::warning(at_risk));
    let program_risk = programs::check_for_service(instance).err().map(|failure| failure.reason);
    let risks = Vec::from_iter(slot_risk.into_iter().chain(program_risk));
    let sentences = |all: &[String]| (!all.is_empty()).then(|| all.join("; "));
    call.channel.report(|it| {
        (it.standbys, it.duplicates) = (found.standbys.clone(), found.duplicates.clone());
        (it.wrong_replica, it.warning) = (sentences(&found.warnings), sentences(&risks));
        it.copying = words(copying);
        (it.awaits, it.awaits_any) = ((!awaits.is_empty()).then(|| words(&awaits)), Some(any));
    });

    let confirmed = |node: &str| match mode {
        "remote_apply" => position_of(standby_name::of(call, node), &words(replayed)),
        _ => position_of(node, &found.standbys),
    };
    let standbys = awaits.split_whitespace().map(|it| (it.to_owned(), confirmed(it))).collect();
    let is_known = !awaits.contains('?') && found.duplicates.is_empty();
    is_known.then_some(Awaited { standbys, any })
}

fn position_of(name: &str, entries: &[(String, Position)]) -> Option<Position> {
    entries.iter().find(|(it, _)| it == name).map(|(_, position)| *position)
}

/// The replicas that stream from a primary, sorted by the node that they claim to be.
#[derive(Debug, Default, PartialEq, Eq)]
struct Connections {
    /// The flushed position of each node whose name exactly one replica uses.
    standbys: Vec<(String, Position)>,
    /// The nodes whose name several replicas use. The server waits for any one of those.
    duplicates: Vec<String>,
    warnings: Vec<String>,
}

impl Connections {
    /// `names` holds each node with the name of its standby.
    fn sort(replicas: &str, names: &[(&str, &str)]) -> Connections {
        let fields = |replica| <[&str; 4]>::try_from(str::split(replica, ',').collect::<Vec<_>>());
        let replicas: Vec<_> = replicas.split(' ').flat_map(fields).collect();
        let mut found = Connections::default();
        for (node, name) in names {
            // The server ignores case in these names, and never waits for a replica that flushes nothing.
            let (named, others): (Vec<&[&str; 4]>, Vec<_>) =
                replicas.iter().partition(|[used, ..]| used.eq_ignore_ascii_case(name));
            let flushing: Vec<_> = named.iter().filter(|[_, at, ..]| !at.is_empty()).collect();
            match flushing.as_slice() {
                [] => {}
                [[_, flushed, ..]] => {
                    found.standbys.extend(Position::parse(flushed).map(|at| ((*node).into(), at)))
                }
                several => {
                    let from: Vec<&str> = several.iter().map(|[.., address]| *address).collect();
                    found.duplicates.push((*node).to_owned());
                    found.warnings.push(format!(
                        "several replicas use the name of the standby on {node}, from {}; stop the wrong one",
                        from.join(" and ")
                    ));
                }
            }
            let slot = peers::slot(node);
            if let Some([used, .., address]) = others.iter().find(|[_, _, held, _]| *held == slot) {
                found.warnings.push(format!(
                    "the replica `{used}` at {address} holds the slot {slot}, so the standby on {node} cannot \
                     stream; stop that replica, or change its primary_slot_name"
                ));
            }
        }
        found
    }
}

/// The nodes for which commits wait. `?` stands for an unknown name, or for a setting that is not
/// ours or has no effect.
fn awaits(mode: &str, value: &str, names: &[(&str, &str)]) -> String {
    let listed: Vec<&str> = value.split('"').skip(1).step_by(2).collect();
    let holds = setting(&listed, value.starts_with(ANY)) == value
        && (listed.is_empty() || waits_for_flush(mode));
    let node = |listed: &&str| names.iter().find(|(_, name)| name == listed).map_or("?", |it| it.0);
    if holds { listed.iter().map(node).collect::<Vec<_>>().join(" ") } else { "?".to_owned() }
}

fn waits_for_flush(mode: &str) -> bool {
    matches!(mode, "on" | "true" | "yes" | "1" | "remote_apply")
}

/// Commits wait for all of them, or with `any` for the quickest.
fn setting(names: &[&str], any: bool) -> String {
    let quoted: Vec<String> =
        names.iter().map(|name| format!("\"{}\"", name.replace('"', "\"\""))).collect();
    match quoted.len() {
        0 => String::new(),
        _ if any => format!("{ANY} ({})", quoted.join(", ")),
        count => format!("FIRST {count} ({})", quoted.join(", ")),
    }
}

const ANY: &str = "ANY 1";
const SHOW: &str = "SHOW synchronous_standby_names";

#[cfg(test)]
mod tests {
    use super::{Connections, awaits, words};

    const NAMES: [(&str, &str); 2] = [("b", "b"), ("c", "c@1.5")];

    #[test]
    fn only_a_setting_that_makes_every_commit_wait_names_standbys() {
        assert_eq!(awaits("on", r#"FIRST 2 ("b", "c@1.5")"#, &NAMES), "b c");
        assert_eq!(awaits("on", r#"ANY 1 ("b", "c@1.5")"#, &NAMES), "b c");
        assert_eq!(awaits("off", "", &NAMES), "");
        for value in [r#"FIRST 1 ("b", "c@1.5")"#, r#"FIRST 1 ("c")"#, r#"ANY 10 ("b")"#, "*", "b"]
        {
            assert_eq!(awaits("on", value, &NAMES), "?", "{value}");
        }
        assert_eq!(awaits("local", r#"FIRST 1 ("b")"#, &NAMES), "?");
    }

    #[test]
    fn r29_a_standby_is_the_only_replica_with_its_current_name() {
        let sort = |replicas| Connections::sort(replicas, &NAMES);
        let found =
            sort("b,0/10,crm_b,10.0.0.2 b,,,10.0.0.8 c,0/30,,10.0.0.9 c@1.5,0/20,crm_c,10.0.0.3");
        assert_eq!(found.standbys, words("b=0/10 c=0/20"));
        assert!(found.warnings.is_empty(), "{found:?}");

        let found = sort("b,0/10,crm_b,10.0.0.2 B,0/30,,10.0.0.8 c,0/30,crm_c,10.0.0.9");
        assert!(found.standbys.is_empty(), "{found:?}");
        assert_eq!(found.duplicates, ["b"]);
        assert!(found.warnings[1].contains("`c` at 10.0.0.9 holds the slot crm_c"), "{found:?}");
    }
}
