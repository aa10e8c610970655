//! Configuration files: read in the words of every version, checked, written.

use crate::common::{self, text};
use crm_drbd::conf::{
    Configuration, Context, Era, Pair, Severity, Side, Source, WriteError, check, parse, read,
    write,
};
use fastrand::Rng;

fn configuration(text: &str) -> Configuration {
    read("test.conf", text.as_bytes(), &mut ()).unwrap_or_else(|error| panic!("{error}"))
}

fn context(nodes: &[&str], databases: &[&str]) -> Context {
    let owned = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
    Context { nodes: owned(nodes), databases: owned(databases), ..Context::default() }
}

#[test]
fn drbd_0_7_pair_is_parsed() {
    let pair = configuration(&text("conf/pair-0.7.conf"));
    let names: Vec<&str> = pair.resources.iter().map(|resource| resource.name.as_str()).collect();
    assert_eq!(names, ["drbd0", "drbd1"]);
    for (resource, minor, port, disk) in
        [(&pair.resources[0], 0, 7788, "/dev/sda7"), (&pair.resources[1], 1, 7799, "/dev/sda8")]
    {
        let value = |section, name| {
            resource.settings.find(section, name).map(|setting| setting.value.as_str())
        };
        assert_eq!(value("net", "protocol"), Some("C"));
        assert_eq!(value("disk", "resync-rate"), Some("10M"));
        assert_eq!(value("disk", "al-extents"), Some("257"));
        assert_eq!(value("disk", "on-io-error"), Some("detach"));
        assert_eq!(value("startup", "degr-wfc-timeout"), Some("120"));
        let handler = value("handlers", "pri-on-incon-degr").expect("the handler of 0.7");
        assert_eq!(handler, "echo '!DRBD! pri on incon-degr' | wall ; sleep 60 ; halt -f");
        for (host, ip) in resource.hosts.iter().zip(["192.168.123.165", "192.168.123.166"]) {
            let address = host.address.as_ref().expect("an address");
            assert_eq!((address.ip.to_string().as_str(), address.port), (ip, port));
            assert_eq!(host.volumes[&0].minor, Some(minor));
            assert_eq!(host.volumes[&0].disk.as_deref(), Some(disk));
            assert_eq!(host.volumes[&0].meta_disk.as_deref(), Some("internal"));
        }
        assert_eq!(resource.minors("test02").get(&0), Some(&minor));
        assert!(resource.minors("test03").is_empty());
    }
    let dated: Vec<&str> = pair.faults.iter().map(|fault| fault.what.as_str()).collect();
    assert_eq!(dated.len(), 4, "{dated:#?}");
    assert!(
        dated.iter().all(|what| what.ends_with("is only valid in DRBD 8.3 and earlier")),
        "{dated:#?}"
    );
}

#[test]
fn drbd_9_syntax_is_parsed() {
    let three = configuration(&text("conf/three-9.res"));
    let data = &three.resources[0];
    let hosts: Vec<String> = data
        .hosts
        .iter()
        .map(|host| {
            format!("{} {}", host.names.join(" "), host.address.as_ref().expect("an address"))
        })
        .collect();
    assert_eq!(
        hosts,
        ["alpha ipv4 10.0.0.1:7789", "beta ipv6 [2001:db8::2]:7789", "gamma ipv4 10.0.0.3:7789"]
    );
    assert_eq!(data.minors("beta"), [(0, 10), (1, 11)].into());
    assert_eq!(data.hosts[2].volumes[&1].disk.as_deref(), Some("none"));
    let protocols: Vec<&str> = data
        .between_nodes()
        .map(|settings| settings.find("net", "protocol").expect("said").value.as_str())
        .collect();
    assert_eq!(protocols, ["C", "A"], "the mesh has the common one, the connection its own");
}

