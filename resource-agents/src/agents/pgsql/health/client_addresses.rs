//! Connects to the primary the way its clients do: through the addresses that follow it.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use crate::agents::pgsql::Instance;
use crate::agents::pgsql::server::pid_file::PidFile;
use crate::contract::Call;
use crate::supervised::reachability::{doubtful, is_on_this_node, possible_detour};

/// A connection within this machine is made or refused at once.
const TIMEOUT: Duration = Duration::from_millis(200);

/// Reports the server as frozen if it refuses connections at one of them. A restart would not help.
/// Returns a warning instead if the clients may come through a proxy, such as a pooler.
pub(crate) fn report(call: &Call, instance: &Instance) -> Option<String> {
    let mut present = call.context.roles.addresses.iter().filter(|it| is_on_this_node(**it));
    let address = present.find_map(|ip| {
        let address = SocketAddr::new(*ip, PidFile::read(instance).ok()??.port);
        let error = TcpStream::connect_timeout(&address, TIMEOUT).err()?;
        (error.kind() == ErrorKind::ConnectionRefused).then_some(address)
    })?;

    let why = format!("the server refuses connections at {address}; see `listen_addresses`");
    let warning = possible_detour(address.ip(), &[address.port()]).map(|it| doubtful(&why, &it));
    if warning.is_none() {
        call.channel.attribute("frozen", why);
    }
    warning
}
