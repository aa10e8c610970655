//! The data position of a server. Its replication offset does not outlast a restart, so the primary
//! stores a timestamp, which every file and replica then carries.
//!
//! The timestamp is the description of a function, which applications do not see, and which neither
//! an eviction nor `FLUSHALL` removes. It is in a key only if the server has no functions.

use super::client::{Client, Reply};
use super::server::Server;
use crate::replicated::fields::Fields;
use crate::replicated::markers::Marker;
use crate::replicated::{QueryError, unix_time};

const LIBRARY: &str = "crm_position";
/// A hash with one field for each node that has been the primary.
const KEY: &str = "crm:position";
const SERVES_STALE_DATA: &str = "slave-serve-stale-data";
const DEFAULT_DATABASES: u32 = 16;
/// The contract's value for data of unknown age.
const SOME_DATA: u64 = 1;
/// The server's counters after the last timestamp.
const LAST_CHANGES: Marker = Marker("last-changes");

/// The timestamps that the nodes of this service have stored; 0 if there is none.
#[derive(Clone, Copy)]
struct Timestamps {
    in_function: u64,
    in_key: u64,
}

/// On the primary, this first stores a new timestamp if the data have changed. An idle server is
/// left alone, because each write brings its next snapshot closer.
pub(super) fn current(
    server: &Server<'_>,
    client: &mut Client<'_>,
    info: &Fields,
) -> Result<Option<u64>, QueryError> {
    let Some(Timestamps { in_function, in_key }) = read(server, client)? else { return Ok(None) };
    let stored = in_function.max(in_key);

    let is_current = stored > 0 && LAST_CHANGES.get(server.call) == Some(changes(info));
    let advanced =
        if info.text("role") == "master" && !is_current { advance(server, client)? } else { None };

    Ok(Some(advanced.unwrap_or(stored).max(if has_data(client, info) { SOME_DATA } else { 0 })))
}

pub(super) fn has_data(client: &mut Client<'_>, info: &Fields) -> bool {
    (0..databases(client)).any(|it| !info.text(&format!("db{it}")).is_empty())
}

/// Changes with every write.
pub(super) fn changes(info: &Fields) -> String {
    ["run_id", "rdb_last_save_time", "rdb_changes_since_last_save"]
        .map(|it| info.text(it))
        .join(" ")
}

/// Stores a new timestamp, if this node is the primary that the cluster has named and it can write.
pub(super) fn advance(
    server: &Server<'_>,
    client: &mut Client<'_>,
) -> Result<Option<u64>, QueryError> {
    let context = &server.call.context;
    let found = if context.is_primary() { read(server, client)? } else { None };
    let Some(found) = found else { return Ok(None) };

    // A counter would begin again after the loss of the data.
    let now = u64::try_from(unix_time().as_millis()).unwrap_or(u64::MAX);
    let next = now.max(found.in_function.max(found.in_key).saturating_add(1));
    let code = format!(
        "#!lua name={LIBRARY}\nredis.register_function{{function_name='{LIBRARY}', \
         callback=function() end, description='{} {next}'}}",
        context.node
    );
    let database = key_database(client);
    let (number, text) = (database.to_string(), next.to_string());

    let in_function = client.ask(&["FUNCTION", "LOAD", "REPLACE", &code])?.code().is_none();
    let mut in_database = |command: &[&str]| {
        let replies = client.ask_all(&[&["SELECT", &number], command])?;
        Ok(replies.iter().all(|it| it.code().is_none()))
    };
    let is_stored = match in_function {
        true => found.in_key == 0 || in_database(&["DEL", KEY]).map(|_| true)?,
        // Applications use the first database.
        false => database > 0 && in_database(&["HSET", KEY, &context.node, &text])?,
    };
    if is_stored {
        let _ = LAST_CHANGES.set(server.call, &changes(&client.info()?));
    }
    Ok(is_stored.then_some(next))
}

/// `None` if the server cannot be read now.
fn read(server: &Server<'_>, client: &mut Client<'_>) -> Result<Option<Timestamps>, QueryError> {
    let nodes = Vec::from_iter(server.call.context.roles.links().map(|(node, _)| node));
    let (database, get) =
        (key_database(client).to_string(), [&["HMGET", KEY], &nodes[..]].concat());
    let reads = [&["FUNCTION", "LIST", "LIBRARYNAME", LIBRARY][..], &["SELECT", &database], &get];

    let mut replies = client.ask_all(&reads)?;
    let is_unreadable = |replies: &[Reply]| {
        replies.iter().any(|it| matches!(it.code(), Some("MASTERDOWN" | "LOADING" | "BUSY")))
    };
    if replies.iter().any(|it| it.code() == Some("MASTERDOWN")) {
        // It refuses reads while it has no primary. No client can slip in between these commands.
        let [allow, forbid] = ["yes", "no"].map(|it| ["CONFIG", "SET", SERVES_STALE_DATA, it]);
        replies =
            client.ask_all(&[&[&allow[..]], &reads[..], &[&forbid[..]]].concat())?.split_off(1);
    }
    if is_unreadable(&replies) {
        return Ok(None);
    }

    let values = |index: usize| {
        replies.get(index).and_then(|it| it.clone().values().ok()).unwrap_or_default()
    };
    let of_own_node = |text: String| {
        let (node, timestamp) = text.split_once(' ')?;
        nodes.contains(&node).then(|| timestamp.parse().ok())?
    };
    Ok(Some(Timestamps {
        in_function: values(0).into_iter().find_map(of_own_node).unwrap_or(0),
        in_key: values(2).iter().flat_map(|it| it.parse()).max().unwrap_or(0),
    }))
}

fn databases(client: &mut Client<'_>) -> u32 {
    client.setting("databases").and_then(|it| it.parse().ok()).unwrap_or(DEFAULT_DATABASES)
}

/// The last database, which applications seldom use.
fn key_database(client: &mut Client<'_>) -> u32 {
    databases(client).saturating_sub(1)
}
