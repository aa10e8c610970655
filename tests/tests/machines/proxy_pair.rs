//! The pair of docs/layouts/proxy-pair.md, with Debian's HAProxy under systemd.

use std::time::{Duration, Instant};

use crm_tests::machines::package::Package;
use crm_tests::machines::{Laboratory, Machine, Specification, on_both};

const LONG: Duration = Duration::from_secs(300);
const LAYOUT: &str = include_str!("../../../docs/layouts/proxy-pair.yaml");
const PAGE: &str = include_str!("../../../docs/layouts/proxy-pair.md");

/// The client is also the router and the web server.
const ADDRESSES: [(&str, &str); 6] = [
    ("192.0.2.100", "10.9.0.100"),
    ("192.0.2.11", "10.9.0.1"),
    ("192.0.2.12", "10.9.0.2"),
    ("192.0.2.21", "10.9.0.3"),
    ("192.0.2.1", "10.9.0.3"),
    ("10.0.0.", "10.9.1."),
];

#[test]
#[ignore = "long: five to ten minutes; tests/run machines-long"]
fn the_address_leaves_a_hung_proxy_and_a_dead_machine_and_returns() {
    let mut lab = Laboratory::new().unwrap();
    let package = Package::built(&lab).unwrap();
    let mut nodes = ["alpha", "beta"].map(|name| {
        lab.machine(&Specification::services(name).with_shared_disk(package.disk())).unwrap()
    });
    let mut client = lab.machine(&Specification::bare("client")).unwrap();
    nodes.iter_mut().chain([&mut client]).for_each(|it| it.power_on().unwrap());
    client.ok("mkdir /www && echo complete >/www/index.html && httpd -h /www").unwrap();
    set_up(&mut nodes, &package);

    let [alpha, beta] = &mut nodes;
    await_page(&mut client, "alpha", "the start");
    alpha.until("crm status --check", LONG).unwrap();

    alpha.ok("systemctl kill --signal=STOP haproxy").unwrap();
    await_page(&mut client, "beta", "a hung proxy");
    await_page(&mut client, "alpha", "its restart");
    alpha.until("crm status --check", LONG).unwrap();

    alpha.power_cut().unwrap();
    await_page(&mut client, "beta", "a power cut");
    alpha.power_on().unwrap();
    alpha.wait_running().unwrap();
    await_page(&mut client, "alpha", "the boot");
    println!("{}", beta.until("crm status --check", LONG).unwrap());
    assert_eq!(beta.ok("ip -o address show to 10.9.0.100").unwrap(), "");
}

fn here(text: &str) -> String {
    ADDRESSES.iter().fold(text.to_owned(), |text, (old, new)| text.replace(old, new))
}

fn set_up(nodes: &mut [Machine; 2], package: &Package) {
    let proxy = PAGE.split("```").find_map(|block| block.strip_prefix("haproxy\n")).unwrap();
    on_both(nodes, |node| {
        node.wait_running()?;
        package.install(node, "/dev/vdb")?;
        node.write_file("/etc/haproxy/haproxy.cfg", &here(proxy))
    })
    .unwrap();

    let [alpha, beta] = nodes;
    alpha.write_file("/etc/crm/cluster.yaml", &here(LAYOUT)).unwrap();
    alpha.ok("crm init && systemctl enable --now crmd && sync").unwrap();
    beta.write_file("/etc/crm/authkeys", &alpha.ok("cat /etc/crm/authkeys").unwrap()).unwrap();
    beta.ok("chmod 600 /etc/crm/authkeys && crm join 10.9.0.1 && systemctl enable --now crmd")
        .unwrap();
}

/// Waits until the web server's page arrives through the proxy on this node.
fn await_page(client: &mut Machine, node: &str, after: &str) {
    let begun = Instant::now();
    let ask = format!(
        "timeout 2 wget -S -O /tmp/page http://10.9.0.100/ 2>&1 | grep -i 'x-node: {node}' && \
         grep -x complete /tmp/page"
    );
    client.until(&ask, LONG).unwrap();
    println!("{node} serves {:.1?} after {after}", begun.elapsed());
}