#[test]
fn drbdadm_dump_output_is_parsed() {
    let dump = common::calls("8.4/01-dump.a.txt").remove(0).output;
    let dumped = configuration(&dump);
    let r0 = &dumped.resources[0];
    assert_eq!(r0.name, "r0");
    assert_eq!(r0.minors("b"), [(0, 0)].into());
    assert_eq!(r0.settings.find("net", "ping-int").map(|one| one.value.as_str()), Some("2"));
}

struct Files<'a>(&'a [(&'a str, &'a str)]);

impl Source for Files<'_> {
    fn include(&mut self, pattern: &str, from: &str) -> Result<Vec<(String, Vec<u8>)>, String> {
        let stem = pattern.split('*').next().unwrap_or_default();
        let fits = self.0.iter().filter(|(name, _)| name.starts_with(stem) && *name != from);
        Ok(fits.map(|(name, text)| ((*name).to_owned(), text.as_bytes().to_owned())).collect())
    }
}

#[test]
fn included_files_are_read_with_their_own_places() {
    let mut files = Files(&[
        ("drbd.d/global_common.conf", "common { net { protocol B; } }"),
        ("drbd.d/r0.res", "resource r0 {\n  net { allow-two-primaries; }\n}"),
    ]);
    let text = "include \"drbd.d/global_common.conf\";\ninclude \"drbd.d/*.res\";\n";
    let whole = read("drbd.conf", text.as_bytes(), &mut files).expect("read");
    let r0 = &whole.resources[0];
    let protocol = r0.settings.find("net", "protocol").expect("from common");
    assert_eq!((protocol.value.as_str(), protocol.place.line), ("B", 1));
    let allowed = r0.settings.find("net", "allow-two-primaries").expect("said");
    assert_eq!(allowed.place.to_string(), "drbd.d/r0.res:2:9");
    // What was read already is not read again, and nobody includes for ever.
    struct Ever(u32);
    impl Source for Ever {
        fn include(&mut self, _: &str, _: &str) -> Result<Vec<(String, Vec<u8>)>, String> {
            self.0 += 1;
            Ok(vec![(format!("again{}", self.0), b"include again; include again;".to_vec())])
        }
    }
    let error = read("drbd.conf", b"include again;", &mut Ever(0)).expect_err("refused");
    assert!(error.what.contains("too deep"), "{error}");
    let mut itself = Files(&[("drbd.conf", "resource r0 { }")]);
    let whole = read("/etc/drbd.conf", b"include drbd.conf; include drbd.conf;", &mut itself);
    assert_eq!(whole.expect("read").resources.len(), 1);
}

#[test]
fn errors_say_where_and_what() {
    for (text, expected) in [
        ("resource r0 {\n net {\n", "t:2:2: `net` is not closed: expected `}`"),
        ("}", "t:1:1: this `}` closes nothing"),
        ("\n\n{", "t:3:1: expected a word before `{`"),
        ("resource r0 {\n a b\n}", "t:2:2: expected `;` or `{` after `a`"),
        ("net {\n a \"b\n c\";\n}", "t:2:4: expected a closing `\"` on the same line"),
        ("skip all of {\n { } \n", "t:1:1: this `skip` is not closed"),
        ("include a;", "t:1:1: cannot include a: no other file can be read here"),
        ("include a b;", "t:1:1: expected one file after `include`"),
        ("resource r0 { a b,c; }", "t:1:18: `,` is only allowed in quotes"),
        (
            "resource r0 { a b\u{200b}; }",
            "t:1:18: expected a word, found an invisible character (U+200B); type the word again",
        ),
    ] {
        let error = read("t", text.as_bytes(), &mut ()).expect_err(text);
        assert_eq!(error.to_string(), expected, "{text:?}");
    }
    let deep = "a {".repeat(100_000);
    assert!(parse("t", deep.as_bytes(), &mut ()).expect_err("refused").what.contains("too deep"));
    let long = "a ".repeat(100_000);
    assert!(parse("t", long.as_bytes(), &mut ()).is_err());
}

