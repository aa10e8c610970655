//! A soak that compares the channels: whenever a client is unserved for 5 s, the status, `/health`,
//! the metrics, the page, the last alert and the recorded outage must agree with it.

mod faults;
mod judge;
mod site;

use super::support::say;
use crm_tests::prometheus::{Prometheus, Settings};
use crm_tests::random::Rng;
use faults::Fault;
use site::Site;
use std::time::Duration;

/// The longest that the manual lets an alert wait, and the detection of a fault.
const PROMISED: Duration = Duration::from_secs(5 + 1);

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(default)
}

#[test]
fn every_channel_reports_dead_proxies_a_pulled_plug_and_a_late_network() {
    // This one runs beside other tests, so it judges no speed.
    let mut site = Site::start(site::LIMIT);
    for fault in [Fault::DeadService, Fault::PulledPlug, Fault::LateNetwork] {
        say(format_args!("{fault:?}: {}", fault.run(&mut site)));
    }
}

#[test]
#[ignore = "takes twenty minutes: tests/run page"]
fn every_channel_and_prometheus_agree_with_the_clients_through_random_faults() {
    let mut site = Site::start(PROMISED);
    let settings = Settings { speed_up: Some(20), ..Settings::default() };
    let prometheus = Prometheus::start(&site.lab, super::support::TWO, settings);

    let mut rng = Rng::with_seed(setting("CRM_SEED", 1));
    let mut round = Vec::new();
    for _ in 0..setting("CRM_FAULTS", 40) {
        if round.is_empty() {
            round = Fault::ALL.to_vec();
            rng.shuffle(&mut round);
        }
        let fault = round.pop().expect("a round has faults");
        say(format_args!("{fault:?}: {}", fault.run(&mut site)));
    }

    assert_eq!(prometheus.fired("severity=\"critical\""), ["CrmServiceDown"]);
    let of_replication = ["crm_resync_", "crm_standby_lag_", "crm_service_role", "crm_fence_"];
    assert_eq!(prometheus.failures(&of_replication), [""; 0]);
}
