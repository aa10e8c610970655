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

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(default)
}

#[test]
fn every_channel_reports_dead_proxies_and_a_pulled_plug() {
    let mut site = Site::start();
    Fault::DeadService.run(&mut site);
    Fault::PulledPlug.run(&mut site);
}

#[test]
#[ignore = "takes ten minutes: tests/run page"]
fn every_channel_and_prometheus_agree_with_the_clients_through_random_faults() {
    let mut site = Site::start();
    let settings = Settings { speed_up: Some(20), ..Settings::default() };
    let prometheus = Prometheus::start(&site.lab, super::support::TWO, settings);

    let mut rng = Rng::with_seed(setting("CRM_SEED", 1));
    let mut round = Vec::new();
    for _ in 0..setting("CRM_FAULTS", 18) {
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
