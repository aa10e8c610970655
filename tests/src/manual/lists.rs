//! The hand-written lists of the reference name everything that the code has.

use super::{files, read};

fn without_separators(text: &str) -> String {
    text.replace(['-', '_'], "").to_lowercase()
}

#[test]
fn the_manual_names_every_variant_of_the_enums_that_it_lists() {
    let lists = [
        ("crm/core/src/data/witness_store/io.rs", "StoreFault", "reference/witness-store"),
        ("crm/core/src/data/readiness/report.rs", "ReadinessFault", "troubleshooting"),
        ("crm/core/src/data/status/mod.rs", "NodeState", "reference/json"),
        ("crm/metadata/src/claims.rs", "ClaimKind", "reference/agent-contract"),
        ("crm/wire/src/reject.rs", "Reject", "internals/wire"),
    ];
    for (source, name, page) in lists {
        let (code, text) = (read(source), without_separators(&read(format!("docs/{page}.md"))));
        let (_, rest) = code.split_once(&format!("enum {name} {{")).expect(name);
        let body = rest.lines().take_while(|line| *line != "}");
        let words =
            body.filter_map(|line| line.strip_prefix("    ")?.split([' ', '(', ',']).next());
        let variants: Vec<_> = words.filter(|word| word.starts_with(char::is_uppercase)).collect();
        assert!(!variants.is_empty(), "{name} has no variants");
        for variant in variants {
            let quoted = format!("`{}`", variant.to_lowercase());
            assert!(text.contains(&quoted), "{page} lacks {name}::{variant}");
        }
    }
}

#[test]
fn the_reference_names_every_variable_of_alerts_and_roles() {
    for (folder, prefix, page) in [
        ("crm/alerts/src", "CRM_ALERT_", "alerts"),
        ("resource-agents/src", "CRM_ROLE_", "agent-contract"),
    ] {
        let code: String = files(folder, "rs").into_iter().map(read).collect();
        let text = read(format!("docs/reference/{page}.md"));
        let words = code.split(|c: char| !c.is_ascii_uppercase() && c != '_');
        let names: Vec<_> = words.filter(|it| it.starts_with(prefix) && *it != prefix).collect();
        assert!(!names.is_empty(), "{folder} has no {prefix}");
        for name in names {
            assert!(text.contains(&format!("`{name}`")), "{page} lacks {name}");
        }
    }
}

#[test]
fn the_reference_names_every_file_of_the_state_directory() {
    let code: String = files("crm/daemon/src", "rs").into_iter().map(read).collect();
    let page = read("docs/reference/daemon.md");
    let names = code.split("state.join(\"").skip(1).filter_map(|rest| rest.split('"').next());
    // `.lock` belongs to the witness.
    let names: Vec<_> = names.filter(|name| *name != ".lock").collect();
    assert!(names.len() > 5, "{names:?}");
    for name in names {
        assert!(page.contains(&format!("`/var/lib/crm/{name}")), "{name} is not listed");
    }
}
