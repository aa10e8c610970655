//! Who may read: the TLS settings and the logins of `--web.config.file`.
//!
//! A thread watches the file and those that it names. A change takes effect as a whole or not at
//! all, so a faulty or half-written renewal leaves the previous certificate and users in force.

mod files;
#[cfg(test)]
mod tests;
mod tls;
mod users;

pub(crate) use users::Login;

use crm_config::web::Located;
use files::Files;
use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use users::Users;

/// How often the files are read. A change counts once two readings agree.
const POLL: Duration = Duration::from_secs(1);

/// The policy in force. The default serves plain HTTP to everyone.
#[derive(Clone, Default)]
pub struct Access(Arc<Mutex<Arc<Policy>>>);

/// Why the configuration cannot be used: one line for each fault, which names its position.
#[derive(Debug)]
pub struct AccessError(String);

/// What one version of the files prescribes.
#[derive(Default)]
pub(crate) struct Policy {
    pub(crate) tls: Option<Arc<rustls::ServerConfig>>,
    requires_client_certificate: bool,
    /// `None` if no login is needed.
    pub(crate) users: Option<Arc<Users>>,
    pub(crate) headers: HeaderMap,
}

impl Access {
    /// Reads the configuration, and follows its changes from now on. `log` gets their results.
    ///
    /// # Errors
    /// The file, or one that it names, cannot be used.
    pub fn watch(path: &Path, log: fn(&str)) -> Result<Access, AccessError> {
        let mut watcher = Watcher::start(path)?;
        let access = watcher.access.clone();
        let follow = move || {
            loop {
                std::thread::sleep(POLL);
                match watcher.poll() {
                    Some(Ok(())) => log(&format!("reloaded {}", watcher.path.display())),
                    Some(Err(error)) => log(&format!(
                        "warning: {error}\nthe previous certificate and users stay in force"
                    )),
                    None => {}
                }
            }
        };
        let thread = std::thread::Builder::new().name("web-config".to_owned()).spawn(follow);
        thread.map_err(|error| AccessError(format!("cannot start a thread: {error}")))?;
        Ok(access)
    }

    #[must_use]
    pub fn has_tls(&self) -> bool {
        self.policy().tls.is_some()
    }

    #[must_use]
    pub fn requires_login(&self) -> bool {
        self.policy().users.is_some()
    }

    #[must_use]
    pub fn requires_client_certificate(&self) -> bool {
        self.policy().requires_client_certificate
    }

    pub(crate) fn policy(&self) -> Arc<Policy> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl AccessError {
    fn at<T>(setting: &Located<T>, fault: impl fmt::Display) -> AccessError {
        AccessError(format!("{}: {fault}", setting.place))
    }
}

impl fmt::Display for AccessError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for AccessError {}

impl Policy {
    fn load(path: &Path, files: &mut Files) -> Result<Policy, AccessError> {
        let bytes = files.read(path).map_err(AccessError)?;
        let name = path.display().to_string();
        let config = crm_config::web::parse(&name, &crm_text::decode(&bytes))
            .map_err(|faults| AccessError(faults.join("\n")))?;

        let directory = path.parent().unwrap_or(path);
        let tls = config.tls.as_ref().map(|tls| tls::server_config(tls, directory, files));
        let clients = config.tls.as_ref().and_then(|tls| tls.clients.as_ref());
        Ok(Policy {
            tls: tls.transpose()?.map(Arc::new),
            requires_client_certificate: clients.is_some_and(|clients| clients.are_required),
            users: Users::new(config.users)?.map(Arc::new),
            headers: config.headers.iter().map(header).collect::<Result<_, _>>()?,
        })
    }

    /// The protection that this policy has and `next` lacks. A truncated file is still valid YAML,
    /// so only a restart may remove one.
    fn protection_lost_by(&self, next: &Policy) -> Option<&'static str> {
        if self.tls.is_some() && next.tls.is_none() {
            Some("TLS")
        } else if self.users.is_some() && next.users.is_none() {
            Some("a login")
        } else if self.requires_client_certificate && !next.requires_client_certificate {
            Some("client certificates")
        } else {
            None
        }
    }
}

fn header(
    (name, value): &(String, Located<String>),
) -> Result<(HeaderName, HeaderValue), AccessError> {
    let parsed = name.parse().ok().zip(value.value.trim().parse().ok());
    parsed.ok_or_else(|| AccessError::at(value, format!("`{name}` must be one line of text")))
}

struct Watcher {
    path: PathBuf,
    access: Access,
    /// The files as the last attempt to load them found them, whether it succeeded or not.
    tried: Files,
    /// The files at the last poll.
    polled: Files,
}

impl Watcher {
    fn start(path: &Path) -> Result<Watcher, AccessError> {
        let mut tried = Files::default();
        let policy = Policy::load(path, &mut tried)?;
        let access = Access(Arc::new(Mutex::new(Arc::new(policy))));
        Ok(Watcher { path: path.to_owned(), access, tried, polled: Files::default() })
    }

    /// Reloads if the files have changed, and have then stayed the same since the last poll.
    fn poll(&mut self) -> Option<Result<(), AccessError>> {
        let before = std::mem::replace(&mut self.polled, self.tried.read_again());
        (self.polled != self.tried && self.polled == before).then(|| self.reload())
    }

    fn reload(&mut self) -> Result<(), AccessError> {
        self.tried = Files::default();
        let next = Policy::load(&self.path, &mut self.tried)?;
        if let Some(protection) = self.access.policy().protection_lost_by(&next) {
            return Err(AccessError(format!(
                "{} no longer requires {protection}; if you mean that, restart crm web",
                self.path.display()
            )));
        }
        *self.access.0.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(next);
        Ok(())
    }
}
