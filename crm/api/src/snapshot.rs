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
    /// That node's checks of the fencing devices.
    pub devices: Vec<DeviceCheck>,
    pub down_since: DownSince,
    pub background: Annotations,
    /// The time of the query.
    pub now: Duration,
}

impl Snapshot {
    /// # Errors
    /// The daemon cannot be asked.
    pub fn ask(client: &mut Client) -> Result<Snapshot, ApiError> {
        let (Reply::Status(status), Reply::Devices(report), Reply::DownSince(down_since)) = (
            client.request(Request::Status)?,
            client.request(Request::Devices)?,
            client.request(Request::DownSince)?,
        ) else {
            return Err(ApiError::unexpected_reply());
        };
        let (status, mut devices, background) = (*status, report.devices, client.background()?);
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        crate::power_state::correct(&mut devices, &status, &background, now);
        Ok(Snapshot { status, devices, down_since, background, now })
    }

    /// Worst first.
    #[must_use]
    pub fn problems(&self) -> Vec<ClusterProblem> {
        problems(self.input())
    }

    #[must_use]
    pub fn input(&self) -> ProblemInput<'_> {
        let Snapshot { status, devices, down_since, background, now } = self;
        ProblemInput { status, devices, down_since, background, now: *now }
    }
}
