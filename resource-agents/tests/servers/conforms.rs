//! The conformance suite on the server agents: each must distinguish its server from another
//! instance, and find it again after its state is lost.

use std::fs;
use std::path::Path;
use std::time::Duration;

use crm_agents::conformance::{Agent, Options, run};
use crm_test_support::may_run;

use crate::common::{isolated, tool};

fn passes(directory: &Path, name: &str, parameters: &[(&str, &str)]) {
    let own = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    let agent =
        Agent::Builtin { program: env!("CARGO_BIN_EXE_crm-agent").into(), name: name.to_owned() };
    let options = Options {
        parameters: parameters.iter().map(own).collect(),
        state_dir: directory.join(format!("conformance-{name}")),
        timeout: Duration::from_secs(60),
    };
    let report = run(&agent, &options);
    assert!(report.passed() && report.checks.len() > 20, "{name}\n{report}");
}

#[test]
#[ignore = "needs mariadb-server: tests/run namespaces"]
fn mysql_conforms() {
    isolated(|directory| {
        assert!(may_run("mariadb-server", Path::new("/usr/bin/mariadb-install-db").exists()));
        tool("ip link set lo up");
        let data = directory.join("db").display().to_string();
        tool(&format!("install -d -o mysql {data}"));
        tool(&format!("env TMPDIR={data} mariadb-install-db --user=mysql --datadir={data}"));
        passes(directory, "mysql", &[("datadir", &data), ("port", "3399")]);
    });
}

#[test]
#[ignore = "needs apache2: tests/run namespaces"]
fn apache_conforms() {
    isolated(|directory| {
        assert!(may_run("apache2", Path::new("/usr/sbin/apache2").exists()));
        tool("ip link set lo up");
        let modules = ["mpm_event", "authz_core", "dir"].map(|name| {
            format!("LoadModule {name}_module /usr/lib/apache2/modules/mod_{name}.so\n")
        });
        let place = directory.display();
        let text = format!(
            "ServerName x\nListen 127.0.0.1:8099\n{}User www-data\nGroup www-data\n\
             DocumentRoot {place}\nErrorLog {place}/errors\n",
            modules.concat()
        );
        let config = directory.join("site.conf").display().to_string();
        fs::write(&config, text).expect("config");
        let page = "http://127.0.0.1:8099/";
        passes(directory, "apache", &[("config", &config), ("url", page)]);
    });
}

#[test]
#[ignore = "needs samba: tests/run namespaces"]
fn samba_conforms() {
    isolated(|directory| {
        assert!(may_run("samba", Path::new("/usr/sbin/smbd").exists()));
        tool("ip link set lo up");
        let config = directory.join("smb.conf").display().to_string();
        fs::write(&config, "[global]\nserver role = standalone server\n").expect("config");
        passes(directory, "samba", &[("config", &config), ("address", "127.0.0.1")]);
    });
}
