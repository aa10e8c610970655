//! The example and the reference match the code.

use crm_collections::SortedSet;
use crm_config::{AgentCatalog, KEYS, Lookup, NoCatalog, Severity, check};
use crm_core::model::{AgentClass, AgentRef};
use crm_core::types::time::Span;
use std::fs;

fn root_file(name: &str) -> String {
    let path = format!("{}/../../{name}", env!("CARGO_MANIFEST_DIR"));
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"))
}

#[test]
fn example_has_no_diagnostics() {
    let checked = check("cluster.yaml.example", &root_file("cluster.yaml.example"), &NoCatalog);
    assert!(checked.diagnostics.is_empty(), "{:?}", checked.diagnostics);
    let cluster = checked.cluster.unwrap();
    assert_eq!(cluster.groups.len(), 3);
    for line in crm_config::budget(&cluster) {
        assert_eq!(line.protection, crm_config::Protection::Device);
        assert_eq!(line.failover, Some(Span::secs(36)), "deadtime, pause and two methods: {line}");
    }
}

#[test]
fn readme_cluster_has_no_diagnostics() {
    let readme = root_file("README.md");
    let block = readme.split("```yaml\n").nth(1).and_then(|rest| rest.split("```").next());
    let checked = check("README.md", block.expect("a cluster.yaml"), &BuiltIn);
    assert!(checked.diagnostics.is_empty(), "{:?}", checked.diagnostics);
    assert!(checked.cluster.is_some());
}

/// A test in virtual machines runs that page.
#[test]
fn the_readme_has_the_group_of_getting_started() {
    let [readme, page] = ["README.md", "docs/getting-started.md"].map(|file| {
        let block = yaml_blocks(&root_file(file)).into_iter().find(|it| it.contains("groups:"));
        check(file, &completed(&block.unwrap()), &BuiltIn).cluster.unwrap().groups
    });
    assert_eq!(readme, page);
}

#[test]
fn every_key_is_in_the_reference() {
    let reference = ["configuration", "checks", "alerts", "readiness", "witness"]
        .map(|page| root_file(&format!("docs/reference/{page}.md")))
        .concat();
    for (part, keys) in KEYS {
        for key in *keys {
            // `address` and `ping` are the only key of a map and stand inside its example.
            let row = format!("\n| `{key}` |");
            let inside = format!("{{{key}: ADDRESS}}");
            assert!(reference.contains(&row) || reference.contains(&inside), "{part}: `{key}`");
        }
    }
}

/// The `yaml` blocks of a page, without the indentation that they have inside a list.
fn yaml_blocks(page: &str) -> Vec<String> {
    let blocks = page.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next());
    let unindent = |block: &str| {
        let indent = block.len() - block.trim_start().len();
        block.lines().map(|line| format!("{}\n", line.get(indent..).unwrap_or_default())).collect()
    };
    blocks.map(unindent).collect()
}

fn pages(directory: &str) -> Vec<String> {
    let entries = fs::read_dir(format!("{}/../../{directory}", env!("CARGO_MANIFEST_DIR")));
    let paths = entries.unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let below = |path: String| if path.contains('.') { vec![path] } else { pages(&path) };
    let paths = paths.flat_map(|name| below(format!("{directory}/{name}")));
    paths.filter(|path| path.ends_with(".md")).collect()
}

/// Adds the required keys that an example leaves out.
fn completed(example: &str) -> String {
    let mut text = match example.strip_prefix("resources:") {
        Some(list) => format!("groups:\n  g:\n    resources:{}\n", list.replace('\n', "\n    ")),
        None => example.to_owned(),
    };
    let nodes = "{alpha: {links: [203.0.113.1]}, beta: {links: [203.0.113.2]}}";
    for (key, value) in [("cluster", "doc"), ("fencing", "none"), ("nodes", nodes)] {
        if !text.lines().any(|line| line.starts_with(&format!("{key}:"))) {
            text.push_str(&format!("{key}: {value}\n"));
        }
    }
    text
}

