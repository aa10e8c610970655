//! `crm init`: creates a cluster on this machine: the keys, a first configuration and the first record.

use crate::agent_catalog::Installed;
use crate::args::{Init, NodePaths};
use crate::daemon_client::Session;
use crate::output::{Failure, Output, say};
use crate::steps::this_machine::{own_name, this_machine};
use crate::steps::{drbd_review, key_file};
use crm_agents::is_executable;
use crm_api::Exit;
use crm_config::DraftProtection;
use crm_core::data::record::Maintenance;
use crm_core::model::Cluster;
use crm_core::types::id::NodeId;
use std::io::{BufRead, IsTerminal, Write};
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

/// How long to listen for the other nodes of the configuration: a few heartbeats.
const PATIENCE: Duration = Duration::from_millis(1200);

pub(crate) fn run(place: &NodePaths, args: Init, output: &mut Output) -> Result<Exit, Failure> {
    let (name, given) = (args.cluster.as_deref(), args.node.as_deref());
    if args.if_needed && super::already_member::of_named_cluster(place, name, given, output)? {
        return Ok(Exit::Done);
    }
    let node = own_name(place, args.node.as_deref())?.to_string();
    std::fs::create_dir_all(&place.config_dir)
        .map_err(|error| Failure::failed(format!("{}: {error}", place.config_dir.display())))?;
    let file = place.cluster_file();
    if !file.exists() {
        let text = first_configuration(&args, &node)?;
        crm_daemon::replace_file(&file, text.as_bytes(), crm_daemon::CONFIG_MODE)
            .map_err(|error| Failure::failed(format!("{}: {error}", file.display())))?;
        output.line(format!("wrote {}", file.display()))?;
    }
    let text = crate::output::read_file(&file)?;
    let (here, _) = this_machine(place, &text, "", Some(&node));
    let checked = crm_config::check_here(&file.display().to_string(), &text, &Installed, &here);
    for diagnostic in &checked.diagnostics {
        say(diagnostic.render(false));
    }
    let Some(cluster) = checked.cluster else {
        return Err(Failure::refused(
            format!("{} is not a valid configuration", file.display()),
            "correct it and run `crm init` again",
        ));
    };
    for warning in drbd_review::warnings(&cluster) {
        say(format!("warning: {warning}"));
    }
    // A resource that another cluster manager hands over keeps that one's handler until then.
    if !args.maintenance {
        drbd_review::refuse_unsafe(&cluster, None)?;
    }

    let keys = place.authkeys();
    check_no_existing_cluster(place, &cluster, &node)?;
    if !keys.exists() {
        key_file::create(&keys)?;
        output.line(format!("wrote {} (mode 0600): every node needs this file", keys.display()))?;
    }
    crm_daemon::create_cluster_with(
        &place.config_dir,
        &place.state,
        &NodeId::new(&node),
        &checked.committed,
        args.maintenance.then_some(Maintenance { lasts: None }),
    )
    .map_err(Failure::refusal)?;
    output
        .line(format!("cluster {} is founded with node {node} as its first voter", cluster.name))?;
    for budget in crm_config::budget(&cluster) {
        output.line(format!("  {budget}"))?;
    }
    for line in crm_config::uncovered_power_loss(&cluster) {
        output.line(format!("  not covered: {line}"))?;
    }
    if args.maintenance {
        output.line("maintenance is on: nothing is started, stopped, moved or fenced until `crm maintenance off`")?;
    }
    let name_them = match cluster.nodes.len() {
        1 => "add the other nodes to the configuration and run `crm apply`; ",
        _ => "",
    };
    output.line(format!("next: `systemctl enable --now crmd` here; {name_them}on each other node copy the key file, run `crm join` with this node's address and start crmd"))?;
    Ok(Exit::Done)
}

/// Refuses if another configured node is in a cluster already, because two clusters of one name would both run its groups.
fn check_no_existing_cluster(
    place: &NodePaths,
    cluster: &Cluster,
    me: &str,
) -> Result<(), Failure> {
    let port = cluster.timing.port;
    let others = cluster.nodes.iter().filter(|node| node.id.as_str() != me);
    let links = others.flat_map(|node| &node.links);
    let links: Vec<SocketAddr> =
        links.filter_map(|link| Some(SocketAddr::new(link.parse().ok()?, port))).collect();
    // If a local daemon runs, this node has a cluster already, which a later step refuses.
    if links.is_empty() || Session::open(place).is_ok() {
        return Ok(());
    }
    let keys = match crm_daemon::load_keys(&place.authkeys()) {
        Ok(keys) => keys,
        Err(_) => {
            let text = crm_wire::generate(key_file::random()?);
            crm_wire::AuthKeys::parse("new keys", &text)
                .map_err(|error| Failure::failed(error.to_string()))?
        }
    };
    let tried = crm_daemon::probe_contact(keys, &NodeId::new(me), &links, port, PATIENCE);
    // Not fatal: the first node may be initialised before the network is up.
    let Ok(tried) = tried else { return Ok(()) };
    let (who, then) = match (tried.answered, tried.incompatible) {
        (Some(node), _) => (format!("node {node} answers"), "run `crm join` with its address here"),
        (None, Some(address)) => (
            format!("{address} sends heartbeats with a different key or for a different cluster"),
            "copy authkeys from there and run `crm join` with that address here",
        ),
        (None, None) => return Ok(()),
    };
    Err(Failure::refused(
        format!(
            "{who}: another node of {} has a cluster already, and a second one would run the same groups",
            cluster.name
        ),
        format!("{then}; to replace that cluster, stop crmd there first"),
    ))
}

