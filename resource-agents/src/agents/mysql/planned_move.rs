//! The actions before a planned move: flush the buffer pool, and end idle sessions.

use super::Instance;
use super::client::execute;
use crate::contract::deadline::Deadline;
use crate::contract::{Call, Failure, Outcome};
use crate::shared::idle_sessions;
use crate::shared::preparation::Preparation;
use std::time::{Duration, Instant};

/// A shutdown writes this many pages, or 16 MiB, in no time.
const FEW_PAGES: u64 = 1000;
/// Clients may dirty pages as fast as they are flushed.
const STALLED: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(200);

/// In an order in which each value is within the limits that the others set.
const FLUSH: &str = "\
    SET GLOBAL innodb_io_capacity_max = GREATEST(@@innodb_io_capacity_max, 40000)$$\
    SET GLOBAL innodb_io_capacity = GREATEST(@@innodb_io_capacity, 20000)$$\
    SET GLOBAL innodb_max_dirty_pages_pct_lwm = 0$$SET GLOBAL innodb_max_dirty_pages_pct = 0";
const RESTORED: [&str; 4] = [
    "innodb_max_dirty_pages_pct",
    "innodb_max_dirty_pages_pct_lwm",
    "innodb_io_capacity",
    "innodb_io_capacity_max",
];

/// The settings are restored at the end, so they do not depend on the move.
pub(super) fn prepare(call: &Call, instance: &Instance) -> Outcome {
    let deadline = call.context.deadline;
    restore_settings(call, instance)?;
    if dirty_pages(instance, deadline)? < FEW_PAGES {
        return Ok(());
    }

    let values = execute(instance, &format!("SELECT @@{}", RESTORED.join(", @@")), deadline)?;
    Preparation::begin(call, &values)?;
    let flushed = flush(instance, deadline.at_most(deadline.remaining().mul_f64(0.9)));
    restore_settings(call, instance).and(flushed)
}

fn flush(instance: &Instance, deadline: Deadline) -> Outcome {
    execute(instance, FLUSH, deadline)?;
    let (mut fewest, mut since) = (u64::MAX, Instant::now());
    while fewest >= FEW_PAGES && since.elapsed() < STALLED && deadline.remaining() > POLL * 2 {
        std::thread::sleep(POLL);
        let pages = dirty_pages(instance, deadline)?;
        if pages < fewest {
            (fewest, since) = (pages, Instant::now());
        }
    }
    Ok(())
}

fn dirty_pages(instance: &Instance, deadline: Deadline) -> Result<u64, Failure> {
    let row =
        execute(instance, "SHOW GLOBAL STATUS LIKE 'Innodb_buffer_pool_pages_dirty'", deadline)?;
    Ok(row.split_whitespace().nth(1).and_then(|it| it.parse().ok()).unwrap_or(0))
}

pub(super) fn restore_settings(call: &Call, instance: &Instance) -> Outcome {
    let Some(Preparation { undo, .. }) = Preparation::find(call) else { return Ok(()) };
    let values = RESTORED.iter().zip(undo.split_whitespace().flat_map(str::parse::<f64>));
    let statements =
        Vec::from_iter(values.map(|(name, value)| format!("SET GLOBAL {name} = {value}")));
    execute(instance, &statements.join("$$"), call.context.deadline)?;
    Preparation::end(call);
    Ok(())
}

/// A daemon that dies during `prepare` calls no `unprepare`.
pub(super) fn restore_if_abandoned(call: &Call, instance: &Instance) {
    if Preparation::find(call).is_some_and(|it| !it.process.is_alive()) {
        let _ = restore_settings(call, instance);
    }
}

pub(super) fn drain(call: &Call, instance: &Instance) -> Outcome {
    let run = |text: &str| execute(instance, text, call.context.deadline);
    let is_mariadb = run("SELECT VERSION()")?.contains("MariaDB");
    idle_sessions::drain(call, |clients, idle_ms| {
        // The server may show a host's name instead of its address.
        let ports = Vec::from_iter(clients.iter().map(|it| format!("'{}'", it.port()))).join(",");
        let idle = format!(
            "SELECT id FROM information_schema.processlist WHERE command = 'Sleep' \
             AND SUBSTRING_INDEX(host, ':', -1) IN ({ports}) \
             AND id NOT IN (SELECT trx_mysql_thread_id FROM information_schema.innodb_trx)"
        );
        if is_mariadb {
            // One statement leaves a session hardly any time to become busy. 1094: it has ended.
            return run(&format!(
                "BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR 1094 BEGIN END; \
                 FOR found IN ({idle} AND time_ms > {idle_ms}) DO KILL found.id; END FOR; END"
            ))
            .map(drop);
        }
        let ids = run(&format!("{idle} AND time > 1 LIMIT 200"))?;
        let kills = String::from_iter(
            ids.lines().flat_map(str::parse::<u64>).map(|id| format!("KILL {id}$$")),
        );
        // If a session has ended meanwhile, the next round gets the rest.
        let _ = run(&format!("{kills}DO 0"));
        Ok(())
    })
}
