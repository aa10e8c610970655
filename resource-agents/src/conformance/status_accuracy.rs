//! Checks that `status` and `stop` tell the truth. Four kinds of mistake can put one disk on two
//! nodes:
//! 1. looking for a resource by a name that now refers to something else;
//! 2. recognising a process by properties that it can lose;
//! 3. trusting a script's answer instead of checking its processes;
//! 4. accepting an answer from another server.
//!
//! These checks cover what can be tested on any agent, using only what the agent itself started.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::Verdict;
use super::checks::Suite;
use super::side_effects::{self, Adoption, Footprint};
use crate::contract::deadline::{Deadline, Pause};
use crate::contract::{Exit, Failure};
use crate::metadata::parse_address;
use crate::metadata::{Kind, MetaData, Parameter};

/// Long enough for five ARP announcements, one second apart.
const HELPERS_END_WITHIN: Duration = Duration::from_secs(7);

/// The resource is stopped before and after.
pub(super) fn run(suite: &mut Suite<'_>, meta: Option<&MetaData>) {
    let _adoption = Adoption::begin();
    let tried = begin(suite, meta).and_then(|()| {
        check_killed(suite)?;
        check_lost_state(suite)?;
        check_interrupted_start(suite)
    });
    if let Err(failure) = tried {
        suite.add("this machine's processes can be inspected", Verdict::Failed(failure.reason), 0);
    }
}

/// Checks that another instance is not reported as running, and that a stop leaves nothing.
fn begin(suite: &mut Suite<'_>, meta: Option<&MetaData>) -> Result<(), Failure> {
    let another = meta.and_then(|meta| another(meta, suite.parameters()));
    let is_there = another.as_ref().is_some_and(|(_, given)| reports_running(suite, given));
    let before = Footprint::now()?;
    suite.expect("it starts once more", "start", &[Exit::Ok]);
    let made = Footprint::now()?.since(&before);
    let name = "status of another one does not take its answer";
    match &another {
        None => suite.skip(name, "it has no parameter that tells two of them apart"),
        Some((what, _)) if is_there => suite.skip(name, &format!("one with {what} runs here")),
        Some((what, given)) if reports_running(suite, given) => {
            let why = format!("`status` says that one with {what} runs, but it was never started");
            suite.add(name, Verdict::Failed(why), 0);
        }
        Some(_) => suite.add(name, Verdict::Passed, 0),
    }
    suite.expect("and stops", "stop", &[Exit::Ok]);
    nothing_left(suite, "nothing of it is left after its stop", &before, &made)
}

/// Kills all processes of the resource, and checks that `status` notices.
fn check_killed(suite: &mut Suite<'_>) -> Result<(), Failure> {
    let name = "status notices that its processes have died";
    let before = Footprint::now()?;
    suite.expect("it starts after that stop", "start", &[Exit::Ok]);
    if !Footprint::now()?.since(&before).has_processes() {
        suite.skip(name, "its start leaves no process that could be seen here");
        return Ok(());
    }
    side_effects::kill_since(&before)?;
    let deadline = Deadline::after(NOTICES_WITHIN);
    let mut pause = Pause::slow();
    let verdict = loop {
        let given = suite.parameters().clone();
        // A supervisor may have restarted it.
        if !reports_running(suite, &given) || Footprint::now()?.since(&before).has_processes() {
            break Verdict::Passed;
        }
        if !pause.sleep(deadline) {
            break Verdict::Failed(
                "`status` says that it runs, and no process of it lives".to_owned(),
            );
        }
    };
    let stopped = suite.expect("what has died is stopped", "stop", &[Exit::Ok]);
    if verdict != Verdict::Passed && stopped && leaves_only_helpers(suite)? {
        suite.skip(name, "its start leaves only helpers that end by themselves");
    } else {
        suite.add(name, verdict, 0);
    }
    Ok(())
}

/// An address agent leaves a process that sends ARP for a moment. Killing that does not stop the
/// resource.
fn leaves_only_helpers(suite: &mut Suite<'_>) -> Result<bool, Failure> {
    let before = Footprint::now()?;
    suite.expect("it starts and is left alone", "start", &[Exit::Ok]);
    let (deadline, mut pause) = (Deadline::after(HELPERS_END_WITHIN), Pause::slow());
    while Footprint::now()?.since(&before).has_processes() && pause.sleep(deadline) {}
    let ended = !Footprint::now()?.since(&before).has_processes();
    suite.expect("and stops after that", "stop", &[Exit::Ok]);
    Ok(ended)
}

/// Removes the state directory while the resource runs.
fn check_lost_state(suite: &mut Suite<'_>) -> Result<(), Failure> {
    let name = "without its state directory it is still known to run";
    let before = Footprint::now()?;
    suite.expect("it starts after its death", "start", &[Exit::Ok]);
    let made = Footprint::now()?.since(&before);
    let directory = suite.state_dir().to_owned();
    let aside = match set_aside(&directory) {
        Ok(Some(aside)) => aside,
        Ok(None) => {
            suite.skip(name, "it keeps nothing there");
            suite.expect("and stops again", "stop", &[Exit::Ok]);
            return Ok(());
        }
        Err(error) => return Err(Failure::system(directory.display(), &error)),
    };
    suite.expect(name, "status", &[Exit::Ok, Exit::Generic]);
    suite.expect("without its state directory it stops", "stop", &[Exit::Ok]);
    let outcome = nothing_left(suite, "and nothing of it is left", &before, &made);
    // Restore the directory, which the following checks may need.
    let _ = fs::remove_dir_all(&directory);
    let _ = fs::rename(&aside, &directory);
    suite.expect("with its old state directory it stops too", "stop", &[Exit::Ok]);
    outcome
}

