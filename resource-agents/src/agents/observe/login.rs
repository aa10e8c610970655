//! The database account with which `oracle-role` logs in instead of SYSDBA.

use std::path::Path;

use crate::contract::{Failure, Parameters};
use crate::supervised::untrusted_paths;
use crate::supervised::user::User;

/// It has no `Debug`, so that the password cannot end up in a message.
pub(super) struct Login {
    name: String,
    password: String,
}

impl Login {
    /// The name of the account and the file with its password, if one is configured.
    pub(super) fn account(parameters: &Parameters) -> Result<Option<(&str, &str)>, Failure> {
        let given = (parameters.text("db_user"), parameters.text("db_password_file"));
        let (name, file) = match given {
            (None, None) => return Ok(None),
            (Some(name), Some(file)) => (name, file),
            _ => {
                return Err(Failure::configured(
                    "`db_user` and `db_password_file` belong together; set both or neither",
                ));
            }
        };
        if !name.chars().all(|c| c.is_ascii_alphanumeric() || "_$#".contains(c)) {
            return Err(Failure::configured(
                "`db_user` may contain only letters, digits, `_`, `$` and `#`",
            ));
        }
        Ok(Some((name, file)))
    }

    /// `None` if no account is configured.
    pub(super) fn read(parameters: &Parameters, user: &User) -> Result<Option<Login>, Failure> {
        let Some((name, file)) = Login::account(parameters)? else { return Ok(None) };
        let bytes = untrusted_paths::read(Path::new(file), MAX_FILE_SIZE, Some(&user.credentials))
            .map_err(|error| Failure::system(format!("cannot read {file}"), &error))?;
        let password = crm_text::password(&bytes)
            .map_err(|fault| Failure::configured(format!("{file} {fault}")))?;
        if password.is_empty() || password.contains(|c: char| c == '"' || c.is_control()) {
            return Err(Failure::configured(format!(
                "{file} must have the password of {name} in its first line, without double quotes"
            )));
        }
        Ok(Some(Login { name: name.to_owned(), password }))
    }

    /// The lines for the standard input of `sqlplus /nolog`. With `define` on, a `&` would start a variable.
    pub(super) fn statement(&self) -> String {
        format!("set define off\nconnect {}/\"{}\"\n", self.name, self.password)
    }

    /// Hides the password, because `sqlplus` may echo a line that it does not understand.
    pub(super) fn redact(&self, text: &str) -> String {
        text.replace(&self.password, "***")
    }
}

const MAX_FILE_SIZE: u64 = 4096;
