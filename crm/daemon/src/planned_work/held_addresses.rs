//! Keeps new clients of an address waiting while the address moves. SYNs are dropped, so that the
//! clients send them again, and ARP requests are answered.
//!
//! The rules are in a separate nftables table, and expire unless this daemon renews them.

use crate::executor::{CallContext, helper_program};
use crate::log;
use crm_collections::{SortedMap, SortedSet};
use crm_core::data::planned_move::HeldAddress;
use std::cell::{Cell, RefCell};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, Notify};

const TABLE: &str = "table inet crm_drain";
const EXPIRY_SECONDS: u32 = 6;
const RENEWAL: Duration = Duration::from_secs(2);
/// Clients are better off with an error if a move is stuck for this long.
const HOLD_MAX: Duration = Duration::from_secs(300);

#[derive(Debug)]
pub(crate) struct HeldAddresses {
    context: Rc<CallContext>,
    /// The addresses to hold, each with the time at which the hold ends.
    wanted: RefCell<SortedMap<IpAddr, Instant>>,
    /// A responder runs for as long as its entry exists.
    responders: RefCell<SortedMap<IpAddr, Arc<()>>>,
    /// What is in the table, and since when. `None`: an earlier daemon may have left anything.
    installed: Mutex<Option<(SortedSet<IpAddr>, Instant)>>,
    changed: Notify,
    has_passed_check: Cell<bool>,
}

impl HeldAddresses {
    pub(crate) fn start(context: Rc<CallContext>) -> Rc<HeldAddresses> {
        let (wanted, responders, installed, changed, has_passed_check) = Default::default();
        let held = Rc::new(HeldAddresses {
            context,
            wanted,
            responders,
            installed,
            changed,
            has_passed_check,
        });
        tokio::task::spawn_local(held.clone().keep_current());
        held
    }

    pub(crate) fn set(&self, addresses: &[HeldAddress]) {
        let (ends, mut responders) = (self.wanted.take(), self.responders.take());
        for held in addresses {
            let Ok(ip) = held.address.parse() else { continue };
            let end = ends.get(&ip).copied().unwrap_or(Instant::now() + HOLD_MAX);
            self.wanted.borrow_mut().insert(ip, end);
            if held.answers {
                let responder = responders
                    .remove(&ip)
                    .unwrap_or_else(|| respond(ip, held.interface.clone(), end));
                self.responders.borrow_mut().insert(ip, responder);
            }
        }
        self.review();
    }

    /// The first call also removes what an earlier daemon has left.
    pub(crate) fn review(&self) {
        self.changed.notify_one();
    }

    async fn keep_current(self: Rc<Self>) {
        loop {
            let is_holding = !self.wanted.borrow().is_empty();
            tokio::select! {
                () = self.changed.notified() => {}
                () = tokio::time::sleep(RENEWAL), if is_holding => {}
            }
            if let Err(error) = self.install().await {
                log::text(log::Target::Daemon, tracing::Level::WARN, format_args!("{error}"));
            }
        }
    }

    /// Lets the kernel check the rules without installing them. That loads its modules, which then
    /// stay, so one success is enough.
    pub(crate) async fn check_rules(&self) -> Result<(), String> {
        if self.has_passed_check.get() {
            return Ok(());
        }
        // Two runs of `nft` would share their token.
        let _turn = self.installed.lock().await;
        let examples = [IpAddr::from(Ipv4Addr::LOCALHOST), IpAddr::from(Ipv6Addr::LOCALHOST)];
        let rules = rules(&SortedSet::from_iter(examples));
        helper_program::run(&self.context, "nft", &["--check", &rules]).await?;
        self.has_passed_check.set(true);
        Ok(())
    }

    /// Returns when the kernel holds the connections of exactly the wanted addresses.
    pub(crate) async fn install(&self) -> Result<(), String> {
        let mut installed = self.installed.lock().await;
        let now = Instant::now();
        let wanted = SortedSet::from_iter(
            self.wanted.borrow().iter().filter(|it| now < *it.1).map(|it| *it.0),
        );
        if installed.as_ref().is_some_and(|(all, since)| {
            *all == wanted && (all.is_empty() || now < *since + RENEWAL / 2)
        }) {
            return Ok(());
        }

        *installed = None;
        helper_program::run(&self.context, "nft", &[&rules(&wanted)]).await.map_err(|error| {
            format!("`drain` cannot hold new connections back without nftables: {error}")
        })?;
        *installed = Some((wanted, now));
        Ok(())
    }
}

/// One transaction that replaces the table. Local connections pass, because health checks use them.
fn rules(addresses: &SortedSet<IpAddr>) -> String {
    let mut text = format!("add {TABLE}; delete {TABLE};");
    for (family, kind, is_v4) in [("ip", "ipv4_addr", true), ("ip6", "ipv6_addr", false)] {
        let own = addresses.iter().filter(|it| it.is_ipv4() == is_v4);
        let elements = Vec::from_iter(own.map(ToString::to_string)).join(", ");
        if !elements.is_empty() {
            text += &format!(
                "{TABLE} {{ set held_{family} {{ type {kind}; timeout {EXPIRY_SECONDS}s; \
                 elements = {{ {elements} }}; }}; chain hold_{family} {{ \
                 type filter hook prerouting priority -310; iif != lo \
                 {family} daddr @held_{family} tcp flags & (syn | ack) == syn drop; }}; }};"
            );
        }
    }
    text
}

fn respond(ip: IpAddr, interface: Option<String>, end: Instant) -> Arc<()> {
    let entry = Arc::new(());
    let wanted = Arc::downgrade(&entry);
    let thread = std::thread::Builder::new().name("crmd-arp".to_owned());
    let _ = thread.spawn(move || {
        let goes_on = || wanted.strong_count() > 0 && Instant::now() < end;
        if let Err(error) = crm_agents::answer_for(ip, interface, goes_on) {
            log::text(
                log::Target::Daemon,
                tracing::Level::WARN,
                format_args!("cannot answer for {ip} while it moves: {error}"),
            );
        }
    });
    entry
}
