//! The settings with which a Primary completes no write without its peer or crm's handler.

use super::fencing::{SAFE_POLICY, fencing_policy, is_ours};
use super::model::Resource;

/// An option, and which of its values are safe.
struct Requirement {
    section: &'static str,
    option: &'static str,
    default: &'static str,
    safe: &'static [&'static str],
}

const FENCING: &str = "fencing";
const REQUIREMENTS: [Requirement; 5] = [
    Requirement { section: "net", option: "protocol", default: "C", safe: &["C"] },
    Requirement { section: "disk", option: FENCING, default: "dont-care", safe: &[SAFE_POLICY] },
    Requirement { section: "net", option: "allow-two-primaries", default: "no", safe: &["no"] },
    // With `violently`, a former owner would accept the connection, and send its writes.
    Requirement {
        section: "net",
        option: "rr-conflict",
        default: "disconnect",
        safe: &["disconnect", "call-pri-lost"],
    },
    // Otherwise a suspended Primary that loses its disk reports its open writes as successful.
    Requirement {
        section: "options",
        option: "on-no-data-accessible",
        default: "io-error",
        safe: &["suspend-io"],
    },
];

impl Requirement {
    fn allows(&self, value: &str) -> bool {
        self.safe.iter().any(|safe| safe.eq_ignore_ascii_case(value))
    }

    fn line(&self) -> String {
        format!("`{} {};` in `{}`", self.option, self.safe[0], self.section)
    }
}

/// The first setting that an early takeover needs and this file lacks.
#[must_use]
pub fn missing_in_file(resource: &Resource) -> Option<String> {
    let is_met = |wanted: &&Requirement| {
        resource.hosts.iter().all(|host| {
            let setting = match wanted.option {
                FENCING => fencing_policy(resource, &host.settings),
                option => host.settings.find(wanted.section, option),
            };
            wanted.allows(setting.map_or(wanted.default, |setting| &setting.value))
        })
    };
    let handler = resource.settings.find("handlers", "fence-peer");
    if !handler.is_some_and(|handler| is_ours(&handler.value)) {
        return Some("`fence-peer \"/usr/lib/crm/crm-fence-peer\";` in `handlers`".to_owned());
    }
    REQUIREMENTS.iter().find(|wanted| !is_met(wanted)).map(Requirement::line)
}

/// The same for the output of `drbdsetup show` in DRBD 8.4, which leaves out the defaults.
#[must_use]
pub fn missing_in_kernel(shown: &str, volumes: usize) -> Option<String> {
    let is_met = |wanted: &&Requirement| {
        let statements =
            shown.lines().map(|line| line.split([';', '#']).next().unwrap_or_default());
        let mut values = Vec::from_iter(statements.filter_map(|statement| {
            let mut words = statement.split_whitespace();
            (words.next()? == wanted.option).then(|| words.next().unwrap_or("yes"))
        }));
        if values.len() < if wanted.section == "disk" { volumes } else { 1 } {
            values.push(wanted.default);
        }
        values.iter().all(|value| wanted.allows(value))
    };
    REQUIREMENTS.iter().find(|wanted| !is_met(wanted)).map(Requirement::line)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAFE: &str = "options {\non-no-data-accessible suspend-io;\n}\nnet {\ntimeout 20;\n}\n\
        disk {\nfencing\tresource-and-stonith;\n}\n";
    const UNSAFE: [(&str, &str, &str); 5] = [
        ("timeout 20;", "protocol A;", "protocol C"),
        ("timeout 20;", "allow-two-primaries;", "allow-two-primaries no"),
        ("timeout 20;", "rr-conflict violently;", "rr-conflict disconnect"),
        ("resource-and-stonith", "resource-only", "fencing resource-and-stonith"),
        ("on-no-data-accessible suspend-io;", "", "on-no-data-accessible suspend-io"),
    ];

    fn in_file(settings: &str, handler: &str) -> Option<String> {
        let text = format!(
            "resource r0 {{ {settings} handlers {{ fence-peer \"{handler}\"; }}
             device minor 0; disk /dev/sda; meta-disk internal;
             on a {{ address 10.0.0.1:7788; }} on b {{ address 10.0.0.2:7788; }} }}"
        );
        let all = crate::conf::read("test", text.as_bytes(), &mut ()).expect("a configuration");
        missing_in_file(&all.resources[0])
    }

    #[test]
    fn r46_each_unsafe_setting_is_named_in_the_file_and_in_the_kernel() {
        let ours = "/usr/lib/crm/crm-fence-peer";
        assert_eq!((in_file(SAFE, ours), missing_in_kernel(SAFE, 1)), (None, None));
        for (safe, other, line) in UNSAFE {
            let settings = SAFE.replace(safe, other);
            for missing in [in_file(&settings, ours), missing_in_kernel(&settings, 1)] {
                assert!(missing.is_some_and(|it| it.contains(line)), "{other}");
            }
        }

        assert!(in_file(SAFE, "/bin/true").is_some_and(|it| it.contains("fence-peer")));
        assert!(missing_in_kernel(SAFE, 2).is_some(), "the second volume has no policy");
    }
}
