//! What every storage layout has to survive, while its clients write numbered records.

use super::site::Host::{Alpha, Beta, Client};
use super::site::{Host, LONG, Site};
use crm_collections::SortedSet;

/// A client's program.
#[derive(Clone, Copy)]
pub(super) struct Writer {
    /// A file or a URL.
    pub(super) target: &'static str,
    /// The same file on a node, if the client's lock must be visible there.
    pub(super) locks: Option<&'static str>,
}

pub(super) fn run(site: &mut Site, group: &str, writers: &[Writer]) {
    start(site, writers);
    site.run(Alpha, &format!("crm migrate --yes --timeout 300 {group} beta"));
    check(site, "a move", Beta, writers);

    for (node, other) in [(Beta, Alpha), (Alpha, Beta)] {
        site.await_clean_status();
        let machine = site.machine(node);
        machine.qmp().unwrap().forget_events().unwrap();
        machine.spawn("systemctl reboot").unwrap();
        machine.wait_reset(LONG).unwrap();
        check(site, "a reboot", other, writers);
        site.machine(node).wait_booted().unwrap();
    }
    site.await_clean_status();
    assert_eq!(site.lab.power().requests(), []);
    site.on_nodes(
        r#"crm events --json >/root/events; grep -q '"group-running"' /root/events
        ! grep -E '"(fencing|fenced|resource-failed|stop-failed)"' /root/events"#,
    );

    site.machine(Beta).power_cut().unwrap();
    check(site, "a power cut", Alpha, writers);
    site.machine(Beta).power_on().unwrap();
    site.machine(Beta).wait_booted().unwrap();
    site.await_clean_status();
    check(site, "the return", Alpha, writers);
}

/// Breaks the standby, waits until the status has these words, and repairs it.
pub(super) fn break_standby(site: &mut Site, breakage: &str, words: &str, repair: &str) {
    site.run(Beta, breakage);
    let report = site.until(Alpha, &format!("! crm status --check && crm status | grep '{words}'"));
    site.say(&report);
    site.run(Beta, repair);
    site.await_clean_status();
}

pub(super) fn start(site: &mut Site, writers: &[Writer]) {
    let client = site.machine(Client);
    client.write_file("/root/writer", include_str!("writer.py")).unwrap();
    for writer in writers {
        let (target, log) = (writer.target, writer.log());
        client
            .spawn(&format!("exec python3 /root/writer {target} >>{log} 2>>/root/errors"))
            .unwrap();
    }
    for writer in writers {
        site.until(Client, &format!("cat /root/errors; test -s {}", writer.log()));
    }
}

/// Every writer goes on without an error, still has its lock, and has lost nothing.
pub(super) fn check(site: &mut Site, after: &str, owner: Host, writers: &[Writer]) {
    site.until(owner, "ip -o address | grep -q ' 10.9.0.100/'");
    for writer in writers {
        let log = writer.log();
        let before = site.run(Client, &format!("wc -l <{log}"));
        let goes_on = format!("[ $(wc -l <{log}) -gt $(({before} + 2)) ]");
        site.until(Client, &format!("{goes_on} || test -s /root/errors"));
        site.run(Client, "! grep . /root/errors");
        if let Some(file) = writer.locks {
            let id = format!("$(printf %02x:%02x:%d $(stat -c '%Hd %Ld %i' {file}))");
            site.until(owner, &format!("grep \"POSIX.*WRITE.* {id} \" /proc/locks"));
        }
        writer.assert_kept(site, after);
    }
}

impl Writer {
    fn log(self) -> String {
        format!("/root/log{}", self.target.replace('/', "-"))
    }

    /// Also prints the client's longest wait since the last call.
    pub(super) fn assert_kept(self, site: &mut Site, after: &str) {
        let (target, log) = (self.target, self.log());
        let text = site.run(Client, &format!("cat {log}; echo checked >>{log}"));
        let read = match target.strip_suffix("cgi-bin/add") {
            Some(root) => format!("busybox wget -qO- {root}data/records"),
            None => format!("dd if={target} iflag=direct bs=1M count=1 status=none"),
        };
        let stored = site.run(Client, &read);
        let stored = SortedSet::from_iter(stored.lines().map(|it| it.trim_matches('\0')));

        let (mut count, mut last, mut longest) = (0, None, 0.0_f64);
        for line in text.lines() {
            let Some((number, time)) = line.split_once(' ') else {
                longest = 0.0;
                continue;
            };
            assert!(stored.contains(number), "record {number} of {target} is lost after {after}");
            let time: f64 = time.parse().unwrap();
            longest = longest.max(time - last.replace(time).unwrap_or(time));
            count += 1;
        }
        assert!(count > 0);
        site.say(&format!("{after}: {target} has all {count} records, and waited {longest:.1} s"));
    }
}
