//! The status and the reports that go with it, fetched over one connection.

use crate::{
    Annotations, ApiError, Client, ClusterProblem, DeviceCheck, DownSince, ProblemInput, Reply,
    Request, problems,
};
use crm_core::data::status::Status;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The state of the cluster, as one node knows it.
#[derive(Clone, Debug)]
pub struct Snapshot {
    pub status: Status,
    /// That node's checks of the fencing devices. Empty if the daemon is too old to report them.
    pub devices: Vec<DeviceCheck>,
    /// Empty if the daemon is too old.
    pub down_since: DownSince,
    /// Empty if the daemon is too old.
    pub background: Annotations,
    /// The time of the query.
    pub now: Duration,
}

impl Snapshot {
    /// # Errors
    /// The daemon cannot be asked.
    pub fn ask(client: &mut Client) -> Result<Snapshot, ApiError> {
        let status = match client.request(Request::Status)? {
            Reply::Status(status) => *status,
            _ => return Err(ApiError::Protocol("the daemon's reply is not a status".to_owned())),
        };
        let mut devices = match client.request(Request::Devices) {
            Ok(Reply::Devices(report)) => report.devices,
            _ => Vec::new(),
        };
        let down_since = match client.request(Request::DownSince) {
            Ok(Reply::DownSince(since)) => since,
            _ => DownSince::new(),
        };
        let background = client.background();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        crate::power_state::correct(&mut devices, &status, &background, now);
        Ok(Snapshot { status, devices, down_since, background, now })
    }

    /// Worst first.
    #[must_use]
    pub fn problems(&self) -> Vec<ClusterProblem> {
        let Snapshot { status, devices, down_since, background, now } = self;
        problems(ProblemInput { status, devices, down_since, background, now: *now })
    }
}