#[test]
fn every_yaml_example_of_the_manual_is_accepted() {
    let (mut count, mut refused) = (0, Vec::new());
    for page in pages("docs") {
        for example in yaml_blocks(&root_file(&page)) {
            let diagnostics = if example.starts_with("clusters:") {
                crm_config::check_witness(&page, &example).diagnostics
            } else {
                check(&page, &completed(&example), &BuiltIn).diagnostics
            };
            let errors = diagnostics.iter().filter(|found| found.severity != Severity::Warning);
            refused.extend(errors.map(|error| format!("{page}: {error:?}")));
            count += 1;
        }
    }
    assert!(refused.is_empty(), "{refused:#?}");
    assert!(count > 25, "only {count} examples were found");
}

fn assert_defaults_are_listed(name: &str, page: &str) {
    let description = crm_agents::meta_data(name).unwrap();
    if let Some(primary) = &description.primary {
        assert!(page.contains(&format!("`{primary}` (primary)")), "{name}: {primary}");
    }
    // The pages describe these two defaults in words.
    let in_words = ["url", "verify_tls"];
    for parameter in
        description.parameters.iter().filter(|it| !in_words.contains(&it.name.as_str()))
    {
        let Some(default) = &parameter.default else { continue };
        let is_listed = page.lines().any(|row| {
            let mut cells = row.split('|').skip(1);
            let mut next_has =
                |word: &str| cells.next().is_some_and(|it| it.contains(&format!("`{word}`")));
            next_has(&parameter.name) && next_has(default)
        });
        assert!(is_listed, "{name}: the default of {} is {default}", parameter.name);
    }
}

#[test]
fn every_parameter_of_a_built_in_agent_is_on_its_page() {
    let index = root_file("docs/reference/agents/README.md");
    let mut missing = Vec::new();
    for name in crm_agents::builtin_names() {
        // The configuration writes these three as `observe:`, as hooks and as `systemd:UNIT`.
        if ["observe", "hook", "systemd"].contains(&name) {
            continue;
        }
        let (_, link) = index.split_once(&format!("[`{name}`](")).expect(name);
        let file = link.split([')', '#']).next().unwrap();
        let page = root_file(&format!("docs/reference/agents/{file}"));
        assert_defaults_are_listed(name, &page);
        let rows = page.lines().filter_map(|line| line.strip_prefix("| ")?.split(" | ").next());
        let named: String = rows.collect();
        let parameters = crm_agents::meta_data(name).unwrap().parameters.into_iter();
        let unnamed = parameters.filter(|it| !named.contains(&format!("`{}`", it.name)));
        missing.extend(unnamed.map(|parameter| format!("{name}: {}", parameter.name)));
    }
    assert!(missing.is_empty(), "{missing:#?}");
}

#[test]
fn no_built_in_agent_has_a_parameter_with_a_reserved_name() {
    let reserved = KEYS.iter().find(|(part, _)| *part == "resource").unwrap().1;
    for name in crm_agents::builtin_names() {
        for parameter in crm_agents::meta_data(name).unwrap().parameters {
            assert!(!reserved.contains(&parameter.name.as_str()), "{name}: {}", parameter.name);
        }
    }
}

/// Knows the built-in agents and nothing about others.
struct BuiltIn;

impl AgentCatalog for BuiltIn {
    fn lookup(&self, agent: &AgentRef) -> Lookup {
        match agent.class {
            AgentClass::Own => {
                crm_agents::meta_data(&agent.name).map_or(Lookup::Absent, Lookup::Described)
            }
            _ => Lookup::CannotTell,
        }
    }
}

