//! The collection's example for MariaDB on DRBD, with real ssh and the signed repository.
//! The machines have Debian's packages already, because they reach no mirror.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crm_tests::machines::machine::{Management, System};
use crm_tests::machines::{Laboratory, Machine, Specification, on_both, package};

const LONG: Duration = Duration::from_secs(600);
const EXAMPLE: &str = "mariadb-on-drbd.yml";
const SQL: &str = "mariadb -S /data/mysql/mysqld.sock -BNe";

const CLUSTER: &str = "cluster: shop
nodes:
  alpha: {links: [10.9.0.1, 10.9.1.1]}
  beta: {links: [10.9.0.2, 10.9.1.2]}
heartbeat: {keepalive: 1s, deadtime: 15s, initdead: 60s}
fencing:
  alpha: {agent: command, command: /usr/local/sbin/lab-fence off alpha, timeout: 10s}
  beta: {agent: command, command: /usr/local/sbin/lab-fence off beta, timeout: 10s}
groups:
  db:
    prefer: alpha
    resources:
      - drbd: r0
      - filesystem: {device: /dev/drbd0, at: /data, type: ext4}
      - mysql: {datadir: /data/mysql, bind_address: 0.0.0.0}
      - vip: 10.9.0.100/24
";

/// The administrator's directory on the host.
struct Workstation {
    directory: PathBuf,
}

impl Workstation {
    fn new(lab: &Laboratory, ssh_ports: [u16; 2]) -> Workstation {
        let directory = lab.directory().join("ansible");
        std::fs::create_dir(&directory).unwrap();
        let workstation = Workstation { directory };
        let (publish, package) =
            (concat!(env!("CARGO_MANIFEST_DIR"), "/ansible/publish"), package::file());
        workstation.run(0, publish, &[package.unwrap().to_str().unwrap(), "."]);
        workstation.run(0, "ssh-keygen", &["-q", "-t", "ed25519", "-N", "", "-f", "id"]);

        let ([alpha, beta], server) = (ssh_ports, Management::WEB_SERVER);
        let hosts = format!(
            "[shop]\nalpha ansible_port={alpha}\nbeta ansible_port={beta}\n[shop:vars]\n\
             ansible_host=127.0.0.1\nansible_ssh_private_key_file=id\nansible_ssh_timeout=120\n\
             ansible_ssh_common_args=-F none -o StrictHostKeyChecking=no \
             -o UserKnownHostsFile=/dev/null\n\
             crm_repository=http://{server}\ncrm_softdog=true\n"
        );
        std::fs::write(workstation.directory.join("hosts"), hosts).unwrap();
        std::fs::write(workstation.directory.join("cluster.yaml"), CLUSTER).unwrap();
        workstation
    }

    #[track_caller]
    fn run(&self, code: i32, program: &str, arguments: &[&str]) -> String {
        let began = Instant::now();
        let mut command = Command::new(program);
        command.args(arguments).current_dir(&self.directory).stdin(Stdio::null());
        command.env("LC_ALL", "C.UTF-8").env("ANSIBLE_HOME", self.directory.join("home"));
        let done = command.output().unwrap();

        let said = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
        println!("{said}\n{program} {arguments:?} took {} s", began.elapsed().as_secs());
        assert_eq!(done.status.code(), Some(code));
        said
    }

    #[track_caller]
    fn play(&self, code: i32, arguments: &[&str]) -> String {
        self.run(code, "ansible-playbook", arguments)
    }
}

fn free_ports() -> [u16; 2] {
    let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    listeners.map(|it| it.local_addr().unwrap().port())
}

/// What the installer of the system would have done.
fn admit(node: &mut Machine, workstation: &Path) -> crm_tests::machines::Result<()> {
    let key = std::fs::read_to_string(workstation.join("id.pub")).unwrap();
    node.wait_running()?;
    node.ok("mkdir -p /root/.ssh; rm -f /etc/apt/sources.list /etc/apt/sources.list.d/*")?;
    node.write_file("/root/.ssh/authorized_keys", &key)?;
    node.ok("systemctl enable --now ssh && ! command -v crm").map(drop)
}