fn first_configuration(args: &Init, node: &str) -> Result<String, Failure> {
    let cluster = match &args.cluster {
        Some(name) => name.clone(),
        None => ask("name of the cluster", "--cluster NAME")?,
    };
    let links = if args.link.is_empty() {
        let line = ask(
            "addresses of this node, one for each link, separated by spaces",
            "--link ADDRESS",
        )?;
        line.split_whitespace().map(str::to_owned).collect()
    } else {
        args.link.clone()
    };
    let protection = protection(args)?;
    let text = crm_config::draft(&cluster, node, &links, &protection)
        .map_err(|reason| Failure::usage(reason.to_string(), "nothing was written"))?;
    Ok(match args.port {
        Some(port) => text.replacen("heartbeat: {", &format!("heartbeat: {{port: {port}, "), 1),
        None => text,
    })
}

/// The fencing choice, from the options or from a prompt.
fn protection(args: &Init) -> Result<DraftProtection, Failure> {
    if let (Some(address), Some(watchdog)) = (&args.witness, &args.watchdog) {
        let (address, watchdog) = (address.clone(), watchdog.clone());
        return Ok(DraftProtection::Witness { address, watchdog });
    }
    let fencing = match &args.fencing {
        Some(fencing) => fencing.clone(),
        None => {
            say(
                "How should an unreachable node be fenced before its groups start elsewhere?\n\x20 a device    such as fence_ipmilan ip=10.1.0.1 lanplus=1 \
                 username=crm password_file=/etc/crm/alpha.ipmi\n\x20 a command   powers it off and confirms that: groups move after deadtime plus its \
                 time\n\x20 none        no fencing: groups with data wait for an operator\nWith a watchdog in each node and a witness instead: `crm init \
                 --witness ADDRESS --watchdog DEVICE`",
            );
            ask(
                "the device, the path of the command, or the word none",
                "--fencing DEVICE|COMMAND|none",
            )?
        }
    };
    if let Some(device) = fence_agent(&fencing)? {
        return Ok(DraftProtection::Device(device));
    }
    Ok(match fencing.as_str() {
        "none" => DraftProtection::None,
        command => {
            runnable(command)?;
            // Quoted, so that YAML keeps its spaces and colons.
            let quoted = command.replace('\'', "''");
            DraftProtection::Device(format!("{{agent: command, command: '{quoted}'}}"))
        }
    })
}

/// `fence_NAME KEY=VALUE ...` as a device of `cluster.yaml`. Any other text is a command.
fn fence_agent(text: &str) -> Result<Option<String>, Failure> {
    let is_name = |word: &str| {
        !word.is_empty()
            && word.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
    };
    let mut words = text.split_whitespace();
    let Some(agent) = words.next().filter(|word| word.starts_with("fence_") && is_name(word))
    else {
        return Ok(None);
    };
    let parameters = words.map(|word| word.split_once('=').filter(|(key, _)| is_name(key)));
    let Some(parameters) = parameters.collect::<Option<Vec<_>>>() else { return Ok(None) };
    if parameters.is_empty() {
        say(format!(
            "warning: {agent} without parameters is treated as a command; a fence agent is given as --fencing '{agent} ip=ADDRESS username=NAME password_file=FILE'"
        ));
        return Ok(None);
    }
    let mut device = format!("{{agent: {agent}");
    for (key, value) in parameters {
        if !crm_config::secrets_of(key, value).is_empty() {
            return Err(Failure::usage(
                format!("--fencing: `{key}` is a secret, and every user can read the arguments"),
                "put it into a file with mode 0600 and give password_file=FILE; nothing was written",
            ));
        }
        device.push_str(&format!(", {key}: '{}'", value.replace('\'', "''")));
    }
    Ok(Some(device + "}"))
}

/// Checks that the command's program exists: a device that cannot be called fences no node.
fn runnable(command: &str) -> Result<(), Failure> {
    let program = command.split_whitespace().next().unwrap_or_default();
    // A word with shell syntax cannot be checked here.
    if program.contains(|letter| "=$(){}<>|&;`'\"\\*?~#![".contains(letter)) {
        return Ok(());
    }
    let wanted = "name an executable file with --fencing, or `none`; nothing was written";
    if program.is_empty() || program.contains('/') && !program.starts_with('/') {
        let found = format!("--fencing: expected an absolute path, found {command:?}");
        return Err(Failure::usage(found, wanted));
    }
    let path = Path::new(program);
    let reason = if !program.starts_with('/') {
        let places = std::env::var_os("PATH").unwrap_or_default();
        if std::env::split_paths(&places).any(|place| is_executable(&place.join(program))) {
            return Ok(());
        }
        "there is no such program in PATH"
    } else if !path.exists() {
        "there is no such file"
    } else if !is_executable(path) {
        "it is not an executable file"
    } else {
        return Ok(());
    };
    Err(Failure::usage(format!("--fencing {program}: {reason}"), wanted))
}

/// Asks on the terminal; without one the option must be given.
fn ask(what: &str, option: &str) -> Result<String, Failure> {
    if !std::io::stdin().is_terminal() {
        return Err(Failure::usage(format!("{what}: not given"), format!("pass {option}")));
    }
    let mut err = std::io::stderr().lock();
    write!(err, "{what}: ").and_then(|()| err.flush())?;
    let mut line = String::new();
    std::io::stdin().lock().read_line(&mut line)?;
    let line = line.trim().to_owned();
    if line.is_empty() {
        return Err(Failure::usage(format!("{what}: nothing given"), format!("or pass {option}")));
    }
    Ok(line)
}
