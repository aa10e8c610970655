//! Groups and their resources, each by itself and against the others.

use crate::rules::{NODES, errors};

#[test]
fn a_volume_without_a_name_is_refused() {
    let found = errors(&format!("{NODES}fencing: none\ngroups: {{g: {{resources: [drbd]}}}}\n"));
    assert_eq!(found, ["`drbd` needs `drbd_resource`"]);
}

#[test]
fn one_instance_in_two_groups_is_refused() {
    for (resource, refused) in [
        ("heartbeat:mysqld", true),
        ("lsb:oractl: {args: [start, T1]}", true),
        ("systemd:mysqld", true),
        ("drbd: r0", true),
        ("mysql: {datadir: /data/mysql, config: /data/my.cnf}", true),
        ("vip: 10.0.0.77/24", true),
        ("ocf:heartbeat:Filesystem: {device: /dev/sdb}", true),
        ("process: {command: /usr/bin/worker}", false),
        ("apache", true),
        ("apache: /data/httpd.conf", true),
        ("tomcat: /data/tomcat", true),
        ("oracle: TEST01", true),
        ("nfs: {directories: /d/a, clients: '*', mount: /d}", true),
    ] {
        let text = format!(
            "{NODES}fencing: none\ngroups: {{g: {{resources: [{resource}]}}, h: {{resources: [{resource}]}}}}\n"
        );
        assert_eq!(errors(&text).len(), usize::from(refused), "{resource}: {:?}", errors(&text));
    }
    let checks = format!(
        "{NODES}fencing: none\ngroups:\n  g: {{resources: [lsb:oractl: {{check: a}}]}}\n  \
         h: {{resources: [lsb:oractl: {{check: b}}]}}\n"
    );
    assert_eq!(errors(&checks).len(), 1, "another check is no other instance");
    let apart = format!(
        "{NODES}fencing: none\ngroups:\n  g: {{resources: [heartbeat:oractl: {{args: [T1]}}, filesystem: {{device: tmpfs, at: /a}}]}}\n  \
         h: {{resources: [heartbeat:oractl: {{args: [T2]}}, filesystem: {{device: tmpfs, at: /b}}]}}\n"
    );
    assert_eq!(errors(&apart), [""; 0]);
}

#[test]
fn two_servers_on_one_port_are_found_where_their_groups_may_meet() {
    let of = |g: &str, h: &str, more: &str| {
        errors(&format!(
            "{NODES}fencing: none\ngroups:\n  g: {{resources: [mysql: {{datadir: /a/db{g}}}]{more}}}\n  \
             h: {{prefer: [b], only_preferred: true, resources: [mysql: {{datadir: /b/db{h}}}]}}\n"
        ))
    };
    let both = "group `g` and group `h` both open port ";
    assert_eq!(of("", "", ""), [format!("{both}3306")]);
    assert_eq!(of("", ", port: 3306", ""), [format!("{both}3306")]);
    assert_eq!(of(", port: 3307", ", port: 3307", ""), [format!("{both}3307")]);
    let wide = ", bind_address: 0.0.0.0";
    assert_eq!(of(", bind_address: 10.0.0.5", wide, ""), [format!("{both}3306")]);
    // However it is written.
    assert_eq!(of(", port: 03306", "", ""), [format!("{both}3306")]);
    let (long, list) = (", bind_address: '0:0::1'", ", bind_address: '10.0.0.5, ::1'");
    assert_eq!(of(long, list, ""), [format!("{both}3306")]);
    let elsewhere = ", prefer: [a], only_preferred: true";
    for (g, h, more) in [
        (", port: 3307", "", ""),
        (", config: /a/my.cnf", "", ""),
        (", bind_address: 10.0.0.5", ", bind_address: 10.0.0.6", ""),
        (", options: --skip-networking", "", ""),
        ("", "", elsewhere),
    ] {
        assert_eq!(of(g, h, more), [""; 0], "{g} {h} {more}");
    }
    let servers = |g: &str, h: &str| {
        let text = format!(
            "{NODES}fencing: none\ngroups: {{g: {{resources: [{g}]}}, h: {{resources: [{h}]}}}}\n"
        );
        errors(&text)
    };
    let samba = |group: &str, address: &str| {
        format!("samba: {{config: /{group}/smb.conf, address: {address}}}")
    };
    assert_eq!(servers(&samba("a", "10.0.0.5/24"), &samba("b", "10.0.0.6/24")), [""; 0]);
    let same = servers(&samba("a", "10.0.0.5/24"), &samba("b", "10.0.0.5"));
    assert_eq!(same, [format!("{both}445")]);
    // The kernel has one NFS server.
    let nfs =
        |group: &str| format!("nfs: {{directories: /{group}/x, clients: '*', mount: /{group}}}");
    assert_eq!(servers(&nfs("a"), &nfs("b")), [format!("{both}2049")]);
    let own = |address: &str| format!("nfs: {{exports: /c *, mount: /c, address: {address}}}");
    assert_eq!(servers(&nfs("a"), &(own("10.0.0.8") + ", vip: 10.0.0.8/24")), [""; 0]);
    let typo = servers(&nfs("a"), &(own("10.0.0.8") + ", vip: 10.0.0.9/24"));
    assert_eq!(typo, ["the group does not have the address 10.0.0.8"]);
    let socket = ", socket: /run/s, port: 1";
    assert_eq!(of(socket, ", socket: /run/s", "").len(), 1);
}

#[test]
fn cycles_and_contradictions_across_groups_are_found() {
    let group = |name: &str, rest: &str, last: u8| {
        format!("  {name}: {{{rest}, resources: [vip: 10.0.0.{last}/24]}}\n")
    };
    let text = format!(
        "{NODES}fencing: none\ngroups:\n{}{}{}{}",
        group("p", "starts_after: q", 11),
        group("q", "starts_after: r", 12),
        group("r", "starts_after: q, runs_with: s", 13),
        group("s", "runs_with: p, avoids: r", 14),
    );
    assert_eq!(
        errors(&text),
        ["`starts_after` forms a cycle", "`s` must run with `r` and avoid it"]
    );
    let text = format!(
        "{NODES}fencing: none\ngroups:\n{}{}",
        group("p", "runs_with: q", 11),
        group("q", "runs_with: p", 12),
    );
    assert_eq!(errors(&text), ["`runs_with` forms a cycle"]);
    let text = format!(
        "{NODES}fencing: none\ngroups:\n{}{}{}{}",
        group("p", "starts_after: [q, r]", 11),
        group("q", "starts_after: s", 12),
        group("r", "starts_after: s", 13),
        group("s", "avoids: p", 14),
    );
    assert_eq!(errors(&text), [""; 0], "a diamond is no circle");
}

#[test]
fn on_stale_needs_a_group_that_follows_the_primary() {
    let following = |role: &str| {
        errors(&format!(
            "{NODES}fencing: none\nservices: {{db: {{observe: role, on_stale: stop}}}}\n\
             groups: {{g: {{follow: db {role}, resources: [vip: 10.0.0.9/24]}}}}\n"
        ))
    };
    assert_eq!(following("standby"), ["`on_stale` of service `db` would never run"]);
    assert!(following("primary").is_empty());
}
