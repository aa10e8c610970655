//! Ordinary days on PostgreSQL with `sync: on`, under the judge of availability.

use crate::database_site::{Database, DatabaseSite, Scripts, Session};
use crate::support::{HEARTBEAT, TWO, patient};
use crm_tests::namespaces::{Laboratory, Options};
use crm_tests::ordinary_days;
use crm_tests::postgresql::{Connection, Pair, Servers, WRITERS};
use std::time::Duration;

fn site() -> DatabaseSite<Pair> {
    let mut pair = Pair::without_database(Options::new(TWO, 1));
    pair.install("--data-checksums");
    pair.sql("alpha", "CREATE TABLE bulk (data text)");
    pair.found(&(patient(HEARTBEAT) + &pair.lab.fencing_yaml("5s", "300ms")), &[]);
    pair.init();
    DatabaseSite::new(pair)
}

impl Database for Pair {
    const IS_ASYNCHRONOUS: bool = false;

    fn lab(&self) -> &Laboratory {
        &self.lab
    }

    fn power_on(&self, node: &str) {
        Pair::power_on(self, node);
    }

    fn disk(&self) -> (&'static str, String) {
        ("postgresql", self.servers.home.clone())
    }

    fn scripts(&self) -> Scripts {
        let Servers { home, programs } = &self.servers;
        let run = format!("setpriv --reuid=postgres --regid=postgres --init-groups {programs}");
        let psql = format!("{run}/psql -XAtq -h {home} -c");
        Scripts {
            backup: format!("{run}/pg_basebackup -h {home} -D - -Ft -X none -c fast -r 10M"),
            bulk_load: format!(
                "{psql} \"TRUNCATE bulk; \
                 INSERT INTO bulk SELECT repeat('x', 1000) FROM generate_series(1, 5000)\""
            ),
            rows: format!("timeout 10 {psql} 'SELECT n FROM t'"),
            private_server: format!(
                "cd {home}; rm -f .s.PGSQL.* main/postmaster.pid main/standby.signal; \
                 exec {run}/postgres -D main -c listen_addresses= -c fsync=off"
            ),
        }
    }

    fn connector(&self) -> impl Fn() -> std::io::Result<Session> + Send + 'static {
        || {
            let mut connection = Connection::open(WRITERS, Duration::from_secs(2))?;
            let write =
                move |row| connection.query(&format!("INSERT INTO t VALUES ({row})")).map(drop);
            Ok(Box::new(write) as Session)
        }
    }

    fn logs(&self) -> &'static [&'static str] {
        &["postgresql/log"]
    }
}

#[test]
#[ignore = "takes twenty minutes; tests/run postgresql"]
fn i4_ordinary_days_on_postgresql() {
    ordinary_days::run("postgresql", 200, site);
}
