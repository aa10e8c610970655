//! Follows a page of the manual: writes its files, runs its commands in order, and compares
//! their output with the page. The laboratory stands in for the editor, `apt`, `scp` and the
//! hypervisor's fence agent.

use crm_tests::machines::package::Package;
use crm_tests::machines::{Laboratory, Machine, Specification, on_both};

use super::{LONG, installed_nodes};

pub(super) const GETTING_STARTED: &str = include_str!("../../../../docs/getting-started.md");
const FILE: &str = "/etc/crm/cluster.yaml";
const LABORATORY: [(&str, &str); 9] = [
    ("--size 1G", "--size 256M"),
    ("fence_pve, ip: 192.0.2.2, username: crm@pve, password_file: /etc/crm/pve", "fence_lab"),
    ("plug: 101", "plug: alpha"),
    ("plug: 102", "plug: beta"),
    ("192.0.2.10", "10.9.0.100"),
    ("192.0.2.11", "10.9.0.1"),
    ("192.0.2.12", "10.9.0.2"),
    ("192.0.2.13", "10.9.0.3"),
    ("192.0.2.254", "10.9.0.3"),
];

pub(super) struct Reader {
    pub(super) nodes: [Machine; 2],
    /// The client, which is also the router and the witness.
    pub(super) third: Machine,
    page: String,
    package: Package,
}

impl Reader {
    /// Boots two nodes from `image`, and a third machine, for Getting started.
    pub(super) fn new(
        lab: &mut Laboratory,
        image: fn(&str) -> Specification,
        third: Specification,
    ) -> Reader {
        Reader::of(GETTING_STARTED, lab, ["alpha", "beta"].map(image), third)
    }

    pub(super) fn of(
        page: &str,
        lab: &mut Laboratory,
        nodes: [Specification; 2],
        third: Specification,
    ) -> Reader {
        let package = Package::built(lab).unwrap();
        let mut nodes = installed_nodes(lab, nodes);
        let mut third = lab.machine(&third.with_shared_disk(package.disk())).unwrap();
        third.power_on().unwrap();
        on_both(&mut nodes, |node| {
            node.write_file("/usr/sbin/fence_lab", include_str!("../fence_lab.sh"))?;
            node.ok("chmod +x /usr/sbin/fence_lab && ip address flush eth1").map(drop)
        })
        .unwrap();
        Reader { nodes, third, page: page.to_owned(), package }
    }

    /// Follows the page from one heading up to another. Returns the number of commands.
    pub(super) fn follow(&mut self, from: &str, to: &str) -> usize {
        let (_, rest) = self.page.split_once(&format!("# {from}\n")).expect(from);
        let (part, _) = rest.split_once(&format!("# {to}\n")).expect(to);
        let part =
            LABORATORY.iter().fold(part.to_owned(), |part, (old, new)| part.replace(old, new));

        let mut commands = 0;
        for block in part.split("```").skip(1).step_by(2) {
            match block.split_once('\n').unwrap() {
                ("yaml", lines) => self.append(lines),
                ("diff", lines) => self.change(lines),
                ("console", lines) => {
                    let lines = Vec::from_iter(lines.lines());
                    for step in lines.chunk_by(|_, next| !next.contains("# ")) {
                        let (prompt, command) = step[0].split_once("# ").unwrap();
                        self.enter(prompt, command, &step[1..]);
                        // A guard is no command of its own.
                        let parts = command.split(" && ");
                        commands += parts.filter(|it| !it.ends_with("mountpoint -q /data")).count();
                    }
                }
                _ => {}
            }
        }
        commands
    }

    fn append(&mut self, block: &str) {
        let alpha = &mut self.nodes[0];
        let mut text = alpha.ok(&format!("test ! -e {FILE} || cat {FILE}")).unwrap();
        if block.starts_with("fencing:") {
            text = text.replace("fencing: none\n", "");
        }
        alpha.write_file(FILE, &(text + block)).unwrap();
    }