#[test]
fn any_encoding_is_read_and_drbdadm_problems_are_reported() {
    let text = "# caf\u{e9}\n".to_owned() + &write(&pair("data", 0, 7788)).expect("written");
    let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
    let latin1: Vec<u8> = text.chars().map(|letter| u32::from(letter) as u8).collect();
    for (bytes, expected) in [
        (text.clone().into_bytes(), None),
        (text.replace('\n', "\r\n").into_bytes(), None),
        (latin1, None),
        (format!("\u{feff}{text}").into_bytes(), Some("begins with a byte-order mark")),
        (utf16(&format!("\u{feff}{text}")), Some("is UTF-16")),
        (text.replace('\n', "\r").into_bytes(), Some("end in carriage returns")),
    ] {
        let found = read("t", &bytes, &mut ()).expect("read");
        // Without a line feed, the first comment has no end.
        assert_eq!(found.resources.len(), usize::from(bytes.contains(&b'\n')), "{expected:?}");
        let faults: Vec<String> = found.faults.iter().map(ToString::to_string).collect();
        assert_eq!(faults.len(), usize::from(expected.is_some()), "{faults:?}");
        assert!(expected.is_none_or(|what| faults[0].contains(what)), "{faults:?}");
    }
}

/// What the check says of a good pair in which one line was changed.
fn findings(change: impl Fn(String) -> String, context: &Context) -> Vec<String> {
    let good = write(&pair("data", 0, 7788)).expect("written");
    let changed = change(good.clone());
    assert_ne!(changed, good, "the change did something");
    let found = check(&configuration(&changed), context);
    found
        .into_iter()
        .map(|finding| {
            let severity = if finding.severity == Severity::Error { "error" } else { "warning" };
            format!("{severity} {}", finding.what)
        })
        .collect()
}

#[test]
fn each_unsafe_setting_is_found_on_its_own() {
    let nodes = context(&["test01", "test02"], &["data"]);
    for (from, to, expected) in [
        ("fencing resource-and-stonith;", "", "error there is no fencing policy"),
        ("fencing resource-and-stonith;", "fencing dont-care;", "error there is no fencing policy"),
        ("fence-peer \"", "outdated \"", "error `outdated` is not allowed in `handlers`"),
        ("/usr/lib/crm/crm-fence-peer", "/usr/lib/drbd/crm.sh", "error the handler `fence-peer`"),
        ("/usr/lib/crm/crm-fence-peer", "/x/crm-fence-peer.9.sh", "error the handler `fence-peer`"),
        ("on-io-error detach", "disk-flushes no", "warning without `disk-flushes`"),
        ("on-io-error detach", "no-md-flushes", "warning without `md-flushes`"),
        ("stonith;", "stonith; resync-rate;", "error expected an amount"),
        ("protocol C;", "protocol A;", "error protocol A under a database"),
        ("protocol C;", "protocol B;", "warning protocol B"),
        ("protocol C;", "protocol D;", "error expected one of A, B, C"),
        ("protocol C;", "protocol C; allow-two-primaries;", "error two nodes may be Primary"),
        ("protocol C;", "protocol C; allow-two-primaries yes;", "error two nodes may be Primary"),
        (
            "after-sb-0pri disconnect",
            "after-sb-0pri discard-younger-primary",
            "warning `after-sb-0",
        ),
        ("after-sb-1pri disconnect", "after-sb-1pri discard-secondary", "warning `after-sb-1pri"),
        ("after-sb-2pri disconnect", "after-sb-2pri call-pri-lost-after-sb", "warning `after-sb-2"),
        ("on-io-error detach", "on-io-error pass_on", "warning a disk error is passed on"),
        ("wfc-timeout 30;\n", "become-primary-on both;\n", "error init makes a node Primary"),
        ("    wfc-timeout 30;", "    wfc-timeout 0;", "warning a node that boots alone waits"),
        ("on test01 {", "on other.example.org {", "error `on other.example.org` names no node"),
        ("meta-disk internal;", "", "error test01 has no `meta-disk` for volume 0"),
        ("disk /dev/sda7;", "", "error test01 has no `disk` for volume 0"),
        ("192.168.123.165:7788", "192.168.123.165", "error test01 has no valid address"),
        ("  handlers {", "  handlerz {", "error `handlerz` is not allowed in `resource`"),
    ] {
        let found = findings(|good| good.replacen(from, to, 1), &nodes);
        let first = found.first().unwrap_or_else(|| panic!("{from} -> {to}: nothing was found"));
        assert!(first.starts_with(expected), "{from} -> {to}: {found:#?}");
        let usual = ["meta-disk internal;", "  handlers {", "fence-peer \""];
        assert!(found.len() == 1 || usual.contains(&from), "{from} -> {to}: {found:#?}");
    }
    let elsewhere = findings(|good| good.replace("protocol C", "protocol A"), &context(&[], &[]));
    assert!(elsewhere[0].starts_with("warning protocol A"), "{elsewhere:?}");
}

