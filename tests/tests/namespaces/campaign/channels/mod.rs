//! Compares the channels: whenever a client is unserved for 5 s, the status, `/health`, the
//! metrics, the page, the last alert and the recorded outage must agree with it.

mod faults;
mod judge;
mod site;

use crate::support::{TWO, setting};
use crm_tests::campaign;
use crm_tests::prometheus::{Prometheus, Settings};
use faults::Fault;
use site::Site;
use std::time::Duration;

/// The longest that the manual lets an alert wait, and the detection of a fault.
const PROMISED: Duration = Duration::from_secs(5 + 1);

#[test]
fn every_channel_reports_dead_proxies_a_pulled_plug_and_a_late_network() {
    // This one runs beside other tests, so it judges no speed.
    let all = [Fault::DeadService, Fault::PulledPlug, Fault::LateNetwork];
    campaign::play("channels", Site::start(site::LIMIT), |it| {
        all.into_iter().try_for_each(|fault| it.take(&fault.step()))
    });
}

#[test]
#[ignore = "takes twenty minutes: tests/run page"]
fn every_channel_and_prometheus_agree_with_the_clients_through_random_faults() {
    campaign::play("channels", Site::start(PROMISED), |it| {
        let settings = Settings { speed_up: Some(20), ..Settings::default() };
        let prometheus = Prometheus::start(&it.site.lab, TWO, settings);
        it.take_rounds(setting("CRM_FAULTS", 40), &mut Vec::new())?;

        assert_eq!(prometheus.fired("severity=\"critical\""), ["CrmServiceDown"]);
        let of_replication = ["crm_resync_", "crm_standby_lag_", "crm_service_role", "crm_fence_"];
        assert_eq!(prometheus.failures(&of_replication), [""; 0]);
        Ok(())
    });
}
