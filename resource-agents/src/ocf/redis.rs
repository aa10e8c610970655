//! What a managed service has to know about the OCF agent `redis`, and the queries to its server.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use super::database::{
    CATCH_UP, Database, Fields, FinalPosition, Replication, SILENCE, parameter, run_client,
};
use crate::contract::deadline::{Deadline, Pause};

/// Under this name, our program runs `redis-cli` with the right password.
pub(super) const CLIENT_TOOL: &str = "crm_redis_cli";
/// The variable that names the real client for that tool.
const REAL_CLIENT: &str = "CRM_OCF_REDIS_CLIENT";
/// The default of `repl-ping-replica-period`, in seconds.
const PING_PERIOD: u64 = 10;

/// The agent starts the server as a primary, and demotes it a moment later. A replica that
/// connects in between would copy data that the cluster has not checked. The agent has no
/// parameter for the server's arguments, so this Bash function adds one to its call of `su`.
pub(super) const START_AS_REPLICA: (&str, &str) = (
    "BASH_FUNC_su%%",
    r#"() { command su "${@:1:$#-1}" "${@: -1} --slaveof no-such-master 6379"; }"#,
);

pub(super) struct Redis;

impl Database for Redis {
    fn overload(&self, deadline: Deadline) -> Option<&'static str> {
        let is_busy = ask(&["PING"], deadline).is_ok_and(|it| it.starts_with("BUSY "));
        is_busy.then_some("it is busy with a script or a module's command")
    }

    fn check_primary(&self, deadline: Deadline) -> Result<u64, String> {
        // The server checks this like any write. It changes nothing, because the key does not exist.
        let reply = ask(&["SET", "crm:write-probe", "", "XX"], deadline)?;
        if matches!(reply.split(' ').next(), Some("MISCONF" | "NOREPLICAS" | "OOM" | "READONLY")) {
            return Err(format!("it refuses writes: {reply}"));
        }
        offset(&info(deadline)?)
    }

    fn check_replica(&self, _: &Path, deadline: Deadline) -> Result<Replication, String> {
        let info = info(deadline)?;
        let cannot_save = info.text("rdb_last_bgsave_status") == "err"
            && setting("stop-writes-on-bgsave-error", deadline) != "no"
            && !setting("save", deadline).is_empty();
        if cannot_save || info.text("aof_last_write_status") == "err" {
            return Err("it cannot save its data, so it would refuse writes; see its log".into());
        }

        // The server notices a silent link only after a minute.
        let quiet = info.number("master_last_io_seconds_ago").unwrap_or(0);
        let overdue = quiet.saturating_sub(SILENCE.as_secs());
        let is_silent = overdue > 0
            && overdue
                > setting("repl-ping-replica-period", deadline).parse().unwrap_or(PING_PERIOD);
        let is_direct = parameter("tunnel_port_map", "").is_empty();
        Ok(Replication {
            source: is_direct.then(|| info.text("master_host").to_owned()),
            connected: info.text("master_link_status") == "up" && !is_silent,
            position: offset(&info)?,
            history: history(&info),
        })
    }

    fn drain(&self, deadline: Deadline) -> Result<FinalPosition, String> {
        let (until, mut pause) =
            (deadline.at_most(CATCH_UP.min(deadline.remaining() / 2)), Pause::new());
        let mut found = info(deadline)?;
        let end = offset(&found)?;
        while acknowledged(&found).any(|it| it < end) && pause.sleep(until) {
            found = info(deadline)?;
        }
        // Redis 7 would wait a second time.
        let _ = ask(&["CONFIG", "SET", "shutdown-timeout", "0"], deadline);

        // No replica can take over, so even a server without persistence has to keep its data.
        let is_only_copy = !acknowledged(&found).any(|it| it >= end);
        if is_only_copy && has_unsaved_data(&found, deadline) {
            let _ = ask(&["SAVE"], deadline);
        }
        Ok(FinalPosition { end, log_index: None, history: history(&found) })
    }
}

/// Whether the server would end without saving its data.
fn has_unsaved_data(info: &Fields, deadline: Deadline) -> bool {
    info.text("aof_enabled") == "0" && setting("save", deadline).is_empty()
}

/// Lets a server without persistence keep its data over a restart, if it can save them in time.
pub(super) fn save_for_restart(deadline: Deadline) {
    if !info(deadline).is_ok_and(|it| has_unsaved_data(&it, deadline)) {
        return;
    }

    let _ = ask(&["BGSAVE"], deadline);
    let mut pause = Pause::new();
    let is_saving = || info(deadline).is_ok_and(|it| it.text("rdb_bgsave_in_progress") == "1");
    while is_saving() && pause.sleep(deadline) {}
}

/// Holds back all writes until well after the deadline. False before Redis 6.2.
pub(super) fn pause_writes(deadline: Deadline) -> bool {
    let milliseconds = (deadline.remaining().as_millis() * 2).to_string();
    ask(&["CLIENT", "PAUSE", &milliseconds, "WRITE"], deadline.for_probe())
        .is_ok_and(|it| it == "OK")
}