#[test]
fn conflicts_between_resources_are_found() {
    let mut twice = write(&pair("data", 0, 7788)).expect("written");
    twice.push_str(&write(&pair("other", 0, 7788)).expect("written"));
    let found = check(&configuration(&twice), &Context::default());
    let whats: Vec<&str> = found.iter().map(|finding| finding.what.as_str()).collect();
    assert_eq!(whats.len(), 6, "device, disk, address on both: {whats:#?}");
    assert!(whats[0].contains("is already used by data"), "{whats:#?}");
}

#[test]
fn drbd_0_7_pair_has_findings() {
    let old = configuration(&text("conf/pair-0.7.conf"));
    let found = check(&old, &context(&["test01", "test02"], &[]));
    let errors: Vec<&str> = found
        .iter()
        .filter(|finding| finding.severity == Severity::Error)
        .map(|finding| finding.resource.as_str())
        .collect();
    assert_eq!(errors, ["drbd0", "drbd1"], "each lacks fencing: {found:#?}");
}

fn pair(name: &str, minor: u32, port: u16) -> Pair {
    let side = |node: &str, ip: &str, disk: u32| Side {
        node: node.to_owned(),
        ip: ip.parse().expect("an address"),
        disk: format!("/dev/sda{disk}"),
    };
    Pair {
        name: name.to_owned(),
        minor,
        port,
        sides: [
            side("test01", "192.168.123.165", 7 + minor),
            side("test02", "192.168.123.166", 7 + minor),
        ],
        era: Era::Eight,
        handlers: "/usr/lib/crm".to_owned(),
        can_verify: false,
    }
}

#[test]
fn generated_active_active_config_passes_the_check() {
    for era in [Era::Eight, Era::Nine] {
        let pairs = [("drbd0", 0, 7788), ("drbd1", 1, 7799)]
            .map(|(name, minor, port)| Pair { era, ..pair(name, minor, port) });
        let text: String = pairs.iter().map(|pair| write(pair).expect("written")).collect();
        let written = configuration(&text);
        let found = check(&written, &context(&["test01", "test02"], &["drbd0", "drbd1"]));
        assert!(found.is_empty(), "{found:#?}");
        for (pair, resource) in pairs.iter().zip(&written.resources) {
            assert_eq!(resource.name, pair.name);
            assert_eq!(resource.minors("test01"), [(0, pair.minor)].into());
            let ports = resource.hosts.iter().map(|host| host.address.as_ref().map(|one| one.port));
            assert!(ports.eq([Some(pair.port), Some(pair.port)]));
        }
    }
}