/// Kills a start halfway, as the daemon does at the timeout.
fn check_interrupted_start(suite: &mut Suite<'_>) -> Result<(), Failure> {
    let before = Footprint::now()?;
    let took = suite.start_took().unwrap_or(FIRST_CUT);
    let mut made = Footprint::default();
    for part in [4, 2] {
        suite.call_and_kill("start", (took / part).max(SHORTEST_CUT));
        made = Footprint::now()?.since(&before);
        side_effects::kill_since(&before)?;
        suite.expect("stop after a start that was killed", "stop", &[Exit::Ok]);
    }
    // Give anything that continues in the background time to show.
    std::thread::sleep(GOES_ON_WITHIN);
    nothing_left(suite, "nothing goes on after it", &before, &made)?;
    suite.expect("and it does not run", "status", &[Exit::NotRunning]);
    Ok(())
}

fn nothing_left(
    suite: &mut Suite<'_>,
    name: &str,
    before: &Footprint,
    made: &Footprint,
) -> Result<(), Failure> {
    let left = made.left(before)?;
    let verdict = match left.as_slice() {
        [] => Verdict::Passed,
        left => {
            Verdict::Failed(format!("`stop` said that it is done, and left: {}", left.join(", ")))
        }
    };
    suite.add(name, verdict, 0);
    Ok(())
}

fn reports_running(suite: &Suite<'_>, given: &BTreeMap<String, String>) -> bool {
    let another = given != suite.parameters();
    suite.status(given, another).is_some_and(|exit| exit == Exit::Ok)
}

/// The parameters of an instance that does not exist, made by changing all unique parameters.
fn another(
    meta: &MetaData,
    given: &BTreeMap<String, String>,
) -> Option<(String, BTreeMap<String, String>)> {
    let unique = || meta.parameters.iter().filter(|parameter| parameter.unique);
    let changes: Vec<(String, String)> =
        unique().filter_map(|one| changed(one, given.get(&one.name)?)).collect();
    let (name, value) = changes.first()?.clone();
    let mut another = given.clone();
    another.extend(changes);
    // Also set unique paths that have a default, or both instances might share their data
    // directory.
    let places = unique().filter(|one| one.kind == Kind::Path && !given.contains_key(&one.name));
    another.extend(places.map(|one| (one.name.clone(), format!("/nowhere/{}", one.name))));
    Some((format!("`{name}: {value}`"), another))
}

fn changed(parameter: &Parameter, value: &str) -> Option<(String, String)> {
    let value = match parameter.kind {
        Kind::Path | Kind::String if parameter.values.is_empty() => format!("{value}-another"),
        Kind::Address => {
            let (address, prefix) = parse_address(value)?;
            let prefix = prefix.map(|prefix| format!("/{prefix}")).unwrap_or_default();
            let address = match address {
                std::net::IpAddr::V4(v4) => std::net::Ipv4Addr::from(v4.to_bits() ^ 1).to_string(),
                std::net::IpAddr::V6(v6) => std::net::Ipv6Addr::from(v6.to_bits() ^ 1).to_string(),
            };
            format!("{address}{prefix}")
        }
        _ => return None,
    };
    Some((parameter.name.clone(), value))
}

/// Replaces the directory with an empty one and returns the old one's new path. `None` if it was
/// empty.
fn set_aside(directory: &Path) -> io::Result<Option<PathBuf>> {
    let is_empty = match fs::read_dir(directory) {
        Ok(mut entries) => entries.next().is_none(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => true,
        Err(error) => return Err(error),
    };
    if is_empty {
        return Ok(None);
    }
    let mut aside = directory.as_os_str().to_owned();
    aside.push(".aside");
    let aside = PathBuf::from(aside);
    fs::rename(directory, &aside)?;
    fs::create_dir(directory)?;
    Ok(Some(aside))
}

const NOTICES_WITHIN: Duration = Duration::from_secs(10);
const GOES_ON_WITHIN: Duration = Duration::from_secs(1);
const FIRST_CUT: Duration = Duration::from_millis(100);
const SHORTEST_CUT: Duration = Duration::from_millis(2);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_instance_differs_in_its_unique_parameters() {
        let meta = crate::meta_data("vip").expect("builtin");
        let given = |value: &str| BTreeMap::from([("address".to_owned(), value.to_owned())]);
        let changed =
            |value| another(&meta, &given(value)).map(|(_, given)| given["address"].clone());
        assert_eq!(changed("192.0.2.7/32").as_deref(), Some("192.0.2.6/32"));
        assert_eq!(changed("2001:db8::7").as_deref(), Some("2001:db8::6"));
        let meta = crate::meta_data("mysql").expect("builtin");
        let given = BTreeMap::from([("datadir".to_owned(), "/srv/db".to_owned())]);
        assert_eq!(another(&meta, &given).expect("unique").1["datadir"], "/srv/db-another");
        assert!(another(&meta, &BTreeMap::new()).is_none());
        let meta = crate::meta_data("samba").expect("builtin");
        let given = BTreeMap::from([("config".to_owned(), "/srv/smb.conf".to_owned())]);
        let (_, another) = another(&meta, &given).expect("unique");
        assert_eq!(another["config"], "/srv/smb.conf-another");
        assert_eq!(another["state"], "/nowhere/state", "its databases lie beside the first one's");
    }
}
