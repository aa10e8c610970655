//! Stop: shut down cleanly or else kill. Succeeds only when no server uses the data directory.

use super::{Instance, client};
use crate::contract::{Call, Outcome};
use crate::supervised::server_identity::stop_all;
use crate::supervised::{ready_marker, stop};

pub(super) fn stop(call: &Call, instance: &Instance) -> Outcome {
    stop_all(call, stop::grace(call), || Ok(instance.served()))?;
    client::expect_no_answer(instance, call.context.deadline)?;
    ready_marker::forget_ready(call);
    Ok(())
}
