//! `crm web`: the status page, metrics and health checks of this node's cluster, for reading only.

use crate::args::{NodePaths, Web as Args};
use crate::output::{Failure, say};
use crm_api::Exit;
use crm_web::{Access, Web};

pub(crate) fn run(place: &NodePaths, args: &Args) -> Result<Exit, Failure> {
    let access = match &args.config_file {
        Some(path) => Access::watch(path, |line| say(line))
            .map_err(|error| Failure::failed(error.to_string()))?,
        None => Access::default(),
    };
    let web = Web::bind(args.listen, place.socket()).map_err(|error| {
        let reason = format!("cannot listen on {}: {error}", args.listen);
        Failure::new(Exit::Failed, reason, "choose another port: `crm web --listen 127.0.0.1:7791`")
    })?;

    let address = web.address()?;
    let scheme = if access.has_tls() { "https" } else { "http" };
    say(format!("the status page is at {scheme}://{address}/"));
    let is_exposed = !address.ip().is_loopback();
    if access.requires_login() {
        say("a login is required; without one, /health answers only with its status code");
        if is_exposed && !access.has_tls() {
            say("warning: passwords cross the network unencrypted; add `tls_server_config`");
        }
    } else if is_exposed && !access.requires_client_certificate() {
        say("anyone who can reach that address can read the state of the cluster");
    }

    web.serve(access, |line| say(line))?;
    Ok(Exit::Done)
}
