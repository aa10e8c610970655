//! The clients of MariaDB, which run in a machine of their own.

use std::time::{Duration, Instant};

use crm_collections::SortedSet;
use crm_tests::campaign::{NAMES, Write};
use crm_tests::machines::Machine;

pub(super) struct SqlClient {
    booted: Instant,
    /// How much of the file of rows has been read.
    bytes: usize,
    others: Vec<Write>,
}

impl SqlClient {
    /// Each of `all` has the arguments of one `clients.py`.
    pub(super) fn start(machine: &mut Machine, all: &[String]) -> SqlClient {
        machine.write_file("/root/clients.py", include_str!("clients.py")).unwrap();
        let uptime = machine.ok("touch /run/rows /run/errors; cut -d' ' -f1 /proc/uptime").unwrap();
        let booted = Instant::now() - Duration::from_secs_f64(uptime.trim().parse().unwrap());
        for arguments in all {
            machine.spawn(&format!("exec python3 /root/clients.py {arguments}")).unwrap();
        }
        SqlClient { booted, bytes: 0, others: Vec::new() }
    }

    pub(super) fn take_writes(&mut self, machine: &mut Machine) -> Vec<Write> {
        let text = machine.ok(&format!("tail -c +{} /run/rows", self.bytes + 1)).unwrap();
        let mut writes = Vec::new();
        // A line may be half written.
        for line in text.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
            self.bytes += line.len();
            let [kind, row, host, uptime] = Vec::from_iter(line.split_whitespace())[..] else {
                panic!("expected a row, found {line}");
            };
            let list = if kind == "other" { &mut self.others } else { &mut writes };
            list.push(Write {
                row: row.parse().unwrap(),
                node: usize::from(host == NAMES[1]),
                instance: String::new(),
                at: self.booted + Duration::from_secs_f64(uptime.parse().unwrap()),
            });
        }
        writes
    }

    pub(super) fn take_other_rows(&mut self) -> Vec<Write> {
        std::mem::take(&mut self.others)
    }
}

/// `login` has the options of the command `mariadb`.
pub(super) fn rows(machine: &mut Machine, login: &str) -> Option<SortedSet<u64>> {
    let select = format!("mariadb --no-defaults -N {login} -e 'SELECT id FROM shop.orders'");
    let text = machine.ok(&format!("timeout 30 {select} 2>/dev/null")).ok()?;
    Some(text.lines().map(|line| line.parse().expect(line)).collect())
}