#[test]
fn a_disk_by_its_path_is_written_so_that_it_is_read_back() {
    let mut by_path = pair("data", 0, 7788);
    let disk = "/dev/disk/by-path/pci-0000:00:1f.2-ata-1";
    by_path.sides[0].disk = disk.to_owned();
    let written = configuration(&write(&by_path).expect("written"));
    assert_eq!(written.resources[0].hosts[0].volumes[&0].disk.as_deref(), Some(disk));
    assert!(check(&written, &Context::default()).is_empty());
}

#[test]
fn values_that_would_not_parse_back_are_refused() {
    let good = pair("data", 0, 7788);
    for name in ["", "a b", "a;b", "a{", "\"a\"", "a\nb", "-a", "../a", "é"] {
        let bad = Pair { name: name.to_owned(), ..good.clone() };
        assert!(matches!(write(&bad), Err(WriteError::Word { .. })), "{name:?}");
    }
    let mut twins = good.clone();
    twins.sides[1].ip = twins.sides[0].ip;
    assert_eq!(write(&twins), Err(WriteError::Same("address")));
    twins = good.clone();
    twins.sides[1].node = twins.sides[0].node.clone();
    assert_eq!(write(&twins), Err(WriteError::Same("name")));
    assert_eq!(write(&Pair { port: 0, ..good }), Err(WriteError::Port));
}

#[test]
fn damaged_configurations_do_no_harm() {
    let texts = [
        text("conf/pair-0.7.conf"),
        text("conf/three-9.res"),
        write(&pair("d", 0, 1)).expect("ok"),
    ];
    let pieces =
        ["{", "}", ";", "\"", "\\", "#", "skip", "include", " ", "\n", "resource", "é", "\0"];
    for (number, text) in texts.iter().enumerate() {
        for round in 0..2000_u64 {
            let mut random = Rng::with_seed(round * 3 + number as u64 + 1);
            let mut chars: Vec<char> = text.chars().collect();
            for _ in 0..=random.usize(..5) {
                let at = random.usize(..chars.len().max(1));
                match random.usize(..3) {
                    0 => drop(
                        chars.drain(
                            at..(at + random.usize(..60))
                                .min(text.chars().count())
                                .min(chars.len())
                                .max(at),
                        ),
                    ),
                    1 => drop(chars.splice(at..at, pieces[random.usize(..pieces.len())].chars())),
                    _ => chars.truncate(at.max(1)),
                }
            }
            let damaged: String = chars.into_iter().collect();
            if let Ok(configuration) = read("t", damaged.as_bytes(), &mut ()) {
                for finding in check(&configuration, &context(&["test01"], &["data"])) {
                    assert!(!finding.to_string().is_empty());
                }
            }
        }
    }
}

/// Else a file with two faults in one place would have none.
#[test]
fn every_syntax_fault_is_reported() {
    let configuration =
        configuration("resource r0 {\n  options {\n    handlers { }\n    handlers { }\n  }\n}\n");
    let faults = &configuration.faults;
    assert!(faults.iter().filter(|fault| fault.place.line == 4).count() > 1, "{faults:#?}");
    let findings = check(&configuration, &Context::default());
    assert!(faults.iter().all(|fault| findings.contains(fault)), "{findings:#?}");
}

#[test]
fn a_tiebreaker_need_not_be_a_node_and_its_connections_need_no_fencing() {
    let findings = |third_disk: &str| {
        let host = |name: &str, id: u8, disk: &str| {
            format!("on {name} {{ node-id {id}; disk {disk}; address 10.0.0.{}:7788; }}", id + 1)
        };
        let text = format!(
            "resource r0 {{ device minor 0; meta-disk internal; options {{ auto-promote no; }}
             handlers {{ fence-peer /usr/lib/crm/crm-fence-peer; unfence-peer /usr/lib/crm/crm-unfence-peer; }}
             {} {} {}
             connection {{ host a; host b; net {{ fencing resource-and-stonith; }} }}
             connection {{ host a; host c; }} connection {{ host b; host c; }} }}",
            host("a", 0, "/dev/sda"),
            host("b", 1, "/dev/sda"),
            host("c", 2, third_disk)
        );
        let all = check(&configuration(&text), &context(&["a", "b"], &[]));
        all.into_iter().map(|finding| finding.what).collect::<Vec<_>>().join("\n")
    };
    assert_eq!(findings("none"), "");
    let with_disk = findings("/dev/sda");
    assert!(with_disk.contains("names no node") && with_disk.contains("no fencing"), "{with_disk}");
}

