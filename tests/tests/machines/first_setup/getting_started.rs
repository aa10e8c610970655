//! Runs the files and commands of docs/getting-started.md in order, and compares their output with
//! the page. The laboratory stands in for the editor, `scp` and the hypervisor's fence agent.

use crm_tests::machines::{Laboratory, Machine, Specification, on_both};

use super::{LONG, copy_key, expect, fresh_nodes};

const PAGE: &str = include_str!("../../../../docs/getting-started.md");
const FILE: &str = "/etc/crm/cluster.yaml";
const LABORATORY: [(&str, &str); 7] = [
    ("fence_pve, ip: 192.0.2.2, username: crm@pve, password_file: /etc/crm/pve", "fence_lab"),
    ("plug: 101", "plug: alpha"),
    ("plug: 102", "plug: beta"),
    ("192.0.2.10", "10.9.0.100"),
    ("192.0.2.11", "10.9.0.1"),
    ("192.0.2.12", "10.9.0.2"),
    ("192.0.2.254", "10.9.0.3"),
];

/// A stand-in for Ubuntu's profile. It has the same rule for the data, and allows all else.
const PROFILE: &str = "/usr/sbin/mariadbd flags=(attach_disconnected) {
  capability, network, signal,
  /{,{dev,etc,proc,run,sys,tmp,usr,var/tmp}/{,**}} mrwk,
  /var/lib/mysql/{,**} rwk,
  include <local/usr.sbin.mariadbd>
}
";

struct Reader {
    nodes: [Machine; 2],
    client: Machine,
    commands: usize,
}

impl Reader {
    fn edit(&mut self, block: &str) {
        let alpha = &mut self.nodes[0];
        let mut text = alpha.ok(&format!("test ! -e {FILE} || cat {FILE}")).unwrap();
        if block.starts_with("fencing:") {
            text = text.replace("fencing: none\n", "");
        }
        alpha.write_file(FILE, &(text + block)).unwrap();
    }

    fn enter(&mut self, prompt: &str, command: &str, shown: &[&str]) {
        self.commands += 1;
        let [alpha, beta] = &mut self.nodes;
        match command {
            _ if command.starts_with("scp ") => return copy_key(&mut self.nodes),
            _ if command.contains("insert into") => assert!(self.commands - 1 <= 12),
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
        let machines = self.nodes.iter_mut().chain([&mut self.client]);
        let machine = { machines }.find(|it| it.name() == prompt).unwrap();
        machine.write_file("/tmp/command", command).unwrap();
        let typed = match command.starts_with("crm ") {
            true => "echo y | NO_COLOR=1 script -qec 'sh /tmp/command' /dev/null",
            false => "sh /tmp/command",
        };
        let done = machine.run_within(typed, LONG).unwrap();
        println!("{prompt}# {command}\n{}", done.text);

        let mut lines = done.text.lines().map(str::trim_end);
        assert_eq!(done.code, 0);
        for shown in shown.iter().filter(|it| **it != "...") {
            assert!(lines.any(|line| line.ends_with(shown)), "the page shows: {shown}");
        }
    }
}

#[test]
#[ignore = "long: six minutes; tests/run machines-long"]
fn the_page_leads_to_a_row_that_survives_a_power_cut() {
    let mut lab = Laboratory::new().unwrap();
    let mut nodes = fresh_nodes(&mut lab, [256; 2]);
    let mut client = lab.machine(&Specification::light("client")).unwrap();
    client.power_on().unwrap();
    on_both(&mut nodes, |node| {
        node.write_file("/usr/sbin/fence_lab", include_str!("../fence_lab.sh"))?;
        node.ok("chmod +x /usr/sbin/fence_lab && ip address flush eth1").map(drop)
    })
    .unwrap();

    let mut reader = Reader { nodes, client, commands: 0 };
    let page = LABORATORY.iter().fold(PAGE.to_owned(), |page, (old, new)| page.replace(old, new));
    for block in page.split("```").skip(1).step_by(2) {
        if let Some(yaml) = block.strip_prefix("yaml\n") {
            reader.edit(yaml);
        }
        let lines = Vec::from_iter(block.strip_prefix("console\n").unwrap_or_default().lines());
        for step in lines.chunk_by(|_, next| !next.contains("# ")) {
            let (prompt, command) = step[0].split_once("# ").unwrap();
            reader.enter(prompt, command, &step[1..]);
        }
    }

    let fenced = lab.power().requests().into_iter().filter(|it| it.action == "off");
    assert_eq!(fenced.filter(|it| it.target == "beta").count(), 1, "only the drill");
    assert_apparmor_is_noticed(&mut reader.nodes);
    assert_swapped_devices_are_named(&mut reader.nodes);
}

/// The profile is found on the standby, and the printed remedy works.
fn assert_apparmor_is_noticed([alpha, beta]: &mut [Machine; 2]) {
    alpha.power_on().unwrap();
    alpha.wait_running().unwrap();
    alpha.write_file("/etc/apparmor.d/usr.sbin.mariadbd", PROFILE).unwrap();
    alpha.ok("touch /etc/apparmor.d/local/usr.sbin.mariadbd; systemctl reload apparmor").unwrap();
    expect(alpha, "crm check", 0, "AppArmor forbids /data/mysql");

    let advice = beta.until("crm status | grep -o 'AppArmor forbids.*'", LONG).unwrap();
    let [_, rule, place, reload, ..] = Vec::from_iter(advice.split('`'))[..] else {
        panic!("{advice}")
    };
    alpha.write_file(place.split([' ', ',']).nth(2).unwrap(), rule).unwrap();
    alpha.ok(reload).unwrap();
    beta.until("crm status --check", LONG).unwrap();
    expect(beta, "crm migrate db alpha --yes", 0, "group db runs on alpha");
    expect(alpha, "cat /proc/$(pidof mariadbd)/attr/current", 0, "(enforce)");
}

fn assert_swapped_devices_are_named([alpha, beta]: &mut [Machine; 2]) {
    let swap = "s/plug: alpha/plug: beta/; t; s/plug: beta/plug: alpha/";
    let check = format!("crm config | sed '{swap}' >/tmp/swapped && crm check /tmp/swapped");
    expect(alpha, &check, 0, "`plug: alpha`, which is this machine");

    // Swapped cables show only when it is too late.
    alpha.ok("crm standby beta --yes").unwrap();
    alpha.ok("sed -i 's/plug=$value/plug=alpha/' /usr/sbin/fence_lab && sync").unwrap();
    assert!(alpha.run_within("crm fence-drill beta --cycle --yes", LONG).is_err());
    alpha.power_cut().unwrap();
    alpha.power_on().unwrap();
    alpha.wait_running().unwrap();
    assert!(beta.is_on());
    alpha.until("crm status 2>&1 | grep 'switched this machine off in a drill'", LONG).unwrap();
    expect(alpha, "crm fence-drill beta", 1, "switched this machine off in a drill");
}
