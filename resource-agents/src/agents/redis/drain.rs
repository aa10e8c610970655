//! The `drain` action: ends the connections that only wait, such as those of workers in `BRPOP`.

use std::net::SocketAddr;

use super::server::Server;
use crate::contract::Outcome;
use crate::shared::idle_sessions;

/// A client with one of these flags is in a transaction, or is a replica.
const BUSY_FLAGS: [char; 2] = ['x', 'S'];

pub(super) fn drain(server: &Server<'_>) -> Outcome {
    let (mut client, _) = server.connect(server.call.context.deadline)?;
    let client = std::cell::RefCell::new(&mut client);
    idle_sessions::drain(server.call, |round| {
        let (mut client, mut open_ports) = (client.borrow_mut(), String::new());
        for line in client.run(&["CLIENT", "LIST"])?.concat().lines() {
            let field = |name: &str| {
                line.split(' ').find_map(|it| it.strip_prefix(name)).unwrap_or_default()
            };
            let Ok(address) = field("addr=").parse::<SocketAddr>() else { continue };
            let address = SocketAddr::new(address.ip().to_canonical(), address.port());

            let has_work = field("flags=").contains(BUSY_FLAGS) || field("omem=") != "0";
            if round.quiet.contains(&address) && !has_work {
                client.ask(&["CLIENT", "KILL", "ID", field("id=")])?;
            } else if round.clients.contains(&address) {
                open_ports += &format!("{}\n", address.port());
            }
        }
        Ok(open_ports)
    })
}
