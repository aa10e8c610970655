//! What the words of a script say of a state. They were written for people.

/// What the words say, taken together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Said {
    Runs,
    Stopped,
    /// Neither, or both, or with an `if`.
    Nothing,
}

/// `isn't` comes in two words.
const DENIALS: [&str; 7] = ["not", "isn", "aren", "t", "no", "none", "nothing"];
/// Somewhere before a word of state they make a question of it.
const CONDITIONS: [&str; 5] = ["if", "whether", "unless", "until", "cannot"];
/// Directly before it they make it a wish (`should be`), a thing of the past, or one that is not over.
const HEDGES: [&str; 5] = ["be", "was", "were", "being", "stopped"];
/// `seems to be running` is as good as `is`.
const SEEMS: [&str; 4] = ["seems", "seem", "appears", "appear"];
/// What a machine without room for a process, or for a file, makes programs say.
const NO_ROOM: [&str; 5] = [
    "cannot fork",
    "can't fork",
    "resource temporarily unavailable",
    "cannot allocate memory",
    "too many open files",
];

/// Heartbeat's words (`running` or `ok`, `stopped`), also in a longer sentence.
pub(super) fn state(output: &str) -> Said {
    let (mut runs, mut stopped) = (false, false);
    for line in output.to_lowercase().lines() {
        let words = split(line);
        let asks = line.contains('?') || words.first() == Some(&"is");
        for (at, word) in words.iter().enumerate() {
            let before = words.get(..at).unwrap_or_default();
            let has = |all: &[&str]| before.iter().any(|word| all.contains(word));
            let last = |all: &[&str]| before.last().is_some_and(|word| all.contains(word));
            let hedged = last(&HEDGES) && !has(&SEEMS);
            let denied = last(&DENIALS) || words.get(at + 1) == Some(&"no");
            match *word {
                "running" | "ok" | "stopped" if asks || has(&CONDITIONS) || hedged => {
                    return Said::Nothing;
                }
                "running" if denied => stopped = true,
                "running" | "ok" | "stopped" if denied || has(&DENIALS) => return Said::Nothing,
                "running" | "ok" => runs = true,
                "stopped" => stopped = true,
                _ => {}
            }
        }
    }
    match (runs, stopped) {
        (true, false) => Said::Runs,
        (false, true) => Said::Stopped,
        _ => Said::Nothing,
    }
}

/// Whether there was no room to look, or to act: what such a look has not found may be there.
pub(super) fn tell_of_no_room(output: &str) -> bool {
    let output = output.to_lowercase();
    NO_ROOM.iter().any(|words| output.contains(words))
}

/// Whether a script was not asked anything that it knows, and explains itself.
pub(super) fn are_a_usage(output: &str) -> bool {
    let output = output.to_lowercase();
    output.lines().any(|line| {
        let explains = line.trim_start().starts_with("usage") || line.contains("usage:");
        let names_both = |start, stop| line.contains(start) && line.contains(stop);
        explains && names_both("start", "stop") || line.contains("start|stop")
    })
}

/// systemd's words for a unit between two states. `systemctl` ends with 3 then, as for one that does not run.
pub(super) fn tell_of_a_change(output: &str) -> bool {
    let output = output.to_lowercase();
    // Below this line `systemctl status` shows the log of the unit, in which anything may stand.
    let state = output.lines().find_map(|line| line.trim_start().strip_prefix("active:"));
    let mut words = split(state.unwrap_or(&output)).into_iter();
    words.any(|word| matches!(word, "activating" | "deactivating" | "reloading"))
}

fn split(line: &str) -> Vec<&str> {
    line.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hb38_words_of_state_count_also_in_a_longer_sentence() {
        for (text, said) in [
            ("/data1 is mounted (running)", Said::Runs),
            ("httpd (pid 4711) is running...", Said::Runs),
            ("MySQL running (4711)", Said::Runs),
            ("Checking for database: running", Said::Runs),
            ("[ OK ]", Said::Runs),
            ("/data1 is unmounted (stopped)", Said::Stopped),
            ("httpd is not running", Said::Stopped),
            ("httpd isn't running", Said::Stopped),
            ("Running: no\nStopped", Said::Stopped),
            ("No process found, so it has stopped", Said::Nothing),
            ("r0 is running, r1 is stopped", Said::Nothing),
            ("it is not stopped", Said::Nothing),
            ("it is not currently running", Said::Nothing),
            ("no server is running", Said::Nothing),
            ("the replica is not OK", Said::Nothing),
            ("Connection refused. Is the server running on that host?", Said::Nothing),
            ("cannot tell whether it is running", Said::Nothing),
            ("it should be running on one node", Said::Nothing),
            ("it was running at noon", Said::Nothing),
            ("the database is being stopped", Said::Nothing),
            ("the listener stopped running", Said::Nothing),
            ("up since 12 May, 0 errors, running", Said::Runs),
            ("it seems to be running", Said::Runs),
            ("broken", Said::Nothing),
            ("", Said::Nothing),
        ] {
            assert_eq!(state(text), said, "{text:?}");
        }
    }

    #[test]
    fn a_usage_is_no_state() {
        for (text, usage) in [
            ("Usage: /etc/init.d/shop {start|stop|restart}", true),
            ("  usage: shop start, shop stop", true),
            ("/etc/init.d/shop (start|stop)", true),
            ("memory usage: 12 MB", false),
            ("shop is stopped", false),
        ] {
            assert_eq!(are_a_usage(text), usage, "{text:?}");
        }
    }

    #[test]
    fn what_the_log_below_a_state_says_does_not_count() {
        let status = |state: &str| {
            format!(
                "o shop.service - A shop\n     Loaded: loaded (/x; enabled)\n     Active: {state} since noon\n\n\
                 Dec 18 12:00:00 n shop[1]: activating the sale\n"
            )
        };
        assert!(tell_of_a_change(&status("deactivating (stop-sigterm)")));
        assert!(tell_of_a_change("activating\n") && tell_of_a_change("ActiveState=deactivating"));
        assert!(!tell_of_a_change(&status("inactive (dead)")) && !tell_of_a_change("inactive\n"));
    }
}
