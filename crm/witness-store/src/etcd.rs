//! etcd 3.4 or later, through the JSON gateway that every member serves on its client port.

use crate::failure::quoted;
use crate::files::{self, TlsFiles};
use crate::transport::{Attempt, Transport};
use crate::{Failure, FailureKind, Item, Store, Version, Versioned, Write, lock};
use base64ct::{Base64, Encoding};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Instant;
use zeroize::Zeroizing;

// The status codes of gRPC.
const INVALID_ARGUMENT: u64 = 3;
const PERMISSION_DENIED: u64 = 7;
const RESOURCE_EXHAUSTED: u64 = 8;
const FAILED_PRECONDITION: u64 = 9;
const UNAUTHENTICATED: u64 = 16;

pub(crate) struct Etcd {
    transport: Transport,
    key: String,
    credentials_file: Option<PathBuf>,
    session: Mutex<Option<Arc<Session>>>,
}

struct Session {
    /// The body of the request that has opened the session.
    login: Zeroizing<String>,
    /// `None` if etcd has authentication switched off.
    token: Option<Zeroizing<String>>,
}

/// An error response of etcd.
struct Refusal {
    code: Option<u64>,
    failure: Failure,
}

impl Etcd {
    pub(crate) fn new(
        endpoints: Vec<String>,
        key: String,
        tls: TlsFiles,
        credentials_file: Option<PathBuf>,
    ) -> Etcd {
        let transport = Transport::new(endpoints, tls);
        Etcd { transport, key, credentials_file, session: Mutex::default() }
    }

    /// The gateway takes and returns all bytes in Base64.
    fn key_of(&self, item: Item) -> String {
        Base64::encode_string(format!("{}{}", self.key, item.suffix()).as_bytes())
    }

    fn call(&self, path: &str, request: &Value, deadline: Instant) -> Result<Value, Failure> {
        let login = self.credentials_file.as_deref().map(read_login).transpose()?;
        let request = request.to_string();
        self.transport.call(deadline, |attempt| {
            let Some(login) = &login else {
                return post(attempt, path, None, &request)?.map_err(|refusal| refusal.failure);
            };
            let session = lock(&self.session).clone();
            if let Some(session) = session.filter(|session| session.login == *login) {
                match post(attempt, path, session.token.as_deref(), &request)? {
                    // The token has expired, or the users and roles have changed.
                    Err(refusal) if refusal.failure.kind == FailureKind::Denied => {}
                    answer => return answer.map_err(|refusal| refusal.failure),
                }
            }
            let session = Arc::new(authenticate(attempt, login)?);
            *lock(&self.session) = Some(session.clone());
            post(attempt, path, session.token.as_deref(), &request)?.map_err(|it| it.failure)
        })
    }
}

impl Store for Etcd {
    fn read(&self, item: Item, deadline: Instant) -> Result<Option<Versioned>, Failure> {
        // A range is linearizable unless the request says `serializable`.
        let response = self.call("kv/range", &json!({"key": self.key_of(item)}), deadline)?;
        value_in(&response)
    }

    fn probe(&self, deadline: Instant) -> Result<Option<Versioned>, Failure> {
        // A transaction without a condition never takes the branch `failure`, but etcd checks its quota and the rights for both.
        let get = json!({"request_range": {"key": self.key_of(Item::Vote)}});
        let put = json!({"request_put": {"key": self.key_of(Item::Scratch)}});
        let response =
            self.call("kv/txn", &json!({"success": [get], "failure": [put]}), deadline)?;
        let range = &response["responses"][0]["response_range"];
        if range.is_object() { value_in(range) } else { Err(not_etcd()) }
    }

    fn write(
        &self,
        item: Item,
        value: &[u8],
        expected: Option<&Version>,
        deadline: Instant,
    ) -> Result<Write, Failure> {
        let key = self.key_of(item);
        let condition = match expected.map(|Version(old)| Base64::encode_string(old)) {
            Some(old) => json!({"key": key, "target": "VALUE", "result": "EQUAL", "value": old}),
            None => {
                json!({"key": key, "target": "CREATE", "result": "EQUAL", "create_revision": "0"})
            }
        };
        let encoded = Base64::encode_string(value);
        let put = json!({"request_put": {"key": key, "value": encoded}});
        let get = json!({"request_range": {"key": key}});
        let request = json!({"compare": [condition], "success": [put], "failure": [get]});
        let response = self.call("kv/txn", &request, deadline)?;
        // If one member has written the value and lost the answer, the next one reports a conflict with that very value.
        let found = response["responses"][0]["response_range"]["kvs"][0]["value"].as_str();
        let is_written = response["succeeded"] == true || found == Some(encoded.as_str());
        Ok(if is_written { Write::Done(Version(value.to_vec())) } else { Write::Conflict })
    }
}

