//! The pair of docs/layouts/proxy-pair.md: a real proxy on `alpha` and `beta`, and nginx on the machine `web` behind them.
//! Link 0 is the uplink, and the client also stands for the router.

mod http_load;

pub use http_load::{HttpLoad, Summary};

use crate::namespaces::{Laboratory, Options};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

const LAYOUT: &str = include_str!("../../../docs/layouts/proxy-pair.yaml");
const PAGE: &str = include_str!("../../../docs/layouts/proxy-pair.md");

pub const NODES: [&str; 2] = ["alpha", "beta"];
pub const ADDRESS: &str = "10.77.0.100";
pub const ROUTER: &str = "10.77.0.250";
pub const HEALTH: &str = "http://127.0.0.1:8404/health";
const LIMIT: Duration = Duration::from_secs(90);

#[derive(Clone, Copy, Debug)]
pub enum Proxy {
    Haproxy,
    Nginx,
}

#[derive(Debug)]
pub struct ProxyPair {
    pub lab: Laboratory,
    /// That of the clients.
    pub connect_timeout: Duration,
    proxy: Proxy,
    /// The start of each proxy's process name, which is unique on the host.
    prefix: String,
}

impl ProxyPair {
    /// Starts the web server and writes the proxy's configuration. Neither a proxy nor a cluster manager runs yet.
    #[must_use]
    pub fn new(proxy: Proxy) -> ProxyPair {
        static NUMBER: AtomicU32 = AtomicU32::new(0);
        let lab =
            Laboratory::new(Options { beside: vec!["web".into()], ..Options::new(&NODES, 2) });
        let prefix = format!("p{}-{}", std::process::id(), NUMBER.fetch_add(1, Ordering::Relaxed));
        let pair = ProxyPair { lab, connect_timeout: Duration::from_secs(1), proxy, prefix };
        let site = |kind: &str| {
            let (_, rest) = PAGE.split_once(&format!("```{kind}\n")).expect("the page's example");
            let (block, _) = rest.split_once("```").expect("its end");
            replaced(block, "192.0.2.21", &pair.lab.address("web", 0))
        };
        let text = match proxy {
            Proxy::Haproxy => {
                format!("global\n    maxconn 4000\n    nbthread 1\n{}", site("haproxy"))
            }
            Proxy::Nginx => nginx_configuration(&site("nginx")),
        };
        std::fs::write(pair.lab.directory.join("proxy.conf"), text).expect("a file");
        NODES.into_iter().for_each(|node| pair.install(node));
        pair.start_web_server();
        pair
    }

    fn start_web_server(&self) {
        let (end, filling) = (http_load::END, ".".repeat(300));
        let site = format!(
            "server {{ listen 80; location / {{ return 200 '{end}'; }} \
             location /slow {{ limit_rate 300; return 200 '{filling}{end}'; }} }}"
        );
        let file = self.lab.directory.join("web.conf");
        std::fs::write(&file, nginx_configuration(&site)).expect("a file");
        self.in_background("web", &format!("/usr/sbin/nginx -e stderr -c {}", file.display()));
        self.lab
            .wait("the web server answers", LIMIT, |_| self.answers("web", "http://127.0.0.1/"));
    }

    /// Makes `/run/lock/proxy` start the proxy. Each node has its own `/run/lock`, which a boot empties.
    fn install(&self, node: &str) {
        let (program, options) = match self.proxy {
            Proxy::Haproxy => ("/usr/sbin/haproxy", "-db -f"),
            Proxy::Nginx => ("/usr/sbin/nginx", "-e stderr -c"),
        };
        let (name, file) = (self.process_name(node), self.lab.directory.join("proxy.conf"));
        // `/run/lock` may forbid execution, so a shell reads the script.
        let script = format!("exec /run/lock/{name} {options} {}", file.display());
        let install =
            format!("ln -s {program} /run/lock/{name} && echo '{script}' >/run/lock/proxy");
        assert_eq!(self.lab.node(node).run("sh", &["-c", &install]).code, 0);
    }

    #[must_use]
    pub fn process_name(&self, node: &str) -> String {
        format!("{}{}", self.prefix, &node[..1])
    }

    fn in_background(&self, node: &str, command: &str) {
        let log = self.lab.node(node).disk.join("log");
        let line = format!("{command} </dev/null >>{} 2>&1 &", log.display());
        assert_eq!(self.lab.node(node).run("sh", &["-c", &line]).code, 0);
    }

