//! Removes known secrets from a child's output. Programs echo their parameters unasked, and an
//! agent's last line ends up in the status, the events and the log of every node.

use super::fd3_reader::Fd3Reader;
use crate::masking::Masking;
use crm_collections::SortedMap;
use crm_config::{SecretFile, secrets_in, secrets_of};
use crm_core::data::operation::{Action, Operation};
use crm_core::model::Resource;
use std::time::Duration;

/// The attributes that hold sentences, without a number such as that of `risk_0`.
const MESSAGES: &str = "busy degraded frozen in_use misnamed needs_restart note outside problem query repair risk \
    settings_fault unchecked unfit warning wrong_replica";

/// How long a result waits for a file of secrets whose disk hangs.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// Reads the files of secrets. Call it before masking the output of a program with these
/// parameters.
pub(in crate::executor) async fn read_secret_files(
    params: &SortedMap<String, String>,
    masking: &Masking,
) {
    masking.read_files(SecretFile::among(params), READ_TIMEOUT).await;
}

fn is_message(attribute: &str) -> bool {
    let name = attribute.trim_end_matches(|it: char| it.is_ascii_digit() || it == '_');
    MESSAGES.split(' ').any(|it| it == name)
}

/// Masks the secrets of one program, and those of the whole configuration and its files.
#[derive(Clone, Debug)]
pub(crate) struct Redactor(crm_config::Redactor);

impl Redactor {
    /// For a program with these parameters. They may come from a password file or an earlier
    /// configuration.
    pub(crate) fn of(params: &SortedMap<String, String>, masking: &Masking) -> Redactor {
        Redactor::new(secrets_in(params), masking)
    }

    pub(in crate::executor) fn of_resource(resource: &Resource, masking: &Masking) -> Redactor {
        let in_arguments = secrets_of("args", &resource.args.join(" "));
        Redactor::new([secrets_in(&resource.params), in_arguments].concat(), masking)
    }

    /// For a call that has ended. A status check that has printed nothing reads no files.
    pub(in crate::executor) async fn of_call(
        operation: &Operation,
        (output, fd3): (&str, &Fd3Reader),
        masking: &Masking,
    ) -> Redactor {
        let is_quiet = output.is_empty()
            && fd3.reason.is_none()
            && !fd3.attributes.keys().any(|name| is_message(name) || name == "said");
        if operation.action != Action::Status || !is_quiet {
            read_secret_files(&operation.spec.params, masking).await;
        }
        Redactor::of_resource(&operation.spec, masking)
    }

    pub(in crate::executor) fn of_command(command: &str, masking: &Masking) -> Redactor {
        Redactor::new(secrets_of("command", command), masking)
    }

    fn new(secrets: Vec<String>, masking: &Masking) -> Redactor {
        Redactor(masking.current().known.clone().with(secrets))
    }

    /// Replaces the secrets in `text`. If `is_cut`, the text may start in the middle of a secret.
    pub(crate) fn redact(&self, text: String, is_cut: bool) -> String {
        if text.is_empty() { text } else { self.0.redact_tail(&text, is_cut) }
    }

    /// Redacts the reason and the sentences among the attributes. The cluster decides on the other
    /// attributes, such as roles, positions and node names, so those are masked only when a client
    /// asks for the status.
    pub(in crate::executor) fn redact_messages(&self, fd3: &mut Fd3Reader) {
        fd3.reason = fd3.reason.take().map(|text| self.0.redact(&text));
        for (name, text) in &mut fd3.attributes {
            if is_message(name) {
                *text = self.0.redact(text);
            } else if let Some((answer, why)) = text.split_once(' ').filter(|_| name == "eligible")
            {
                *text = format!("{answer} {}", self.0.redact(why));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_secrets_are_masked() {
        let command = "SSHPASS=tiger /bin/db --user mysql --token 'Pu7ma' dev eth1";
        let redactor = Redactor::of_command(command, &Masking::default());
        assert_eq!(redactor.0.redact("/etc/mysql eth1: tiger Pu7ma"), "/etc/mysql eth1: *** ***");
    }

    #[test]
    fn a_reader_masks_what_the_daemon_configures_later() {
        let daemon = Masking::default();
        let reader = daemon.clone();
        let redacted = || Redactor::of_command("true", &reader).0.redact("Pu7ma hunter2");

        daemon.configure(&"checks: {c: {command: a Pu7ma --password hunter2}}".into());
        assert_eq!(redacted(), "Pu7ma ***");
    }

    #[test]
    fn a_password_changes_no_attribute_that_the_cluster_decides_on() {
        let mut fd3 = Fd3Reader::default();
        fd3.feed(b"attribute eligible no primary\nattribute position 16/B3\n");
        fd3.feed(b"attribute risk_0 login primary\nattribute role primary\n");
        let secrets = ["primary", "no", "16"].map(str::to_owned).into();
        Redactor::new(secrets, &Masking::default()).redact_messages(&mut fd3);
        assert_eq!(
            Vec::from_iter(fd3.attributes.values()),
            ["no ***", "16/B3", "login ***", "primary"]
        );
    }
}
