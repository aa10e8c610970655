//! One attempt to deliver an alert to one recipient. Delivery may hang, so it has a time limit.

use crate::variables::{arguments, variables};
use crate::{Alert, formats};
use crm_api::rfc3339;
use crm_config::{AlertSpec, AlertTo, Hook, HookHeaders, Redactor, secrets_of};
use crm_linux::child::{self, Finished};
use crm_linux::deadline::Deadline;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// How long a command, a mail server or a webhook may take.
const LIMIT: Duration = Duration::from_secs(30);

/// Why a delivery failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Undelivered {
    /// The reason contains no secret, so it may be logged.
    pub reason: String,
    /// The last lines that a command printed. They may repeat its token, so they are never logged.
    pub output: String,
}

impl From<String> for Undelivered {
    fn from(reason: String) -> Undelivered {
        Undelivered { reason, output: String::new() }
    }
}

/// Delivers the alert now.
///
/// # Errors
/// Why the delivery failed.
pub fn deliver(spec: &AlertSpec, alert: &Alert) -> Result<(), Undelivered> {
    match &spec.to {
        AlertTo::Command(line) => {
            let mut command = Command::new("/bin/sh");
            match is_bare_script(line) {
                true => command
                    .args(["-c", &format!("{line} \"$@\""), "crm-alert"])
                    .args(arguments(alert)),
                false => command.args(["-c", line, "crm-alert"]),
            };
            command.envs(variables(alert, spec.recipient.as_deref().unwrap_or_default()));
            let mut finished = run(command, "")?;
            let redactor = Redactor::of_secrets(secrets_of("command", line));
            let output = child::one_line(&redactor.redact(&std::mem::take(&mut finished.output)));
            let reason = format!("it failed: {}", finished.summary());
            finished.succeeded().ok_or(Undelivered { reason, output })
        }
        AlertTo::Mail(address) => {
            let program = std::env::var_os("CRM_SENDMAIL").unwrap_or("/usr/sbin/sendmail".into());
            let mut command = Command::new(program);
            command.args(["-t", "-oi"]);
            let mut finished = run(command, &mail(address, alert))?;
            finished.output = Redactor::of_secrets([]).redact(&finished.output);
            let reason = format!("sendmail failed: {}", finished.summary());
            finished.succeeded().ok_or(reason.into())
        }
        AlertTo::Webhook(to) => Ok(post(to, &spec.hook, alert)?),
    }
}

/// Returns when the server of a web hook has answered, and at once for any other recipient.
pub(crate) fn reach(spec: &AlertSpec) -> Result<(), String> {
    let AlertTo::Webhook(to) = &spec.to else { return Ok(()) };
    crm_http::reach(&value_or_file(to)?, LIMIT).map_err(|it| format!("the web hook failed: {it}"))
}

/// Whether the command line is the name of a program and nothing else.
fn is_bare_script(line: &str) -> bool {
    let is_quoted = |quote: char| {
        let inner = line.strip_circumfix(quote, quote);
        inner.is_some_and(|inner| !inner.contains(quote))
    };
    is_quoted('\'')
        || is_quoted('"')
        || !line.contains(|c: char| c.is_whitespace() || ";&|<>()`".contains(c))
}

fn post(to: &str, hook: &Hook, alert: &Alert) -> Result<(), String> {
    let url = value_or_file(to)?;
    if !url.starts_with("http://") && !url.starts_with("https://")
        || url.contains(char::is_whitespace)
    {
        return Err("expected one address that begins with https://".to_owned());
    }
    let routing_key = value_or_file(hook.routing_key.as_deref().unwrap_or_default())?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let headers = headers(&hook.headers)?;
    let post =
        |body: &serde_json::Value| crm_http::post_json(&url, &headers, &body.to_string(), LIMIT);
    let bodies = formats::bodies(hook.format, alert, &routing_key, now);
    bodies.iter().try_for_each(post).map_err(|problem| format!("the web hook failed: {problem}"))
}

/// The text itself, or the content of the file if it is a path.
fn value_or_file(text: &str) -> Result<String, String> {
    if !text.starts_with('/') {
        return Ok(text.to_owned());
    }
    let bytes = crm_text::read_bounded(text).map_err(|error| format!("{text}: {error}"))?;
    Ok(crm_text::decode(&bytes).trim().to_owned())
}

fn headers(headers: &HookHeaders) -> Result<Vec<(String, String)>, String> {
    let file = match headers {
        HookHeaders::Listed(all) => return Ok(all.clone()),
        HookHeaders::File(file) => file,
    };
    let text = value_or_file(file)?;
    let header = |line: &str| {
        let parts = line
            .split_once(':')
            .map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned()));
        parts.ok_or_else(|| format!("{file}: expected `Name: value` in every line"))
    };
    text.lines().filter(|line| !line.trim().is_empty()).map(header).collect()
}

fn mail(address: &str, alert: &Alert) -> String {
    let subject: String = alert
        .subject()
        .chars()
        .map(|c| if c.is_ascii() && !c.is_ascii_control() { c } else { '?' })
        .collect();
    let more = match &alert.group {
        Some(group) => format!("crm status; crm why {group}"),
        None => "crm status".to_owned(),
    };
    format!(
        "To: {address}\nSubject: {subject}\nAuto-Submitted: auto-generated\nMIME-Version: 1.0\n\
         Content-Type: text/plain; charset=utf-8\nContent-Transfer-Encoding: 8bit\n\n{}\n\nat {}\nKey: {}\nMore: {more}\n",
        alert.text,
        rfc3339(alert.at),
        alert.key
    )
}

/// Runs a program. At the time limit it is killed with its children.
fn run(mut command: Command, input: &str) -> Result<Finished, String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let deadline = Deadline::after(LIMIT);
    child::input_file(input)
        .and_then(|input| child::run_with_input(command.process_group(0), input, deadline, 0))
        .map(|(finished, _)| finished)
        .map_err(|error| format!("{name} cannot be started: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_program_s_name_is_a_bare_script() {
        for line in ["/etc/page", "page", "'/etc/my page'", "$HOME/page"] {
            assert!(is_bare_script(line), "{line}");
        }
        for line in ["/etc/page -v", "date>/tmp/x", "a;b", "'a' 'b'", "if a; then b; fi"] {
            assert!(!is_bare_script(line), "{line}");
        }
    }

    #[test]
    fn what_may_be_logged_has_no_token_of_a_command() {
        let spec =
            &crm_config::alerts("alerts: [command: 'T=hunter2 sh -xc \"false hunter2\"']")[0];
        let failed = deliver(spec, &Alert::test("shop", None, Duration::ZERO)).unwrap_err();
        assert!(failed.output.contains("hunter2") && failed.reason.contains("exit code 1"));
        assert!(!format!("{} {}", spec.to, failed.reason).contains("hunter2"));
    }
}