/// `CONFIG REWRITE` puts the password in quotes, which the agent takes for a part of it. These
/// variables make the agent use the [`CLIENT_TOOL`] in `directory` if there is a password.
pub(super) fn client_variables(directory: &Path) -> Option<[(&'static str, String); 2]> {
    let tool = directory.join(CLIENT_TOOL).display().to_string();
    written_password().map(|_| [(REAL_CLIENT, client_program()), ("OCF_RESKEY_client_bin", tool)])
}

/// Replaces this process with the client. Returns why that has failed.
pub(super) fn exec_client(args: &[String]) -> String {
    format!("cannot run {}: {}", client_program(), client().args(args).exec())
}

fn client_program() -> String {
    std::env::var(REAL_CLIENT).unwrap_or_else(|_| parameter("client_bin", "/usr/bin/redis-cli"))
}

fn client() -> Command {
    let mut client = Command::new(client_program());
    match written_password().map(|it| unquote(&it)).filter(|it| !it.is_empty()) {
        Some(password) => client.env("REDISCLI_AUTH", OsString::from_vec(password)),
        None => client.env_remove("REDISCLI_AUTH"),
    };
    client
}

/// The value of `requirepass`, as the configuration file spells it.
fn written_password() -> Option<String> {
    let default = Some("/etc/redis.conf").filter(|it| Path::new(it).is_file());
    let bytes =
        std::fs::read(parameter("config", default.unwrap_or("/etc/redis/redis.conf"))).ok()?;
    let text = String::from_utf8_lossy(&bytes);
    text.lines().rev().find_map(|line| Some(line.trim().strip_prefix("requirepass")?.trim().into()))
}

/// Reads a value of `redis.conf`.
fn unquote(value: &str) -> Vec<u8> {
    let inside = |quote| value.strip_prefix(quote)?.strip_suffix(quote);
    let Some(escaped) = inside('"') else {
        return inside('\'').map_or(value.into(), |it| it.replace("\\'", "'").into());
    };

    let (mut plain, mut rest) = (Vec::new(), escaped.as_bytes());
    loop {
        let hex = rest
            .get(2..4)
            .and_then(|it| u8::from_str_radix(std::str::from_utf8(it).ok()?, 16).ok());
        let (byte, after) = match (rest, hex) {
            ([], _) => return plain,
            ([b'\\', b'x', _, _, after @ ..], Some(byte)) => (byte, after),
            ([b'\\', b'n', after @ ..], _) => (b'\n', after),
            ([b'\\', b'r', after @ ..], _) => (b'\r', after),
            ([b'\\', b't', after @ ..], _) => (b'\t', after),
            ([b'\\', b'a', after @ ..], _) => (0x07, after),
            ([b'\\', b'b', after @ ..], _) => (0x08, after),
            ([b'\\', byte, after @ ..] | [byte, after @ ..], _) => (*byte, after),
        };
        plain.push(byte);
        rest = after;
    }
}

/// The reply to one command. An error reply begins with its code.
pub(super) fn ask(words: &[&str], deadline: Deadline) -> Result<String, String> {
    let socket = format!(
        "{}/{}",
        parameter("rundir", "/var/run/redis"),
        parameter("socket_name", "redis.sock")
    );
    run_client(client().args(["-s", &socket]).args(words), deadline).map(|it| it.trim().to_owned())
}

pub(super) fn info(deadline: Deadline) -> Result<Fields, String> {
    ask(&["INFO"], deadline).map(|reply| Fields::parse(&reply))
}

/// Empty if the server does not reveal it.
pub(super) fn setting(name: &str, deadline: Deadline) -> String {
    let reply = ask(&["CONFIG", "GET", name], deadline).unwrap_or_default();
    reply.strip_prefix(name).unwrap_or_default().trim().to_owned()
}

fn offset(info: &Fields) -> Result<u64, String> {
    info.number("master_repl_offset").ok_or_else(|| "`INFO` shows no replication offset".to_owned())
}

/// Offsets are comparable only under one replication id.
fn history(info: &Fields) -> Option<u64> {
    u64::from_str_radix(info.text("master_replid").get(..16)?, 16).ok()
}

/// The offset that each connected replica has confirmed.
fn acknowledged(info: &Fields) -> impl Iterator<Item = u64> {
    (0..info.number("connected_slaves").unwrap_or(0)).filter_map(|number| {
        let mut parts = info.text(&format!("slave{number}")).split(',');
        parts.find_map(|part| part.strip_prefix("offset=")?.parse().ok())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_read_as_redis_reads_it() {
        for (written, password) in [
            (r"pl\ain", r"pl\ain"),
            (r#""a \"b\" \\ \xc3\xa4\t\xz""#, "a \"b\" \\ ä\txz"),
            (r"'it\'s\n'", r"it's\n"),
            (r#""""#, ""),
        ] {
            assert_eq!(unquote(written), password.as_bytes(), "{written}");
        }
    }
}
