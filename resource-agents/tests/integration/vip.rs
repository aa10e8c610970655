//! `vip` against the real kernel: a link to a neighbour in a network namespace of its own.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::common::{Resource, isolated, tool, wait_for};

/// A machine at the other end of `eth0`: 10.9.0.2 and 2001:db8:9::2, where we are `::1`.
struct Neighbour {
    process: Child,
}

impl Neighbour {
    fn new() -> Neighbour {
        let process = Command::new("unshare")
            .args(["--net", "--", "sleep", "600"])
            .stdout(Stdio::null())
            .spawn()
            .expect("unshare");
        let neighbour = Neighbour { process };
        let own = std::fs::read_link("/proc/self/ns/net").expect("own namespace");
        let pid = neighbour.process.id();
        wait_for("the neighbour's namespace", || {
            std::fs::read_link(format!("/proc/{pid}/ns/net")).is_ok_and(|other| other != own)
        });
        tool("ip link set lo up");
        tool(&format!("ip link add eth0 type veth peer name eth0 netns {pid}"));
        // Bring the link up first, or the address gets no multicast route.
        tool("ip link set eth0 up");
        neighbour.tool("ip link set lo up");
        neighbour.tool("ip link set eth0 up");
        tool("ip address add 10.9.0.1/24 dev eth0");
        tool("ip address add 2001:db8:9::1/64 dev eth0 nodad");
        neighbour.tool("ip address add 10.9.0.2/24 dev eth0");
        neighbour.tool("ip address add 2001:db8:9::2/64 dev eth0 nodad");
        // The kernel activates a link, and joins the multicast group of an address, in the background.
        wait_for("a link that is up at both ends", || {
            tool("ip link show eth0").contains("state UP")
                && neighbour.tool("ip link show eth0").contains("state UP")
                && neighbour.tool("ip maddress show dev eth0").contains("ff02::1:ff00:2")
        });
        neighbour
    }

    #[track_caller]
    fn tool(&self, words: &str) -> String {
        tool(&format!("nsenter -t {} -n {words}", self.process.id()))
    }
}