/// The file of the layouts, with one replacement.
fn edited(from: &str, to: &str) -> Configuration {
    let text = include_str!("../../../docs/layouts/r0.res");
    assert!(text.contains(from), "{from}");
    read("r0.res", text.replace(from, to).as_bytes(), &mut ()).expect("a file")
}

#[test]
fn a_handler_that_cannot_work_on_this_host_is_found() {
    use crm_drbd::conf::Harm::{LostWrites, NoTakeover};
    const OURS: &str = "/usr/lib/crm/crm-fence-peer";
    let exists: fn(&str) -> bool = |program| program.starts_with("/usr/lib/");
    for (host, handler, expected) in [
        ("alpha", OURS, None),
        ("alpha", "/usr/lib/crm/crm-fence-peer >/dev/null 2>&1", None),
        ("alpha.example.com", "/opt/crm-fence-peer", Some(NoTakeover)),
        ("laptop", "/opt/crm-fence-peer", None),
        ("alpha", "crm-fence-peer", Some(NoTakeover)),
        ("laptop", "/usr/lib/drbd/crm-fence-peer.9.sh --timeout 20", Some(NoTakeover)),
        ("alpha", "/usr/lib/heartbeat/drbd-peer-outdater -t 5", Some(NoTakeover)),
        ("alpha", "/usr/lib/crm/crm-fence-peer | logger", Some(LostWrites)),
        ("alpha", "exit 7", Some(LostWrites)),
    ] {
        let context = Context { machine: Some((host.to_owned(), exists)), ..Context::default() };
        let findings = check(&edited(OURS, handler), &context);
        assert_eq!(findings.first().map(|it| it.harm), expected, "{handler} on {host}");
    }
}

#[test]
fn only_settings_that_matter_make_two_files_differ() {
    let of = |from, to| crm_drbd::conf::same_settings(&edited(from, to).resources[0]);
    let original = of("protocol C;", "protocol C;");
    for (from, to, expected) in [
        ("protocol C;", "# the default", None),
        ("c-max-rate 100M", "c-max-rate 50M", None),
        ("/dev/sda7", "/dev/sdb7", None),
        ("protocol C;", "protocol B;", Some("protocol")),
        ("protocol C;", "shared-secret other;", Some("shared-secret")),
        ("ping-timeout 10;", "ping-timeout 300;", Some("ping-timeout")),
        ("fencing resource-and-stonith;", "", Some("fencing")),
        ("10.0.0.2:7788", "10.0.0.2:7789", Some("address")),
        ("drbd0 minor 0", "drbd1 minor 1", Some("device")),
    ] {
        let other = of(from, to);
        let differing: Vec<&str> =
            other.keys().copied().filter(|it| other[it] != original[it]).collect();
        assert_eq!(differing, Vec::from_iter(expected), "{to}");
    }
}

#[test]
fn quorum_options_that_hinder_a_takeover_are_reported() {
    for (option, word, is_reported) in [
        ("", "on-no-quorum", true),
        ("on-no-quorum io-error;", "on-no-quorum", false),
        ("quorum-minimum-redundancy 2;", "redundancy", true),
        ("quorum-minimum-redundancy 1;", "redundancy", false),
    ] {
        let file = edited("startup {", &format!("options {{ quorum 1; {option} }} startup {{"));
        let findings = check(&file, &Context::default());
        assert_eq!(
            findings.iter().any(|it| it.to_string().contains(word)),
            is_reported,
            "{option}"
        );
    }
}
