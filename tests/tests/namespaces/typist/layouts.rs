//! The clusters on which the typist works.

use super::Layout;
use crate::support::{TWO, WEB, patient, with_device};
use crm_tests::namespaces::{Disk, Laboratory, Options};
use crm_tests::postgresql::Pair;
use crm_tests::proxy_pair::{Proxy, ProxyPair};

const CURL: &str = "curl --noproxy '*' -fsm 3 http://$0/";
const NEW_GROUP: (&str, &str) =
    ("groups:\n", "groups:\n  extra: {resources: [vip: 10.77.0.120/24]}\n");
const EXPORTER: (&str, &str) =
    ("# end", "      - process: {name: exporter, command: sleep 9000}\n# end");

#[test]
#[ignore = "takes minutes"]
fn mariadb_on_a_disk() {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let disk = Disk::ext4(&lab.directory, 256);
    crate::database::install(&disk);
    // No slip may name another disk of this machine.
    for node in lab.nodes.values() {
        node.script(&format!("ln -s {} /run/lock/disk", disk.device.display()));
    }
    let group = format!(
        "  database:
    prefer: alpha
    resources:
      - filesystem: {{device: /run/lock/disk, at: /run/lock/data, type: ext4}}
      - mysql:
          datadir: /run/lock/data/db
          mount: /run/lock/data
          config: /run/lock/data/my.cnf
          user: root
          port: 3306
      - vip: {WEB}/24
# end
"
    );
    lab.found(&patient(&with_device(&lab, &group)));

    let client = "mariadb --no-defaults --connect-timeout=3 -h $0 -u app shop -e 'SELECT 1'";
    let correct_edits = &[
        NEW_GROUP,
        EXPORTER,
        ("type: ext4", "type: ext4, options: noatime"),
        ("port: 3306", "port: 3306\n          socket: /run/lock/data/other.sock"),
        ("user: root", "user: root\n          check: {tcp: '127.0.0.1:3306'}"),
        ("  database:", "  shop:"),
    ];
    Layout { lab: &lab, client, correct_edits }.run();
}

#[test]
#[ignore = "takes minutes"]
fn nginx_with_redis() {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    for node in lab.nodes.values() {
        node.script(
            "cd /run/lock; mkdir -m 777 cache
             echo 'daemon off; pid /run/lock/nginx.pid; events {} http { access_log off;
               server { listen 80; location = / { return 200; } } }' | tee site.conf >next.conf
             echo 'port 6379' >redis.conf
             mount -t tmpfs none /etc/init.d
             echo '#!/bin/sh
               case $1 in start) touch /run/lock/on;; stop) rm -f /run/lock/on;;
                 *) [ -e /run/lock/on ] || exit 3;; esac' >/etc/init.d/mailer
             chmod +x /etc/init.d/mailer",
        );
    }
    let group = format!(
        "  web:
    prefer: alpha
    resources:
      - lsb:mailer
      - process:
          name: redis
          command: /usr/bin/redis-server /run/lock/redis.conf --pidfile /run/lock/cache/redis.pid
          directory: /run/lock/cache
          user: nobody
      - process:
          name: nginx
          command: /usr/sbin/nginx -e stderr -c /run/lock/site.conf
          check: {{http: 'http://127.0.0.1/'}}
      - vip:
          address: {WEB}/24
          interface: eth0
# end
"
    );
    lab.found(&patient(&with_device(&lab, &group)));

    let correct_edits = &[
        NEW_GROUP,
        EXPORTER,
        ("site.conf", "next.conf"),
        ("redis.pid", "server.pid"),
        ("user: nobody", "user: daemon"),
        ("http: 'http://127.0.0.1/'", "tcp: '127.0.0.1:80'"),
        (
            "- lsb:mailer",
            "- filesystem: {device: none, at: /run/lock/new, type: tmpfs}
      - process: {name: worker, command: sleep 9001, directory: /run/lock/new}
      - lsb:mailer",
        ),
    ];
    Layout { lab: &lab, client: CURL, correct_edits }.run();
}

#[test]
#[ignore = "takes minutes"]
fn proxy_pair() {
    let mut pair = ProxyPair::new(Proxy::Haproxy);
    pair.found("deadtime: 4s", &[]);
    pair.wait_until_crm_is_ready();

    let correct_edits = &[
        NEW_GROUP,
        ("command: sh", "command: /bin/sh"),
        ("stop_timeout: 1s", "stop_timeout: 2s"),
        ("http://127.0.0.1:8404/health", "http://127.0.0.1:80/"),
    ];
    Layout { lab: &pair.lab, client: CURL, correct_edits }.run();
}

#[test]
#[ignore = "takes minutes"]
fn postgresql_pair() {
    let pair = Pair::new(&[]);
    pair.wait_for_standby();

    let client = "PGCONNECT_TIMEOUT=3 psql -h $0 -U client postgres -c 'SELECT txid_current()'";
    let correct_edits = &[
        NEW_GROUP,
        ("10.77.0.101", "10.77.0.111"),
        ("agent: pgsql", "agent: pgsql\n    settings: {work_mem: 8MB}"),
    ];
    Layout { lab: &pair.lab, client, correct_edits }.run();
}