    /// Starts the proxy without a cluster manager.
    pub fn start_proxy(&self, node: &str) {
        self.in_background(node, "sh /run/lock/proxy");
    }

    /// Sends a signal to all processes of a node's proxy.
    pub fn signal_proxy(&self, node: &str, signal: &str) {
        let line = format!("kill -{signal} $(pgrep -x {})", self.process_name(node));
        self.lab.node(node).run("sh", &["-c", &line]);
    }

    #[must_use]
    pub fn answers(&self, node: &str, url: &str) -> bool {
        self.lab.node(node).run("curl", &["--noproxy", "*", "-fsm", "2", url]).code == 0
    }

    /// Founds the cluster with the layout's file, after these replacements. The nodes have no systemd, so the proxy is a `process`.
    pub fn found(&mut self, heartbeat: &str, replacements: &[(&str, &str)]) {
        let agent = "agent: process\n    command: sh /run/lock/proxy\n    ready_tcp: 127.0.0.1:8404\n    stop_timeout: 1s";
        let (_, rest) = LAYOUT.split_once("\nfencing:").expect("the layout's fencing");
        let (router, address) = (format!("{ROUTER},"), format!("{ADDRESS}/"));
        let here = [
            ("192.0.2.1,", &*router),
            ("192.0.2.100/", &address),
            ("agent: systemd:haproxy", agent),
            ("haproxy -c -f /etc/haproxy/haproxy.cfg", "sh -n /run/lock/proxy"),
        ];
        let all = here.iter().chain(replacements);
        let rest = all.fold(rest.to_owned(), |text, (from, to)| replaced(&text, from, to));
        let nodes = self.lab.nodes_yaml();
        self.lab
            .found(&format!("cluster: front\n{nodes}heartbeat: {{{heartbeat}}}\nfencing:{rest}"));
    }

    /// Waits until crm runs the address and could move it to the other node.
    pub fn wait_until_crm_is_ready(&self) {
        self.lab.wait("both nodes can run the address", LIMIT, |lab| {
            std::thread::sleep(Duration::from_millis(100));
            let Some(status) = lab.view() else { return false };
            let group = status.groups.iter().find(|group| group.id.as_str() == "front");
            let possible =
                group.map_or(0, |it| it.verdicts.iter().filter(|it| it.possible).count());
            possible == 2
                && status.nodes.iter().all(|node| node.voter && node.applied == Some(status.stamp))
                && lab.place("front").is_some_and(|(_, running)| running)
        });
    }

    /// Waits until both proxies answer and exactly one node has the address. Returns that node and the other.
    #[must_use]
    pub fn wait_for_owner(&self) -> (&'static str, &'static str) {
        let mut holds = [false; 2];
        self.lab.wait("both proxies answer and one node has the address", LIMIT, |lab| {
            holds = NODES.map(|node| lab.node(node).has_address(ADDRESS));
            holds[0] != holds[1] && NODES.iter().all(|node| self.answers(node, HEALTH))
        });
        if holds[0] { ("alpha", "beta") } else { ("beta", "alpha") }
    }

    /// Starts the clients, and returns when `owner` has served them for long enough that slow requests are in progress.
    #[must_use]
    pub fn load(&self, owner: &str) -> HttpLoad {
        let address = format!("{ADDRESS}:80").parse().expect("an address");
        let load = HttpLoad::start(self.lab.client_process(), address, self.connect_timeout);
        for _ in 0..25 {
            assert!(load.is_served(|node| node == owner, LIMIT), "{}", self.lab.logs());
        }
        load
    }

    /// Cuts the power. Nothing that the node's kernel sends in its last moments arrives. The links go one by one, and
    /// the uplink last, so that the clients lose the node when its peer does.
    pub fn kill_node(&self, node: &str) {
        (0..2).rev().for_each(|link| self.lab.isolate(node, link, true));
        self.lab.power_off(node);
    }

    /// Powers a node on. Nothing runs there yet.
    pub fn boot(&self, node: &str) {
        self.lab.power_on(node);
        self.install(node);
    }
}

fn nginx_configuration(site: &str) -> String {
    format!(
        "daemon off;\npid /run/lock/nginx.pid;\nerror_log stderr;\nevents {{ worker_connections 4000; }}\n\
         http {{\naccess_log off;\n{site}\n}}\n"
    )
}

/// A layout that has moved away from its test is noticed.
fn replaced(text: &str, from: &str, to: &str) -> String {
    assert!(text.contains(from), "expected {from:?} in the layout, found\n{text}");
    text.replace(from, to)
}