fn value_in(range: &Value) -> Result<Option<Versioned>, Failure> {
    let found = &range["kvs"][0];
    if found.is_null() {
        return Ok(None);
    }
    // The gateway leaves out empty values.
    let value = Base64::decode_vec(found["value"].as_str().unwrap_or_default());
    let value = value.map_err(|_| not_etcd())?;
    Ok(Some(Versioned { version: Version(value.clone()), value }))
}

fn authenticate(attempt: &Attempt<'_>, login: &Zeroizing<String>) -> Result<Session, Failure> {
    let token = match post(attempt, "auth/authenticate", None, login)? {
        Ok(response) => Some(response["token"].as_str().ok_or_else(not_etcd)?.to_owned().into()),
        Err(Refusal { code: Some(FAILED_PRECONDITION), .. }) => None,
        Err(Refusal { failure, .. }) => return Err(without_password(failure, login)),
    };
    Ok(Session { login: login.clone(), token })
}

/// A proxy in front of etcd may quote the request that it refuses.
fn without_password(failure: Failure, login: &str) -> Failure {
    let login: Value = serde_json::from_str(login).unwrap_or_default();
    let password = quoted(login["password"].as_str().unwrap_or_default());
    match password.is_empty() {
        true => failure,
        false => failure.kind.because(failure.detail.replace(&password, "***")),
    }
}

fn post(
    attempt: &Attempt<'_>,
    path: &str,
    token: Option<&String>,
    request: &str,
) -> Result<Result<Value, Refusal>, Failure> {
    // With `hasleader`, a member that has lost its leader refuses at once instead of waiting for one.
    let mut headers =
        vec![("content-type", "application/json"), ("grpc-metadata-hasleader", "true")];
    headers.extend(token.map(|token| ("authorization", token.as_str())));
    let url = format!("{}/v3/{path}", attempt.url.trim_end_matches('/'));
    let response = attempt.send("POST", &url, &headers, request.as_bytes())?;
    let body: Value = serde_json::from_slice(response.body()).unwrap_or_default();
    let status = response.status();
    if status.is_success() {
        // Otherwise `{}` from any web server would pass for an empty store.
        return if body["header"].is_object() { Ok(Ok(body)) } else { Err(not_etcd()) };
    }
    let code = body["code"].as_u64();
    let message = quoted(body["message"].as_str().unwrap_or_default());
    let failure = match (code, status.as_u16()) {
        // etcd reports a wrong password and a missing login as invalid arguments.
        (Some(INVALID_ARGUMENT | PERMISSION_DENIED | UNAUTHENTICATED), _) => {
            FailureKind::Denied.because(message)
        }
        (Some(RESOURCE_EXHAUSTED), _) => FailureKind::Throttled.because(message),
        (_, 404) => FailureKind::NotFound.because(
            "there is no etcd API at this URL; etcd 3.4 or later is needed, with `enable-grpc-gateway: true`",
        ),
        (Some(_), _) => FailureKind::Unavailable.because(message),
        (None, 400) => FailureKind::Denied.because(
            "the request is refused (400); use https if the member expects TLS, and a client certificate without a Common Name if etcd has authentication enabled",
        ),
        (None, other) => FailureKind::of_status(other).because(format!("the answer is {status}")),
    };
    Ok(Err(Refusal { code, failure }))
}

fn not_etcd() -> Failure {
    FailureKind::BadAnswer.because("the answer is not one of etcd")
}

/// Reads `USER:PASSWORD`, and returns the request for a token.
fn read_login(path: &Path) -> Result<Zeroizing<String>, Failure> {
    let text = files::read_text(path)?;
    let login = text.trim_end_matches(['\r', '\n']).split_once(':');
    match login.filter(|_| text.trim_end().lines().count() == 1) {
        Some((name, password)) => {
            Ok(json!({"name": name, "password": password}).to_string().into())
        }
        None => Err(files::unusable(path, "must have one line, USER:PASSWORD")),
    }
}
