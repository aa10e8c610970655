//! The `crm-agent` program: finds the agent and the action in the arguments, runs it and reports a failure.

use std::ffi::OsString;
use std::io::Write;
use std::path::Path;

use crate::builtin::{self, builtin_names, is_builtin};
use crate::contract::fd3_writer::Channel;
use crate::contract::{Action, Call, Context, Exit, Failure, Outcome, Parameters};
use crate::health_checks::{as_user, http};
use crate::ocf::{TOOLS, tools};
use crate::shared::{slow_status, syscall};

/// The whole program. Call it first thing in `main`, with all arguments, while the process has
/// one thread: descriptor 3 is taken over, and children are forked.
///
/// Returns the exit code.
pub fn main_from_args(args: Vec<OsString>) -> i32 {
    let inherited = syscall::inherited_channel();
    let args: Vec<String> =
        args.into_iter().map(|arg| arg.to_string_lossy().into_owned()).collect();
    let mut channel = match (args.as_slice(), inherited) {
        ([_, word], Some(answers)) if word == http::SUBCOMMAND => return http::main(answers),
        ([_, word, user, command], inherited) if word == as_user::SUBCOMMAND => {
            return as_user::main(user, command, &Channel::new(inherited));
        }
        (_, inherited) => Channel::new(inherited),
    };
    if let Some((own, rest)) = args.split_first()
        && let Some(tool) = TOOLS.iter().find(|tool| Path::new(own).ends_with(tool))
    {
        return tools::main(tool, rest);
    }
    match run(&args, &mut channel) {
        Ok(()) => Exit::Ok.code(),
        Err(failure) => {
            channel.reason(&failure.reason);
            if failure.shortage {
                channel.attribute("shortage", "yes");
            }
            if let Some(what) = failure.silent {
                channel.attribute("silent", what.as_str());
            }
            if failure.outside {
                channel.attribute("outside", &failure.reason);
            }
            let _ = writeln!(std::io::stderr(), "{}", failure.reason);
            failure.exit.code()
        }
    }
}

fn run(args: &[String], channel: &mut Channel) -> Outcome {
    let wrong_call = |reason: String| Failure::new(Exit::Arguments, reason);
    let (name, rest) = split(args)?;
    let agent = builtin::find(&name).ok_or_else(|| {
        wrong_call(format!("there is no agent `{name}`; there are {}", builtin_names().join(", ")))
    })?;
    let meta = (agent.meta_data)();
    let (word, options) = rest
        .split_first()
        .ok_or_else(|| wrong_call(format!("usage: crm-agent {name} ({ACTIONS})")))?;
    let action = Action::parse(word);
    if action.is_none() && meta.action(word).is_none() {
        let reason = format!("`{name}` has no action `{word}`; it has {ACTIONS}");
        return Err(Failure::new(Exit::Unimplemented, reason));
    }
    if action == Some(Action::MetaData) {
        let text = match options {
            [] => meta.to_json() + "\n",
            [option] if option == "--xml" => meta.to_xml(),
            _ => return Err(wrong_call("`meta-data` takes nothing but `--xml`".to_owned())),
        };
        // Ignore a closed pipe.
        let _ = std::io::stdout().write_all(text.as_bytes());
        return Ok(());
    }
    if let Some(option) = options.first() {
        return Err(wrong_call(format!(
            "`{word}` takes no arguments, found {option:?}; parameters are CRM_ variables"
        )));
    }
    let variable = |name: &str| std::env::var_os(name)?.into_string().ok();
    let given = Parameters::read(&meta, variable);
    let mut call = Call {
        action: action.unwrap_or(Action::Status),
        context: Context::read(&name, variable, &given)?,
        parameters: Parameters::checked(&meta, given)?,
        // Moved, not duplicated: a child that outlives the action must be able to close the descriptor.
        channel: std::mem::replace(channel, Channel::new(None)),
    };
    let outcome = match action {
        Some(_) => slow_status::run(&mut call, agent.run),
        None => (agent.run_optional)(word, &call),
    };
    if let (Some(Action::Status), Ok(()), Some(setting)) = (action, &outcome, agent.listen_setting)
    {
        crate::supervised::reachability::report(&call, setting);
    }
    *channel = call.channel;
    outcome
}

/// Splits off the agent's name from the remaining arguments. The program's name may be the agent's
/// name.
fn split(args: &[String]) -> Result<(String, &[String]), Failure> {
    let own = args
        .first()
        .and_then(|path| Path::new(path).file_name())
        .and_then(|name| name.to_str())
        .unwrap_or_default();
    let rest = args.get(1..).unwrap_or_default();
    if is_builtin(own) {
        return Ok((own.to_owned(), rest));
    }
    match rest.split_first() {
        Some((name, rest)) => Ok((name.clone(), rest)),
        None => Err(Failure::new(
            Exit::Arguments,
            format!("usage: crm-agent ({}) ({ACTIONS})", builtin_names().join("|")),
        )),
    }
}

const ACTIONS: &str = "start|stop|status|validate|meta-data";

#[cfg(test)]
mod tests {
    use super::*;

    fn args(words: &[&str]) -> Vec<String> {
        words.iter().map(|word| (*word).to_owned()).collect()
    }

    #[test]
    fn the_name_comes_from_the_link_or_from_the_first_argument() {
        for words in [&["/usr/lib/crm/vip", "start"][..], &["crm-agent", "vip", "start"]] {
            let words = args(words);
            let (name, rest) = split(&words).expect("split");
            assert_eq!((name.as_str(), rest), ("vip", &args(&["start"])[..]));
        }
    }

    #[test]
    fn every_wrong_call_has_its_code() {
        for (words, exit) in [
            (&["crm-agent"][..], Exit::Arguments),
            (&[], Exit::Arguments),
            (&["crm-agent", "vip"], Exit::Arguments),
            (&["crm-agent", "nothing", "start"], Exit::Arguments),
            (&["crm-agent", "vip", "dance"], Exit::Unimplemented),
            (&["crm-agent", "vip", "start", "now"], Exit::Arguments),
            (&["crm-agent", "vip", "meta-data", "--yaml"], Exit::Arguments),
            (&["crm-agent", "vip", "start"], Exit::Configured),
        ] {
            let failure = run(&args(words), &mut Channel::new(None)).expect_err("refused");
            assert_eq!(failure.exit, exit, "{words:?}: {failure}");
        }
    }
}
