//! `pgsql`: a missing program is named before a failover needs it, and stops no server.

use std::fs;
use std::os::unix::fs::symlink;

use crate::common::isolated;
use crate::pgsql::programs;
use crate::pgsql_managed_settings::optional;
use crate::pgsql_pair::Pair;

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn a_missing_program_is_named_with_its_package_and_stops_nothing() {
    isolated(|directory| {
        let pair = Pair::without_standby(directory, "");
        let bin = directory.join("bin");
        fs::create_dir(&bin).expect("directory");
        for program in fs::read_dir(programs()).expect("programs").flatten() {
            symlink(program.path(), bin.join(program.file_name())).expect("link");
        }
        fs::remove_file(bin.join("pg_waldump")).expect("removed");
        let node = |name, primary| {
            let node = pair.node(name, primary).with("role_peers", "a=x b=y");
            node.with("programs", &bin.display().to_string())
        };
        let is_named = |text: &str| text.contains("pg_waldump") && text.contains("-contrib");

        let findings = node("a", "").run("inspect").ok().stdout;
        assert!(findings.lines().any(|it| it.starts_with("fix: ") && is_named(it)), "{findings}");
        let empty = node("b", "").run("status").code(7);
        assert!(is_named(&optional(&empty, "unfit")), "{empty:#?}");

        for name in ["a", "b"] {
            node(name, "a").run("stop").ok();
            node(name, "a").run("validate").ok();
            node(name, "a").run("start").ok();
            let seen = node(name, "a").run("status").ok();
            assert!(is_named(&optional(&seen, "warning")), "{seen:#?}");
            assert_eq!(optional(&seen, "unfit"), "");
        }
        node("b", "b").run("promote").ok();
    });
}
