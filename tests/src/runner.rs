//! Checks `tests/run`: it forgets no test, and `tests/run all` reports and resumes correctly.

use std::io::Write;
use std::path::Path;
use std::process::Command;

use crate::sources::{functions, read, root};

fn listed_tests(list: &str) -> Vec<String> {
    let text = read(format!("tests/runner/{list}.txt"));
    text.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
}

/// A filter that matches no test would pass silently.
#[test]
fn the_tests_that_the_tiers_name_exist() {
    let all = functions(&root());
    for name in listed_tests("slow-unit-tests") {
        assert!(all.contains(&name), "no test is called {name}");
    }

    for name in listed_tests("quick-failovers") {
        let (module, function) = name.rsplit_once("::").expect("a module and a function");
        let file = root().join(format!("tests/tests/namespaces/{}.rs", module.replace("::", "/")));
        assert!(functions(&file).contains(function), "no test is called {name}");
    }
}

#[test]
fn a_level_runs_each_test_program_that_cargo_test_leaves_out() {
    let mut cargo = Command::new(env!("CARGO"));
    let output = cargo.args(["metadata", "--no-deps", "--format-version=1"]).output().unwrap();
    let metadata: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let packages = metadata["packages"].as_array().unwrap().iter();
    let left_out: Vec<&str> = packages
        .flat_map(|package| package["targets"].as_array().unwrap())
        .filter(|target| target["kind"][0] == "test" && target["test"] == false)
        .map(|target| target["name"].as_str().unwrap())
        .collect();

    let levels = read("tests/runner/levels.sh");
    for name in &left_out {
        assert!(levels.contains(&format!("--test {name} ")), "no level runs {name}");
    }

    // The test harness would hide `eprintln!`.
    let (names, why) = (left_out.join(", "), "they need root or an optimised build");
    writeln!(std::io::stderr(), "note: left out: {names}; {why}. See tests/README.md").unwrap();
}

#[test]
fn the_readme_describes_exactly_the_levels_that_exist() {
    let help = Command::new(root().join("tests/run")).arg("--help").output().unwrap().stdout;
    let help = String::from_utf8(help).unwrap();
    let levels: Vec<&str> = help.split_once("Levels:").unwrap().1.split_whitespace().collect();

    let readme = read("tests/README.md");
    let table = readme.lines().skip_while(|line| !line.starts_with("| level |")).skip(2);
    let described: Vec<&str> = table.map_while(|row| row.split('`').nth(1)).collect();
    assert_eq!(described, levels);
}

#[test]
fn the_files_that_the_levels_name_exist() {
    let script = "source tests/runner/all.sh; \
        for level in $(levels_of gate; levels_of long); do files_of $level; done";
    let files = Command::new("bash").current_dir(root()).args(["-ec", script]).output().unwrap();
    let files = String::from_utf8(files.stdout).unwrap();
    assert!(files.contains("crm/import\n") && files.contains("Cargo.toml\n"), "{files}");
    files.lines().for_each(|file| assert!(root().join(file).exists(), "{file}"));
}

/// Stand-ins for the levels. `first` and one part of `third` fail until `target/repaired` exists.
const STAND_IN_LEVELS: &str = "previous_release=HEAD
call() { echo $1 >>target/calls; }
broken() { call $1; test -e target/repaired; }
first() { broken first; echo finished; }
second() { call second; echo 'test slow::one ... ok <90.000s>'; }
third() { part a call a; part b broken b; part c call c; }
fourth() { call fourth; }
";

/// Returns whether the run passed, the levels and parts that it ran, and its table.
fn run(tree: &Path, tier: &str) -> (bool, String, String) {
    std::fs::write(tree.join("target/calls"), "").unwrap();
    let mut run = Command::new(tree.join("tests/run"));
    let output = run.arg(tier).env_remove("CARGO_TARGET_DIR").output().unwrap();
    let calls = std::fs::read_to_string(tree.join("target/calls")).unwrap();

    let words = |text: &str| Vec::from_iter(text.split_whitespace()).join(" ");
    (output.status.success(), words(&calls), words(&String::from_utf8(output.stdout).unwrap()))
}

#[test]
fn a_run_goes_on_after_a_failure_and_repeats_only_what_has_not_passed_with_its_files() {
    let directory = tempfile::tempdir().unwrap();
    let tree = directory.path();
    let write = |file: &str, text: &str| std::fs::write(tree.join(file), text).unwrap();
    let mut copy = Command::new("cp");
    copy.current_dir(root()).args(["-r", "--parents", "tests/run", "tests/runner"]).arg(tree);
    assert!(copy.status().unwrap().success());
    write("tests/runner/levels.sh", STAND_IN_LEVELS);
    write("tests/runner/gate-levels.txt", "first one\nsecond one two\nthird one\n");
    write("tests/runner/long-levels.txt", "fourth two\n");
    let release = "mkdir target; touch one two; git init -q; git add one two; \
        git -c user.name=test -c user.email=test@example.org commit -qm release";
    assert!(
        Command::new("sh").current_dir(tree).args(["-ec", release]).status().unwrap().success()
    );

    let (passed, calls, table) = run(tree, "all");
    assert_eq!((passed, calls.as_str()), (false, "first second a b c"));
    for row in ["first FAILED", "second passed", "1.5 slow::one", "third FAILED"] {
        assert!(table.contains(row), "{table}");
    }

    write("target/repaired", "");
    let (passed, calls, _) = run(tree, "all");
    assert_eq!((passed, calls.as_str()), (true, "first b"));
    assert_eq!(run(tree, "long").1, "", "its file is that of the release");

    write("two", "changed");
    assert_eq!([run(tree, "all").1, run(tree, "long").1], ["second", "fourth"]);
    assert_eq!(run(tree, "long").1, "");
}