impl Drop for Neighbour {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// The hardware address in what `ip -o link show` printed.
fn mac(text: &str) -> String {
    let mut words = text.split_whitespace().skip_while(|word| *word != "link/ether");
    words.nth(1).expect("a hardware address").to_owned()
}

fn addresses() -> String {
    tool("ip -o address")
}

fn vip(directory: &Path, address: &str) -> Resource {
    Resource::new("vip", directory, &[("address", address)])
}

#[test]
fn starts_stops_and_reports_for_both_families() {
    isolated(|directory| {
        let _neighbour = Neighbour::new();
        for (address, expected) in [
            ("10.9.0.170", "10.9.0.170/24"),
            ("10.9.0.171/32", "10.9.0.171/32"),
            ("2001:db8:9::aa", "2001:db8:9::aa/64"),
        ] {
            let vip = vip(directory, address);
            vip.run("validate").ok();
            vip.run("status").code(7).because("is on no interface");
            vip.run("stop").ok();
            let started = vip.run("start").ok();
            let plain = expected.split('/').next().expect("address");
            assert!(started.has_line(&format!("watch address {plain}")), "{started:#?}");
            assert!(started.has_line("watch carrier eth0"), "{started:#?}");
            assert!(addresses().contains(expected), "{}", addresses());
            vip.run("start").ok();
            vip.run("status").ok();
            vip.run("stop").ok();
            assert!(!addresses().contains(expected), "{}", addresses());
            vip.run("stop").ok();
            vip.run("status").code(7);
        }
        let left = addresses();
        assert!(left.contains("10.9.0.1/24") && left.contains("2001:db8:9::1/64"), "{left}");
    });
}

#[test]
fn an_ipv6_address_is_usable_at_once() {
    isolated(|directory| {
        let _neighbour = Neighbour::new();
        vip(directory, "2001:db8:9::aa").run("start").ok();
        let line = addresses();
        let line = line.lines().find(|line| line.contains("2001:db8:9::aa")).expect("added");
        assert!(!line.contains("tentative") && line.contains("nodad"), "{line}");
    });
}

#[test]
fn an_address_that_another_machine_holds_is_not_taken() {
    isolated(|directory| {
        let neighbour = Neighbour::new();
        for (address, plain) in [("10.9.0.2", "10.9.0.2"), ("2001:db8:9::2/64", "2001:db8:9::2")] {
            // A generous wait: this is about the outcome, not about how fast this machine is.
            let vip = vip(directory, address).with("dad_wait", "2s");
            let answer = vip.run("start").code(1).because("is in use");
            let mac = mac(&neighbour.tool("ip -o link show eth0"));
            assert!(answer.reason().contains(&mac), "{answer:#?} {mac}");
            assert!(!addresses().contains(&format!(" {plain}/")), "{}", addresses());
            vip.with("dad", "false").run("start").ok();
        }
    });
}

#[test]
fn the_address_is_announced_at_once_and_after_five_seconds() {
    isolated(|directory| {
        let neighbour = Neighbour::new();
        let ips = ["10.9.0.170", "2001:db8:9::aa"];
        // Give the neighbour stale cache entries for the addresses.
        let forget = || {
            for ip in ips {
                let old = "lladdr 02:00:00:00:00:99 dev eth0 nud reachable";
                neighbour.tool(&format!("ip neigh replace {ip} {old}"));
            }
        };
        let mac = mac(&tool("ip -o link show eth0"));
        let knows = |ip: &str| neighbour.tool(&format!("ip neigh show {ip}")).contains(&mac);
        // One after the other: the first repeat comes a second after the burst, whether or not we
        // saw it.
        for (resource, ip) in ["four", "six"].into_iter().zip(ips) {
            forget();
            assert!(!knows(ip));
            let began = Instant::now();
            vip(&directory.join(resource), ip).run("start").ok();
            wait_for("the burst", || knows(ip));
            forget();
            wait_for("the first repeat", || knows(ip));
            forget();
            wait_for("the last repeat", || knows(ip));
            let took = began.elapsed();
            assert!(took >= Duration::from_secs(5), "{took:?}");
        }
    });
}

#[test]
fn stop_ends_the_repeats() {
    isolated(|directory| {
        let _neighbour = Neighbour::new();
        let vip = vip(directory, "10.9.0.170");
        let file = directory.join("state/group.vip.announcer");
        vip.run("start").ok();
        let text = std::fs::read_to_string(&file).expect("the announcer is known");
        let pid = text.split(' ').next().expect("pid");
        // While it is frozen, it cannot finish and exit by itself.
        tool(&format!("kill -STOP {pid}"));
        let runs = || {
            std::fs::read_to_string(format!("/proc/{pid}/stat"))
                .is_ok_and(|stat| !stat.contains(") Z "))
        };
        assert!(runs());
        vip.run("stop").ok();
        assert!(!file.exists());
        wait_for("the announcer's end", || !runs());
    });
}

#[test]
fn a_dead_link_is_unhealthy() {
    isolated(|directory| {
        let neighbour = Neighbour::new();
        let vip = vip(directory, "10.9.0.170");
        vip.run("start").ok();
        neighbour.tool("ip link set eth0 down");
        wait_for("no carrier", || tool("ip link show eth0").contains("NO-CARRIER"));
        vip.run("status").code(1).because("eth0 has lost its carrier");
        vip.run("stop").ok();
        vip.run("start").code(1).because("eth0 has lost its carrier");
        tool("ip link set eth0 down");
        vip.run("start").code(1).because("interface eth0 is down");
        assert!(!addresses().contains("10.9.0.170"));
    });
}

#[test]
fn an_address_on_another_interface_is_an_error() {
    isolated(|directory| {
        let _neighbour = Neighbour::new();
        tool("ip address add 10.9.0.170/32 dev lo");
        let free = vip(directory, "10.9.0.170");
        free.run("start").code(1).because("belongs on eth0 and is on lo");
        let bound = vip(directory, "10.9.0.170").with("interface", "eth0");
        bound.run("status").code(7).because("not on eth0 but on lo");
        bound.run("stop").ok();
        assert!(addresses().contains("10.9.0.170/32"), "left alone: not this interface");
        free.run("stop").ok();
        assert!(!addresses().contains("10.9.0.170"));
    });
}

#[test]
fn a_wrong_configuration_is_reported_before_anything_is_done() {
    isolated(|directory| {
        let _neighbour = Neighbour::new();
        let vip = |address| vip(directory, address);
        vip("10.9.0.999").run("start").code(6).because("`address` must be an address");
        vip("192.0.2.1").run("start").code(6).because("no interface has a network");
        vip("192.0.2.1").run("validate").code(6);
        vip("10.9.0.9/24").with("prefix", "16").run("start").code(6).because("leave one of them");
        vip("10.9.0.9").with("interface", "eth7").run("start").code(6).because("lo, eth0");
        vip("224.0.0.1").run("start").code(6).because("cannot be given");
        vip("10.9.0.9").with("garp_repeat", "0").run("start").code(6);
        vip("10.9.0.9").run("dance").code(3);
        assert_eq!(addresses().matches(" 10.9.0.").count(), 1, "{}", addresses());
    });
}

#[test]
fn a_stop_takes_no_other_address_along() {
    isolated(|directory| {
        let _neighbour = Neighbour::new();
        tool("ip address flush dev eth0");
        tool("sysctl -qw net.ipv4.conf.all.promote_secondaries=0");
        tool("sysctl -qw net.ipv4.conf.eth0.promote_secondaries=0");
        // The virtual address is added first, so the kernel makes the others its secondaries.
        let first = vip(&directory.join("first"), "10.9.0.170/24").with("interface", "eth0");
        let second = vip(&directory.join("second"), "10.9.0.171/24").with("interface", "eth0");
        first.run("start").ok();
        tool("ip address add 10.9.0.1/24 dev eth0");
        tool("ip address add 10.9.0.172/24 dev eth0 label eth0:1");
        second.run("start").ok();
        first.run("stop").ok();
        let left = addresses();
        for address in ["10.9.0.1/24", "10.9.0.171/24", "10.9.0.172/24"] {
            assert!(left.contains(address), "{left}");
        }
        assert!(!left.contains("10.9.0.170"), "{left}");
        vip(&directory.join("labelled"), "10.9.0.172").run("stop").ok();
        assert!(!addresses().contains("10.9.0.172"));
    });
}

#[test]
fn the_machine_keeps_its_own_source_address() {
    isolated(|directory| {
        let neighbour = Neighbour::new();
        let source = || tool("ip -6 route get 2001:db8:9::2");
        assert!(source().contains("src 2001:db8:9::1 "), "{}", source());
        vip(directory, "2001:db8:9::aa").run("start").ok();
        assert!(source().contains("src 2001:db8:9::1 "), "{}", source());
        neighbour.tool("ping -c 1 -W 5 2001:db8:9::aa");
        // If it is the only address in its network, it has to be the source.
        tool("ip address del 2001:db8:9::1/64 dev eth0");
        let only = vip(&directory.join("only"), "2001:db8:9::bb/64").with("interface", "eth0");
        vip(directory, "2001:db8:9::aa").run("stop").ok();
        only.run("start").ok();
        assert!(!addresses().contains("deprecated"), "{}", addresses());
    });
}

/// Whether `status` asks for a `start`.
fn asks_for_repair(vip: &Resource) -> bool {
    vip.run("status").ok().lines.iter().any(|line| line.starts_with("attribute repair "))
}

#[test]
fn the_own_address_is_the_source_again_when_it_returns_last() {
    isolated(|directory| {
        let _neighbour = Neighbour::new();
        for (address, own, to) in [
            ("10.9.0.170/24", "10.9.0.1/24", "10.9.0.2"),
            ("10.9.0.170/24", "10.9.0.1/16", "10.9.0.2"),
            ("10.9.0.170/16", "10.9.0.1/24", "198.51.100.1"),
            ("192.0.2.170/32", "192.0.2.1/32", "198.51.100.1"),
            ("2001:db8:9::3/128", "2001:db8:9::f1/64 nodad", "2001:db8:9::2"),
            ("2001:db8:7::3/64", "2001:db8:9::f1/64 nodad", "2001:db8:7::2"),
        ] {
            tool("ip address flush dev eth0 scope global");
            let vip = vip(directory, address).with("interface", "eth0");
            vip.run("start").ok();
            assert!(!asks_for_repair(&vip), "{address} is alone");
            tool(&format!("ip address add {own} dev eth0"));
            tool("ip route replace default via 10.9.0.2 dev eth0 onlink");
            let source = format!("src {} ", own.split('/').next().expect("an address"));
            let is_own = || tool(&format!("ip route get {to}")).contains(&source);
            assert!(!is_own() && asks_for_repair(&vip), "{address} before {own}");
            let returned = vip.run("start").ok().has_line("attribute returned yes");
            assert_eq!(returned, !address.contains(':'), "only IPv4 loses its routes");
            assert!(is_own() && !asks_for_repair(&vip), "{address}, {own}: {}", addresses());
            vip.run("stop").ok();
        }
    });
}

#[test]
fn status_reports_interruptions_since_the_start() {
    isolated(|directory| {
        let neighbour = Neighbour::new();
        let vip = vip(directory, "10.9.0.170/24");
        let has = |state| wait_for(state, || tool("ip link show eth0").contains(state));
        let lost_routes = || {
            has("LOWER_UP");
            assert!(asks_for_repair(&vip));
            let returned = vip.run("start").ok().has_line("attribute returned yes");
            assert!(!asks_for_repair(&vip));
            returned
        };
        assert!(!vip.run("start").ok().has_line("attribute returned yes"));
        neighbour.tool("ip link set eth0 down");
        has("NO-CARRIER");
        vip.run("status").code(1);
        neighbour.tool("ip link set eth0 up");
        assert!(!lost_routes());
        tool("ip link set eth0 down");
        tool("ip link set eth0 up");
        assert!(lost_routes());
        tool("ip address del 10.9.0.170/24 dev eth0");
        tool("ip address add 10.9.0.170/24 dev eth0");
        assert!(lost_routes());
    });
}

#[test]
fn an_interface_without_ipv6_is_named_as_the_cause() {
    isolated(|directory| {
        let _neighbour = Neighbour::new();
        let named = vip(directory, "2001:db8:9::aa/64").with("interface", "eth0");
        tool("sysctl -qw net.ipv6.conf.eth0.disable_ipv6=1");
        named.run("start").code(1).because("net.ipv6.conf.eth0.disable_ipv6");
        let idle = named.run("status").code(7);
        assert!(idle.lines.iter().any(|line| line.starts_with("attribute eligible no IPv6")));
        vip(directory, "2001:db8:9::aa").run("start").code(6).because("disable_ipv6");
        tool("sysctl -qw net.ipv6.conf.eth0.disable_ipv6=0");
        tool("ip link set eth0 mtu 1200");
        named.run("start").code(1).because("MTU of 1280");
    });
}

#[test]
fn an_address_with_a_peer_is_removed_too() {
    isolated(|directory| {
        let _neighbour = Neighbour::new();
        for (address, other) in [("10.9.0.170", "10.9.0.99"), ("2001:db8:9::aa", "2001:db8:9::99")]
        {
            tool(&format!("ip address add {address} peer {other} dev eth0"));
            let vip = vip(directory, address);
            vip.run("start").ok();
            vip.run("status").ok();
            vip.run("stop").ok();
            assert!(!addresses().contains(address), "{}", addresses());
        }
    });
}

#[test]
fn an_ipv4_mapped_address_is_treated_as_ipv4() {
    isolated(|directory| {
        let neighbour = Neighbour::new();
        let vip = vip(directory, "::ffff:10.9.0.170");
        vip.run("start").ok();
        vip.run("status").ok();
        neighbour.tool("ping -c 1 -W 5 10.9.0.170");
        vip.run("stop").ok();
        assert!(!addresses().contains("10.9.0.170"));
    });
}

#[test]
fn a_renamed_interface_is_still_the_same() {
    isolated(|directory| {
        let _neighbour = Neighbour::new();
        let vip = vip(directory, "10.9.0.170").with("interface", "eth0");
        vip.run("start").ok();
        tool("ip link set eth0 down");
        tool("ip link set eth0 name lan0");
        tool("ip link set lan0 up");
        // Another interface takes the name.
        tool("ip link add eth0 type veth peer name far");
        tool("ip link set eth0 up");
        wait_for("carrier", || tool("ip link show lan0").contains("LOWER_UP"));
        vip.run("status").ok();
        vip.run("start").ok();
        vip.run("stop").ok();
        assert!(!addresses().contains("10.9.0.170"), "{}", addresses());
        vip.run("status").code(7);
    });
}

#[test]
fn an_address_on_lo_is_not_ours() {
    isolated(|directory| {
        let _neighbour = Neighbour::new();
        // As on servers behind a load balancer, the address is not visible from outside.
        tool("sysctl -qw net.ipv4.conf.all.arp_ignore=1");
        for address in ["10.9.0.170", "2001:db8:9::aa"] {
            let (whole, prefix) = if address.contains(':') { (128, 64) } else { (32, 24) };
            tool(&format!("ip address add {address}/{whole} dev lo"));
            let vip = vip(directory, address);
            vip.run("status").code(7).because("is only on lo");
            vip.run("stop").ok();
            vip.run("start").ok();
            vip.run("status").ok();
            tool(&format!("ip address del {address}/{prefix} dev eth0"));
            vip.run("status").code(7).because("is only on lo");
            vip.run("start").ok();
            vip.run("stop").ok();
            let left = addresses();
            assert!(left.contains(&format!("{address}/{whole}")), "lo keeps it: {left}");
            assert_eq!(left.matches(&format!(" {address}/")).count(), 1, "{left}");
        }
    });
}

#[test]
fn external_faults_are_reported_as_such() {
    isolated(|directory| {
        let neighbour = Neighbour::new();
        let vip = vip(directory, "10.9.0.170");
        let idle = vip.run("status").code(7);
        assert!(idle.has_line("attribute eligible yes") && idle.has_line("watch carrier eth0"));
        vip.run("start").ok();
        assert!(vip.run("status").ok().has_line("attribute watched yes"));
        neighbour.tool("ip link set eth0 down");
        wait_for("no carrier", || tool("ip link show eth0").contains("NO-CARRIER"));
        let lost = "interface eth0 has lost its carrier";
        for (action, code) in [("status", 1), ("start", 1)] {
            let answer = vip.run(action).code(code);
            assert!(answer.has_line(&format!("attribute outside {lost}")), "{answer:#?}");
        }
        vip.run("stop").ok();
        let idle = vip.run("status").code(7);
        assert!(idle.has_line(&format!("attribute eligible no {lost}")), "{idle:#?}");
        neighbour.tool("ip link set eth0 up");
        wait_for("carrier", || tool("ip link show eth0").contains("LOWER_UP"));
        // The network service is being restarted, and another machine has the address.
        tool("ip address flush dev eth0");
        let gone = "attribute outside no interface has a network that holds 10.9.0.170";
        let answer = vip.run("start").code(6);
        assert!(answer.lines.iter().any(|line| line.starts_with(gone)), "{answer:#?}");
        tool("ip address add 10.9.0.1/24 dev eth0");
        neighbour.tool("ip address add 10.9.0.170/24 dev eth0");
        let answer = vip.with("dad_wait", "2s").run("start").code(1).because("is in use");
        assert!(
            answer.lines.iter().any(|line| line.starts_with("attribute outside ")),
            "{answer:#?}"
        );
    });
}

#[test]
fn a_router_announces_itself_as_one() {
    isolated(|directory| {
        let neighbour = Neighbour::new();
        let known = || neighbour.tool("ip neigh show 2001:db8:9::aa");
        let vip = vip(directory, "2001:db8:9::aa");
        for (forwards, router) in [(0, false), (1, true)] {
            tool(&format!("sysctl -qw net.ipv6.conf.all.forwarding={forwards}"));
            neighbour.tool(
                "ip neigh replace 2001:db8:9::aa lladdr 02:00:00:00:00:99 dev eth0 nud reachable",
            );
            vip.run("start").ok();
            wait_for("the burst", || !known().contains("02:00:00:00:00:99"));
            assert_eq!(known().contains(" router"), router, "{}", known());
            vip.run("stop").ok();
        }
    });
}

#[test]
fn the_address_of_a_whole_network_is_refused() {
    isolated(|directory| {
        let _neighbour = Neighbour::new();
        for address in ["10.9.0.0", "10.9.0.255", "10.9.0.255/24"] {
            vip(directory, address).run("start").code(6).because("stands for a whole network");
        }
        assert_eq!(addresses().matches(" 10.9.0.").count(), 1, "{}", addresses());
    });
}

/// The kernel sends a long list in parts, and marks it as inconsistent if it changed between them.
#[test]
fn status_works_while_another_program_changes_many_addresses() {
    isolated(|directory| {
        let _neighbour = Neighbour::new();
        let batch = directory.join("addresses");
        let add = |n: u32| format!("address add 10.10.{}.{}/32 dev lo\n", n / 200, n % 200);
        std::fs::write(&batch, (0..1000).map(add).collect::<String>()).expect("the batch");
        tool(&format!("ip -batch {}", batch.display()));
        let vip = vip(directory, "10.9.0.170");
        vip.run("start").ok();

        std::thread::scope(|scope| {
            let checks = scope.spawn(|| {
                for _ in 0..100 {
                    vip.run("status").ok();
                }
            });
            while !checks.is_finished() {
                tool("ip address add 10.11.0.1/32 dev lo");
                tool("ip address del 10.11.0.1/32 dev lo");
            }
        });
    });
}

#[test]
fn an_interface_that_cannot_be_decoded_does_not_fail_an_address_on_another() {
    isolated(|directory| {
        let _neighbour = Neighbour::new();
        let created = Command::new("ip")
            .args(["link", "add"])
            .arg(OsStr::from_bytes(b"caf\xe9"))
            .args(["type", "veth", "peer", "name", "other"])
            .status();
        assert!(created.expect("ip").success());

        let vip = vip(directory, "10.9.0.170");
        vip.run("start").ok();
        vip.run("status").ok();
        vip.run("stop").ok();
    });
}
