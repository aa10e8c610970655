//! The steps of planned moves and reboots, which the simulated shell leaves to a directed plan.

use crm_core::data::reboot::RebootOrder;
use crm_core::types::id::OpId;

#[derive(Clone, Debug)]
pub enum Work {
    MoveStep(OpId),
    Reboot(Box<RebootOrder>),
}