    fn change(&mut self, diff: &str) {
        let without = |mark: char| {
            let kept = diff.split_inclusive('\n').filter(|line| !line.starts_with(mark));
            String::from_iter(kept.map(|line| &line[1..]))
        };
        let (old, new) = (without('+'), without('-'));

        let alpha = &mut self.nodes[0];
        let file = if old.contains("* * * root") { "/etc/cron.d/nightly" } else { FILE };
        let text = alpha.ok(&format!("cat {file}")).unwrap();
        assert!(text.contains(&old), "the page changes\n{old}\nbut the file is\n{text}");
        alpha.write_file(file, &text.replace(&old, &new)).unwrap();
    }

    fn machine(&mut self, name: &str) -> &mut Machine {
        match name {
            "alpha" => &mut self.nodes[0],
            "beta" => &mut self.nodes[1],
            "client" | "witness" => &mut self.third,
            _ => panic!("the page names an unknown machine: {name}"),
        }
    }

    /// Like `scp`, it gives the new file the mode of the original.
    fn copy(&mut self, from: &str, arguments: &str) {
        let (file, target) = arguments.split_once(' ').unwrap();
        let (to, path) = target.split_once(':').unwrap();
        let name = if path.ends_with('/') { file.rsplit('/').next().unwrap() } else { "" };

        let text = self.machine(from).ok(&format!("cat {file}")).unwrap();
        let mode = self.machine(from).ok(&format!("stat -c %a {file}")).unwrap();
        self.machine(to).write_file(&format!("{path}{name}"), &text).unwrap();
        self.machine(to).ok(&format!("chmod {} {path}{name}", mode.trim())).unwrap();
    }

    fn enter(&mut self, prompt: &str, command: &str, shown: &[&str]) {
        if let Some(arguments) = command.strip_prefix("scp ") {
            return self.copy(prompt, arguments);
        }
        let [alpha, beta] = &mut self.nodes;
        match command {
            "apt install ./crm_*.deb" => {
                self.third.wait_running().unwrap();
                return self.package.install(&mut self.third, "/dev/vdb").unwrap();
            }
            // The nodes' images have the packages.
            _ if command.starts_with("apt install ") => return,
            _ if command.starts_with("crm migrate site beta") => {
                alpha.until("crm status --check", LONG).unwrap();
            }
            "crm keygen --witness" => {
                alpha.until("crm status | grep 'beta *online'", LONG).unwrap();
            }
            "crm online beta" => {
                assert!(beta.is_on());
                // This only forgets the shell of its last boot.
                beta.power_on().and_then(|()| beta.wait_running()).unwrap();
            }
            "crm why db" => {
                alpha.until("crm status --check", LONG).unwrap();
                alpha.power_cut().unwrap();
                beta.until("crm why db | grep 'db: running on beta'", LONG).unwrap();
            }
            _ => {}
        }

        // `script` provides a terminal, on which each question is answered with yes.
        let machine = self.machine(prompt);
        machine.write_file("/tmp/command", command).unwrap();
        let typed = match command.starts_with("crm ") {
            true => "echo y | NO_COLOR=1 script -qec 'bash /tmp/command' /dev/null",
            false => "bash /tmp/command",
        };
        let began = std::time::Instant::now();
        let done = machine.run_within(typed, 3 * LONG).unwrap();
        println!("{prompt}# {command}   ({:.0?})\n{}", began.elapsed(), done.text);

        let mut lines = done.text.lines().map(str::trim_end);
        const RSYNC_MISSED_FILES: i32 = 24;
        assert!(
            done.code == 0 || (done.code == RSYNC_MISSED_FILES && command.starts_with("rsync"))
        );
        for shown in shown.iter().filter(|it| **it != "...") {
            assert!(lines.any(|line| line.ends_with(shown)), "the page shows: {shown}");
        }
    }
}
