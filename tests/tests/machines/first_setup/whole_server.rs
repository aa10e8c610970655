//! docs/layouts/whole-server.md, on a server with one disk that runs MediaWiki with 1 GB of data.

use std::time::Duration;

use crm_tests::machines::machine::System;
use crm_tests::machines::{Laboratory, Machine, Specification, on_both};

use super::reader::Reader;
use super::{LONG, expect};

const PAGE: &str = include_str!("../../../../docs/layouts/whole-server.md");
const SWITCH_OVER: &str = "5. Switch over";
const TEST: &str = "6. Test the other machine";
const DELETE: &str = "7. Delete the old data";
const GO_BACK: &str = "Go back";
const TIMES_OF_THE_STOP: &str = "journalctl -o short-monotonic | tail -n 300 | \
    grep -E 'Stopp(ing|ed) (nginx|mariadb)|crm apply|Started (nginx|mariadb)|group site'";
const USER: &str = "sh /root/wiki-user";

#[test]
#[ignore = "long: forty minutes; tests/run machines-long"]
fn i8_a_running_server_becomes_a_pair_that_survives_a_power_cut() {
    let mut lab = Laboratory::new().unwrap();
    let node = |name, system| Specification { system, ..Specification::fresh(name) };
    let nodes = [node("alpha", System::Wiki), node("beta", System::Spare)];
    // The volume is only a little larger than the data, and the job runs every minute.
    let page = PAGE.replace("--size 20G", "--size 1500M").replace("0 3 * * *", "* * * * *");
    // The page's heartbeats would take a quarter of an emulated processor.
    let page = page.replace("lease: 6s", "keepalive: 1s, deadtime: 6s");
    // Checking and starting twelve resources keeps it busy for minutes.
    let page = page.replace("crm apply --wait --yes", "crm apply --wait --yes --timeout 10m");
    let page = page.replace("crm migrate site beta", "crm migrate site beta --timeout 10m");
    let is_debian_13 = std::env::var("CRM_DEBIAN").is_ok_and(|it| it == "13");
    let page = if is_debian_13 { page } else { page.replace("php8.4", "php8.2") };
    let mut reader = Reader::of(&page, &mut lab, nodes, node("witness", System::Spare));

    // With small frames, an emulated machine replicates only 5 MB a second.
    on_both(&mut reader.nodes, |node| node.ok("ip link set eth0 mtu 9000").map(drop)).unwrap();

    let client = &mut reader.third;
    client.write_file("/root/wiki-user", include_str!("wiki_user.sh")).unwrap();
    let mut commands = reader.follow("1. Install", "4. Copy while the site serves");
    reader.third.ok(&format!("{USER} login && {USER} add early")).unwrap();

    commands += reader.follow("4. Copy while the site serves", SWITCH_OVER);
    reader.third.ok(&format!("{USER} add between")).unwrap();
    reader.third.spawn(&format!("{USER} watch >/run/answers")).unwrap();
    reader.third.until("test -s /run/answers", LONG).unwrap();
    commands += reader.follow(SWITCH_OVER, TEST);
    println!("the site was down for {:.1?}", longest_outage(&mut reader.third));
    println!("{}", reader.nodes[0].ok(TIMES_OF_THE_STOP).unwrap());

    assert_readiness_names_faults(&mut reader.nodes);
    commands += reader.follow(TEST, DELETE);
    commands += reader.follow(DELETE, GO_BACK);
    println!("{commands} commands");
    assert!(commands <= 25);

    let ([alpha, beta], client) = (&mut reader.nodes, &mut reader.third);
    assert_job_runs_only_on(beta, alpha);
    alpha.until("crm status --check && crm status | grep 'site: early'", LONG).unwrap();

    // MediaWiki does not flush an upload. The login and the row come after that flush.
    client.ok(&format!("{USER} add flushed")).unwrap();
    beta.ok("sync -f /data").unwrap();
    client.ok(&format!("{USER} login && {USER} edit last")).unwrap();
    beta.power_cut().unwrap();
    let cut = std::time::Instant::now();
    client.until(&format!("{USER} has-page last"), LONG).unwrap();
    println!("served again after {:.1?}", cut.elapsed());
    assert_all_is_there(client);
    beta.power_on().and_then(|()| beta.wait_booted()).unwrap();
    beta.ok("ip link set eth0 mtu 9000").unwrap();
    assert_job_runs_only_on(alpha, beta);

    // The way back also works without the old data, but then copies everything.
    alpha.until("crm status --check", LONG).unwrap();
    let pin = "s|, watchdog: /dev/watchdog||; s/early_takeover: true/prefer: [alpha]\\n    only_preferred: true/";
    let undo =
        format!("sed -i '/same_files\\|options: bind\\|systemd:/d; {pin}' /etc/crm/cluster.yaml");
    alpha.ok(&undo).unwrap();
    reader.follow(GO_BACK, "Operate it");
    expect(&mut reader.nodes[0], "findmnt /var/lib/mysql", 1, "");
    assert_all_is_there(&mut reader.third);
}

