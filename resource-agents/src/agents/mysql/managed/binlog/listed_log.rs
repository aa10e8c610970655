//! Has the server list its binary log. That is slower than reading the files, but also works if
//! they are encrypted or compressed.

use std::ops::Range;
use std::path::PathBuf;

use super::{Statement, position};
use crate::agents::mysql::client;
use crate::agents::mysql::managed::Server;
use crate::agents::mysql::managed::queries::quoted;
use crate::contract::deadline::Deadline;
use crate::shared::child;
use crm_metadata::replica::Position;

const EVENTS_PER_QUERY: usize = 5000;
const MAX_OUTPUT: u64 = 1 << 26;

/// The statements of other servers in this part of the log, and how far it was listed in time.
pub(crate) fn replicated_statements(
    server: &Server<'_>,
    own_id: u64,
    files: &[PathBuf],
    part: Range<Position>,
    deadline: Deadline,
) -> (Vec<Statement>, Position) {
    let (mut statements, mut reached) = (Vec::new(), part.start);
    for name in files.iter().filter_map(|it| it.file_name()?.to_str()) {
        let start = position(name, 0).unwrap_or_default();
        while start.0 >> 32 >= reached.0 >> 32 && start < part.end {
            let from = reached.max(Position(start.0 + 4));
            let Some(rows) = list(server, name, from.0 - start.0, deadline) else {
                return (statements, reached);
            };
            for row in rows.lines() {
                let [_, offset, kind, id, _, info] = Vec::from_iter(row.splitn(6, '\t'))[..] else {
                    continue;
                };
                reached = Position(start.0 + offset.parse::<u64>().unwrap_or(0));
                if reached >= part.end {
                    return (statements, part.end);
                }
                if kind.starts_with("Query") && id.parse() != Ok(own_id) {
                    statements.push(statement(info));
                }
            }

            // Otherwise, the next query begins at the last event of this one.
            if rows.lines().count() < EVENTS_PER_QUERY && (rows.len() as u64) < MAX_OUTPUT / 2
                || reached <= from
            {
                break;
            }
        }
    }
    (statements, part.end)
}

fn list(server: &Server<'_>, file: &str, offset: u64, deadline: Deadline) -> Option<String> {
    let file = quoted(file);
    let query = format!("SHOW BINLOG EVENTS IN {file} FROM {offset} LIMIT {EVENTS_PER_QUERY}");
    let mut client = client::local_command(&server.instance, deadline).ok()?;
    client.args(["--default-character-set=utf8mb4", "--skip-column-names", "--execute", &query]);
    let (finished, rows) = child::run_for_output(&mut client, deadline, MAX_OUTPUT).ok()?;
    finished.succeeded().then_some(rows)
}

/// The server puts the session's database first, and the client escapes white space.
fn statement(info: &str) -> Statement {
    let unescape = |part: &str| part.replace("\\n", "\n").replace("\\t", "\t");
    let info = Vec::from_iter(info.split("\\\\").map(unescape)).join("\\");
    let (database, text) =
        info.strip_prefix("use `").and_then(|it| it.split_once("`; ")).unwrap_or(("", &info));
    Statement { database: database.to_owned(), text: text.to_owned() }
}