/// Each chapter on a layout names the files beside it, which other tests run.
#[test]
fn every_layout_has_no_diagnostics_and_is_named_in_its_chapter() {
    let directory = format!("{}/../../docs/layouts", env!("CARGO_MANIFEST_DIR"));
    let index = root_file("docs/layouts/README.md");
    let mut named = SortedSet::new();
    let mut files = SortedSet::new();
    for entry in fs::read_dir(&directory).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        if name.ends_with(".res") {
            files.insert(name.clone());
        }
        let Some(layout) = name.strip_suffix(".yaml") else { continue };
        let text = root_file(&format!("docs/layouts/{name}"));
        let checked = check(&name, &text, &BuiltIn);
        assert!(checked.diagnostics.is_empty(), "{name}: {:?}", checked.diagnostics);
        let chapter = root_file(&format!("docs/layouts/{layout}.md"));
        assert!(chapter.contains(&format!("]({name})")), "{layout}.md does not name {name}");
        assert!(index.contains(&format!("]({layout}.md)")), "{layout}.md is not in the index");
        let groups = checked.cluster.unwrap().groups;
        assert!(groups.iter().all(|group| !group.resources.is_empty()), "{name}");
        for resource in groups.iter().flat_map(|group| &group.resources) {
            let Some(volume) = resource.params.get("drbd_resource") else { continue };
            let file = format!("{volume}.res");
            assert!(chapter.contains(&format!("]({file})")), "{layout}.md does not name {file}");
            named.insert(file);
        }
    }
    assert!(named.len() >= 3, "expected the layouts' volumes, found {named:?}");
    assert_eq!(files, named, "every file is named by a chapter");
}

#[test]
fn warnings_never_refuse() {
    let text = "cluster: x\nfencing: none\nnodes: {a: {links: [10.0.0.1]}, b: {links: [10.0.0.2]}}\n\
                groups: {d: {resources: [drbd: r0]}}\n";
    let checked = check("x", text, &NoCatalog);
    assert!(checked.cluster.is_some());
    assert!(checked.diagnostics.iter().all(|found| found.severity == Severity::Warning));
    assert_eq!(checked.diagnostics.len(), 2);
}

#[test]
fn pair_with_one_link_and_devices_gets_a_tiebreak_hint() {
    let pair = "cluster: x\nnodes: {a: {links: [10.0.0.1]}, b: {links: [10.0.0.2]}}\n\
                fencing: {a: {agent: command, command: x}, b: {agent: command, command: x}}\n";
    let is_told = |more: &str| {
        let found = format!("{:?}", check("x", &format!("{pair}{more}"), &NoCatalog).diagnostics);
        assert!(found.contains("only one link"), "{found}");
        found.contains("tiebreak: {ping: ADDRESS}")
    };
    let cures = ["", "tiebreak: {ping: 10.0.0.254}\n", "witness: {address: 10.0.0.9}\n"];
    assert_eq!(cures.map(is_told), [true, false, false]);
    let own = check("x", &format!("{pair}tiebreak: {{ping: 10.0.0.2}}\n"), &NoCatalog);
    assert!(format!("{:?}", own.diagnostics).contains("10.0.0.2 is a link of node `b`"));
}

#[test]
fn witness_chapter_example_parses() {
    let blocks = yaml_blocks(&root_file("docs/how-to/set-up-a-witness.md"));
    let [witness, cluster] = blocks.as_slice() else { panic!("{} blocks", blocks.len()) };
    let checked = crm_config::check_witness("witness.yaml", witness);
    let served = checked.config.expect("it reads").clusters;
    let checked = check("cluster.yaml", cluster, &NoCatalog);
    assert!(checked.diagnostics.is_empty(), "{:?}", checked.diagnostics);
    let cluster = checked.cluster.unwrap();
    assert_eq!(served.iter().map(|c| c.name.as_str()).collect::<Vec<_>>(), [cluster.name.as_str()]);
    for line in crm_config::budget(&cluster) {
        assert_eq!(line.protection, crm_config::Protection::Watchdog, "{line}");
    }
}
