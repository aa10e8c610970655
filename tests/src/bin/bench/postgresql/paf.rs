//! Pacemaker with PAF's agent `pgsqlms`, the same BMCs and dead time as crm, and a check every two
//! seconds. PAF does not manage synchronous replication, so this pair is asynchronous. It does not
//! rejoin an old primary either: the bench copies it anew.

use super::{Manager, ONE_ADDRESS, wait_primary};
use crate::pacemaker::{self, Settings, pairs};
use crate::setup::{TWO, other};
use crm_tests::namespaces::IpmiBoards;
use crm_tests::postgresql::{Pair, Servers, WRITERS};

pub(super) const MANAGER: Manager = Manager {
    name: "Pacemaker with PAF",
    addresses: ONE_ADDRESS,
    found,
    wait_whole: |pair| {
        wait_primary(pair, |node| {
            let score = ["-l", "forever", "-N", other(node), "-n", "master-pg", "-G", "-q"];
            pair.sql(node, "SELECT state FROM pg_stat_replication") == "streaming"
                && pair.lab.node(node).run("crm_attribute", &score).stdout.trim() == "1000"
        })
    },
    switch_to: |pair, node| {
        let run = |words: &str| {
            pair.servers.as_root(pair.lab.node(node), &format!("crm_resource -r both {words}"))
        };
        run(&format!("--move --promoted -N {node}"));
        wait_primary(pair, |primary| primary == node && pair.lab.node(node).has_address(WRITERS));
        run("--clear");
    },
    boot: |pair, node| {
        pair.power_on(node);
        copy(pair, node);
        pacemaker::boot(&pair.lab, node);
    },
};

fn found(pair: &mut Pair, boards: &IpmiBoards) {
    pair.shell("alpha", "echo logging_collector=on >>main/postgresql.conf");
    follow_the_address(pair, "alpha");
    copy(pair, "beta");
    pair.shell("alpha", "pg_ctl stop");
    pacemaker::found(
        &pair.lab,
        boards,
        Settings { priority_fencing_delay: 0, power_wait: 0, token: 1 },
    );
    let Servers { home, programs } = &pair.servers;
    let parameters = [
        ("bindir", programs.clone()),
        ("pgdata", format!("{home}/main")),
        ("pghost", home.clone()),
    ];
    let clone = [("promotable", "true".to_owned()), ("notify", "true".to_owned())];
    let text = format!(
        "<configuration><resources><clone id='both'>{}\
         <primitive id='pg' class='ocf' provider='heartbeat' type='pgsqlms'>{}<operations>\
         <op id='primary' name='monitor' interval='2s' role='Promoted'/>\
         <op id='standby' name='monitor' interval='3s' role='Unpromoted'/>\
         </operations></primitive></clone></resources><constraints>\
         <rsc_colocation id='with' rsc='address' with-rsc='both' with-rsc-role='Promoted' score='INFINITY'/>\
         <rsc_order id='up' first='both' first-action='promote' then='address' then-action='start' symmetrical='false'/>\
         <rsc_order id='down' first='both' first-action='demote' then='address' then-action='stop' symmetrical='false'/>\
         </constraints></configuration>",
        pairs("meta_attributes", "both-are", &clone),
        pairs("instance_attributes", "pg-is", &parameters),
    );
    let done = pair
        .lab
        .node(TWO[0])
        .run("cibadmin", &["--modify", "--scope", "configuration", "--xml-text", &text]);
    assert_eq!(done.code, 0, "cibadmin: {}", done.stderr);
}

/// Leaves a standby that was shut down in order, as PAF wants to find it.
fn copy(pair: &Pair, node: &str) {
    let from = pair.lab.address(other(node), 0);
    pair.shell(node, &format!(
        "rm -rf main .s.PGSQL.*; PGPASSFILE=.pgpass pg_basebackup -h {from} -U replicator -c fast -D main; touch main/standby.signal"
    ));
    follow_the_address(pair, node);
    pair.shell(node, "pg_ctl start -l log; pg_ctl stop");
}

/// A standby streams from the primary's address, and never from itself. It gives up a connection
/// whose address has moved.
fn follow_the_address(pair: &Pair, node: &str) {
    let (home, own) = (&pair.servers.home, pair.lab.address(node, 0));
    pair.shell(node, &format!(
        "echo \"primary_conninfo = 'host={WRITERS} user=replicator passfile={home}/.pgpass application_name={node} \
         keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=3000'\" \
         >main/postgresql.auto.conf; sed -i '/ reject$/d' main/pg_hba.conf; \
         sed -i '1i host replication all {own}/32 reject\\nhost replication all {WRITERS}/32 reject' main/pg_hba.conf"
    ));
}
