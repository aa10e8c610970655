//! `drbd`: the Primary role of one DRBD resource.
//!
//! Start promotes and stop demotes. Status runs on every candidate node and reports whether that
//! node could be promoted. A promotion is never forced: if DRBD refuses, we report its reason.

mod await_peer;
mod bring_up;
mod config_check;
mod config_files;
mod config_findings;
mod dead_peer;
mod device_holders;
mod disk_probe;
mod drbdsetup;
mod early_takeover;
mod file_faults;
mod history;
mod hung_disk;
mod lost_address;
mod lvm;
mod peers;
mod resync_end;
mod rollback;
mod safe_settings;
mod shutdown;
mod stalls;
mod start;
mod status;
mod stop;
mod stuck_suspension;
mod tools;
mod volume_file;

use crate::metadata::{CAN_STOP, Kind, MetaData, Observe, Parameter};
use std::time::Duration;

use crm_drbd::{DrbdState, RecordWord};

pub use config_check::judgement;
pub(crate) use config_files::writes_alone;
pub use config_files::{Files, main_file, missing_host, module, this_machine};
pub use shutdown::disconnect_secondaries;
pub use volume_file::{FileFault, VolumeFile};

use crate::contract::deadline::Deadline;
use crate::contract::{Action, Agent, Call, Failure, Outcome, Parameters};
use tools::{StateError, Tools};

pub(crate) struct Drbd;

impl Agent for Drbd {
    const NAME: &str = "drbd";

    fn meta_data() -> MetaData {
        MetaData {
            name: Self::NAME.to_owned(),
            short_description: "The Primary role of a DRBD resource".to_owned(),
            long_description:
                "Start makes this node Primary, and stop makes it Secondary. Status runs on every \
                 node that may run the group and reports whether its copy is the newest. Only such a \
                 node is chosen. A promotion is never forced. The agent forces a disconnect from \
                 a peer that is proved dead, so that DRBD does not wait for it, from the former \
                 owner in an early takeover, and of a copy that went back in time."
                    .to_owned(),
            primary: Some(RESOURCE.to_owned()),
            parameters: vec![
                Parameter::new(RESOURCE, Kind::String, "The name of the resource in drbd.conf")
                    .required()
                    .unique(),
                Parameter::new(
                    "up",
                    Kind::String,
                    "`boot`: bring the resource up once after each boot, unless it is up already. \
                     `never`: leave that to the init system",
                )
                .values(&["boot", "never"])
                .default("boot"),
                Parameter::new(
                    hung_disk::DISK_TIMEOUT,
                    Kind::Duration,
                    "Detach the Primary's disk by force if it completes nothing for this long, \
                     while the disk of a node that can take over works. A Primary that stays \
                     suspended without its peer is fenced after the same time. `0s`: never",
                )
                .default("180s"),
            ],
            observe: Observe::Everywhere,
            never_stateless: true,
            actions: MetaData::usual_actions_and(&[CAN_STOP]),
            ..MetaData::usual()
        }
    }

    fn check_parameters(parameters: &Parameters) -> Outcome {
        name(parameters).map(|_| ())
    }

    fn run(call: &Call) -> Outcome {
        if call.action == Action::MetaData {
            return Ok(());
        }
        let name = name(&call.parameters)?;
        let tools = Tools::new(call.context.deadline);
        match call.action {
            Action::MetaData => Ok(()),
            Action::Start => start::start(call, &tools, name),
            Action::Status => status::status(call, &tools, name),
            Action::Stop => stop::stop(call, &tools, name),
            Action::Validate => tools.validate(name),
        }
    }

    fn run_optional(_action: &str, call: &Call) -> Outcome {
        let resource = Tools::new(call.context.deadline).resource(name(&call.parameters)?)?;
        let volumes = resource.iter().flat_map(|it| it.volumes.values());
        volumes.filter_map(|it| it.minor).try_for_each(|it| device_holders::can_release(call, it))
    }
}

/// Whether the cluster state marks this node's copy as the newest.
fn recorded_freshness(call: &Call) -> RecordWord {
    if call.context.freshest { RecordWord::Freshest } else { RecordWord::Silent }
}

/// Returns the resource name, which must denote exactly one resource.
fn name(parameters: &Parameters) -> Result<&str, Failure> {
    let name = parameters.required(RESOURCE)?;
    if name == "all" {
        return Err(Failure::configured(
            "`drbd_resource` must name one resource, found `all`: a group promotes only its own",
        ));
    }
    let fits = |c: char| c.is_ascii_alphanumeric() || "-_.:+".contains(c);
    if name.starts_with('-') || !name.chars().all(fits) {
        return Err(Failure::configured(format!(
            "`drbd_resource` must be the name of a resource in drbd.conf, without volume, found {name:?}"
        )));
    }
    Ok(name)
}

/// Returns the state of all DRBD resources on this machine. Empty if the module is not loaded.
///
/// # Errors
/// DRBD's tools are not installed, failed, or timed out.
pub fn drbd_state(timeout: Duration) -> Result<DrbdState, String> {
    match Tools::new(Deadline::after(timeout)).drbd_state() {
        Ok(drbd_state) => Ok(drbd_state),
        Err(StateError::NotLoaded) => Ok(DrbdState::new()),
        Err(StateError::Failed(failure)) => Err(failure.reason),
    }
}

/// Runs `drbdadm` with arguments such as `["get-gi", "r0/0"]` and returns its output. This serves
/// operator commands. The agent itself passes only a verb and a resource name.
///
/// # Errors
/// `drbdadm` is not installed, failed, or timed out.
pub fn ask(arguments: &[&str], timeout: Duration) -> Result<String, String> {
    Tools::new(Deadline::after(timeout)).ask(arguments).map_err(|failure| failure.reason)
}

/// DRBD's fixed major device number.
pub(crate) const MAJOR: u64 = 147;
/// Not called `resource`, which the contract reserves for the name of the cluster resource.
const RESOURCE: &str = "drbd_resource";
