//! Reads the titles of the server's processes, which needs no connection.

use crate::shared::procfs::{self, Stat};
use crm_metadata::replica::Position;

/// The pid and the title of each child of the server.
pub(crate) fn children(server: i32) -> Vec<(i32, String)> {
    let all = procfs::living().unwrap_or_default().into_iter();
    let title = |stat: Stat| Some((stat.pid, procfs::read(stat.directory().join("cmdline")).ok()?));
    all.filter(|stat| stat.parent == server).filter_map(title).collect()
}

/// The segment of the log that a recovery has reached.
pub(crate) fn recovers(server: i32) -> Option<String> {
    children(server).iter().find_map(|(_, title)| reached(title))
}

/// The position of the oldest commit that waits for a standby. Needs `update_process_title`, which is on by default.
pub(crate) fn oldest_waiting_commit(server: i32) -> Option<Position> {
    children(server).iter().filter_map(|(_, title)| waiting_commit(title)).min()
}

/// Whether a standby waits for its primary to accept it. A WAL receiver that is refused or meets an
/// error exits at once.
pub(crate) fn is_connecting(server: i32) -> bool {
    let is_receiver = |title: &str| title.trim_end_matches(['\0', ' ']).ends_with(": walreceiver");
    children(server).iter().any(|(_, title)| is_receiver(title))
}

fn reached(title: &str) -> Option<String> {
    let (_, rest) = title.split_once("startup")?;
    let segment = rest.split_once("recovering ")?.1;
    let segment: String = segment.chars().take_while(char::is_ascii_hexdigit).collect();
    (!segment.is_empty()).then_some(segment)
}

fn waiting_commit(title: &str) -> Option<Position> {
    Position::parse(title.trim_end_matches('\0').rsplit_once(" waiting for ")?.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_progress_of_a_recovery_is_in_a_title() {
        let title = "postgres: 15/main: startup recovering 000000010000000000000005\0\0";
        assert_eq!(reached(title).as_deref(), Some("000000010000000000000005"));
        for other in ["postgres: startup ", "postgres: checkpointer ", "", "startup recovering "] {
            assert_eq!(reached(other), None, "{other}");
        }
    }

    #[test]
    fn a_commit_that_waits_for_a_standby_shows_its_position() {
        let title = "postgres: 15/main: app shop 10.0.0.1(4711) COMMIT waiting for 1/3000148\0\0";
        assert_eq!(waiting_commit(title), Some(Position(0x1_0300_0148)));
        for other in [
            "postgres: app shop [local] UPDATE waiting\0",
            "postgres: startup waiting for 000000010000000000000005\0",
            "postgres: app a waiting for 0/1 [local] idle\0",
        ] {
            assert_eq!(waiting_commit(other), None, "{other}");
        }
    }
}
