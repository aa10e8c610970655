//! Reconnects after DRBD has gone StandAlone because its own address had vanished, as it does while
//! the network is restarted.
//!
//! A split brain shows only in a handshake, which needs the address. So a resource that goes
//! StandAlone while its address exists is left to the operator.

use std::io::ErrorKind;
use std::net::UdpSocket;
use std::time::Duration;

use crm_drbd::{Resource, conf};
use serde::{Deserialize, Serialize};

use super::config_files;
use super::tools::Tools;
use crate::contract::Call;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Listening {
    #[default]
    No,
    Yes,
    AwaitsAddress,
}

impl Listening {
    /// Returns how soon the next check is needed.
    pub(super) fn reconnect_if_due(
        &mut self,
        call: &Call,
        tools: &Tools,
        resource: &Resource,
        config: Option<&conf::Resource>,
    ) -> Option<Duration> {
        if self.is_due(resource.stands_alone(), || config.and_then(lacks_address) == Some(true)) {
            let (name, all) = (&resource.name, resource.data_connections());
            call.channel.progress(
                match all.iter().try_for_each(|it| tools.drbdadm("connect", it)) {
                    Ok(()) => {
                        *self = Listening::Yes;
                        format!("the address of {name} is back: listening for its peer again")
                    }
                    Err(refused) => {
                        refused.into_failure(&format!("cannot reconnect {name}")).reason
                    }
                },
            );
        }
        (*self == Listening::AwaitsAddress).then_some(Duration::from_secs(1))
    }

    fn is_due(&mut self, stands_alone: bool, lacks_address: impl Fn() -> bool) -> bool {
        let before = *self;
        *self = match before {
            _ if !stands_alone => Listening::Yes,
            Listening::Yes | Listening::AwaitsAddress if lacks_address() => {
                Listening::AwaitsAddress
            }
            _ => Listening::No,
        };
        (before, *self) == (Listening::AwaitsAddress, Listening::No)
    }
}

fn lacks_address(config: &conf::Resource) -> Option<bool> {
    let ip = config.host(&config_files::host_name())?.address.as_ref()?.ip;
    Some(UdpSocket::bind((ip, 0)).is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_disconnect_without_an_address_is_undone() {
        let (connected, alone, without_address) = ((false, false), (true, false), (true, true));
        for (checks, reconnects) in [
            ([connected, without_address, without_address, alone], 1),
            ([connected, without_address, alone, alone], 1),
            ([connected, alone, without_address, alone], 0),
            ([without_address, alone, alone, alone], 0),
        ] {
            let mut state = Listening::default();
            let due = checks.iter().filter(|(alone, lacks)| state.is_due(*alone, || *lacks));
            assert_eq!(due.count(), reconnects, "{checks:?}");
        }
    }
}