#[track_caller]
fn assert_has_rows(node: &mut Machine) {
    let rows = node.until(&format!("{SQL} 'select count(*) from shop.orders'"), LONG).unwrap();
    assert_eq!(rows.trim(), "100");
}

#[test]
#[ignore = "long: fifteen minutes; tests/run debian-13"]
fn one_command_builds_the_pair_and_brings_a_reinstalled_machine_back() {
    let mut lab = Laboratory::new().unwrap();
    let ports = free_ports();
    let admin = Workstation::new(&lab, ports);
    let mut nodes = [("alpha", ports[0]), ("beta", ports[1])].map(|(name, ssh_port)| {
        let disk = lab.blank_disk(&format!("{name}-data"), 256 << 20).unwrap();
        let management = Some(Management { ssh_port, served: admin.directory.join("repository") });
        let parts = Specification { management, ..Specification::fresh(name).with_disk(&disk) };
        lab.machine(&parts).unwrap()
    });
    nodes.iter_mut().for_each(|node| node.power_on().unwrap());
    on_both(&mut nodes, |node| admit(node, &admin.directory)).unwrap();
    let [alpha, beta] = &mut nodes;

    admin.play(0, &[EXAMPLE]);
    beta.ok("test -e /dev/watchdog").unwrap();
    alpha.until("crm status --check", LONG).unwrap();
    alpha.ok("crm why db | grep -q 'running on alpha' || crm migrate db alpha --yes").unwrap();
    let rows = "create database shop; use shop; create table orders select * from seq_1_to_100";
    alpha.ok(&format!("{SQL} '{rows}'")).unwrap();

    // The data disk survives the reinstallation.
    lab.reinstall(alpha, System::Fresh).unwrap();
    assert_has_rows(beta);
    alpha.power_on().unwrap();
    admit(alpha, &admin.directory).unwrap();
    admin.play(0, &[EXAMPLE]);
    alpha.until("crm status --check", LONG).unwrap();
    alpha.ok("crm migrate db alpha --yes").unwrap();
    assert_has_rows(alpha);

    assert_a_new_disk_must_be_blank(beta);
    let said = admin.play(0, &[EXAMPLE]);
    assert_eq!(said.matches("changed=0").count(), 2, "a second run changes nothing");

    // This moves the database to the new disk and back.
    let boot = "cat /proc/sys/kernel/random/boot_id";
    let before = nodes.each_mut().map(|node| node.ok(boot).unwrap());
    admin.play(0, &["crm.cluster.reboot", "-e", "crm_hosts=shop"]);
    for (node, before) in nodes.iter_mut().zip(before) {
        // This only forgets the shell of its last boot.
        node.power_on().unwrap();
        assert_ne!(node.ok(boot).unwrap(), before);
    }
    nodes[1].ok("crm why db | grep -q 'running on beta' || crm migrate db beta --yes").unwrap();
    assert_has_rows(&mut nodes[1]);
}

/// With the command that the role runs, because each play takes minutes.
fn assert_a_new_disk_must_be_blank(standby: &mut Machine) {
    let create = "crm drbd create r0 --disk /dev/vdb --mount /data --safe --exit-code --yes";
    standby.ok("drbdadm down r0 && rm /etc/drbd.d/r0.res /var/lib/crm/volume-r0.json").unwrap();
    for (contents, code, text) in [
        ("mkfs.ext4 -qF /dev/vdb", 3, "signature of"),
        ("blkdiscard -fz /dev/vdb && echo raw data >/dev/vdb", 3, "may hold data"),
        ("blkdiscard -fz /dev/vdb", 7, "r0 is ready"),
    ] {
        standby.ok(&format!("{contents} && udevadm settle")).unwrap();
        let done = standby.run_within(create, LONG).unwrap();
        assert!(done.code == code && done.text.contains(text), "{contents}: {}", done.text);
    }
}