/// The longest time between two pages that the client has got.
fn longest_outage(client: &mut Machine) -> Duration {
    client.ok(&format!("{USER} has-page between")).unwrap();
    let answers = client.ok("pkill -f 'wiki-user watc[h]'; cat /run/answers; date +%s.%N").unwrap();
    let times = Vec::from_iter(answers.lines().map(|line| line.parse::<f64>().unwrap()));
    assert!(times.len() > 2, "{answers}");
    Duration::from_secs_f64(times.windows(2).map(|it| it[1] - it[0]).fold(0.0, f64::max))
}

fn assert_readiness_names_faults([alpha, beta]: &mut [Machine; 2]) {
    let uid = alpha.ok("id -u redis").unwrap();
    let extension = "$(echo /etc/php/*/mods-available)/redis.ini";
    for (fault, named, repair) in [
        (
            "echo '# changed' >>/etc/nginx/nginx.conf".to_owned(),
            "/etc/nginx/nginx.conf differs",
            "sed -i '$d' /etc/nginx/nginx.conf".to_owned(),
        ),
        (
            format!("mv {extension} /root"),
            "redis.ini cannot be read on beta",
            format!("mv /root/redis.ini {extension}"),
        ),
        (
            "mv /usr/bin/redis-server /root".to_owned(),
            "/usr/bin/redis-server",
            "mv /root/redis-server /usr/bin".to_owned(),
        ),
        (
            "usermod -u 777 redis".to_owned(),
            "the user redis has uid 777",
            format!("usermod -u {} redis", uid.trim()),
        ),
    ] {
        beta.ok(&fault).unwrap();
        let names_it = format!("crm status | grep -A 2 '{named}' || ! sleep 2");
        println!("{}", alpha.until(&names_it, LONG).unwrap());
        beta.ok(&repair).unwrap();
    }
}

fn assert_job_runs_only_on(owner: &mut Machine, standby: &mut Machine) {
    standby.ok(": >/var/log/nightly.log; date +%s >/run/emptied").unwrap();
    owner.ok(": >/var/log/nightly.log").unwrap();
    owner.until("test -s /var/log/nightly.log || ! sleep 2", LONG).unwrap();
    let has_tried = "journalctl -t CRON --since @$(cat /run/emptied) | grep -q mountpoint";
    standby.until(&format!("{has_tried} || ! sleep 2"), LONG).unwrap();
    standby.ok("test ! -s /var/log/nightly.log").unwrap();
}

fn assert_all_is_there(client: &mut Machine) {
    client.ok(&format!("{USER} is-logged-in && {USER} has-page last")).unwrap();
    for name in ["early", "between", "flushed"] {
        client.ok(&format!("{USER} has-page {name} && {USER} has-upload {name}")).unwrap();
    }
}
