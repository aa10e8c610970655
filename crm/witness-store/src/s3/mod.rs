//! One object in an S3 bucket, written with `If-Match` or `If-None-Match`.

mod credentials;
mod signature;

use crate::files::TlsFiles;
use crate::transport::{Attempt, Transport, host};
use crate::{Failure, FailureKind, Item, Store, Version, Versioned, Write, lock};
use base64ct::{Base64, Encoding};
use credentials::Credentials;
use crm_http::{Response, Uri};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

/// Servers without regions accept this one, and the others answer with the right one.
const DEFAULT_REGION: &str = "us-east-1";

/// MinIO until late 2025 ignores `If-Match` if the object is missing, so a write could hide that the bucket was emptied. The vote
/// is read again before a write, unless it was read this recently.
const READ_IS_FRESH: Duration = Duration::from_millis(500);

type Reply = Response<Vec<u8>>;

/// A request for an object, before it is signed.
struct Operation<'a> {
    method: &'a str,
    item: Item,
    /// It is signed, so that a proxy cannot drop it unnoticed.
    condition: Option<(&'a str, &'a str)>,
    body: &'a [u8],
}

pub(crate) struct Bucket {
    transport: Transport,
    credentials_file: PathBuf,
    region: Mutex<String>,
    is_region_configured: bool,
    vote_found_at: Mutex<Option<Instant>>,
    /// Some versions of Ceph match an ETag only without its quotes. The first accepted write to the scratch value settles it.
    etag_is_quoted: OnceLock<bool>,
    /// A bucket with Object Lock demands a checksum, and some other servers refuse one.
    sends_checksum: AtomicBool,
}

impl Bucket {
    pub(crate) fn new(
        url: String,
        region: Option<String>,
        tls: TlsFiles,
        credentials_file: PathBuf,
    ) -> Bucket {
        Bucket {
            transport: Transport::new(vec![url], tls),
            credentials_file,
            is_region_configured: region.is_some(),
            vote_found_at: Mutex::default(),
            etag_is_quoted: OnceLock::new(),
            sends_checksum: AtomicBool::new(false),
            region: Mutex::new(region.unwrap_or_else(|| DEFAULT_REGION.to_owned())),
        }
    }

    fn put(
        &self,
        item: Item,
        value: &[u8],
        condition: (&str, &str),
        deadline: Instant,
    ) -> Result<Write, Failure> {
        let interpret = |reply: Reply| match reply.status().as_u16() {
            200 => etag(&reply).map(Write::Done),
            // 409 means that another write or a deletion was under way.
            409 | 412 => Ok(Write::Conflict),
            404 if element(&reply, "Code") == Some("NoSuchKey") => Ok(Write::Conflict),
            501 => Err(FailureKind::NoCompareAndSwap
                .because(format!("the server does not implement the header {}", condition.0))),
            _ => Err(failure(&reply)),
        };
        let operation = Operation { method: "PUT", item, condition: Some(condition), body: value };
        self.call(&operation, deadline, interpret)
    }

    fn call<T>(
        &self,
        operation: &Operation<'_>,
        deadline: Instant,
        interpret: impl Fn(Reply) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let credentials = Credentials::read(&self.credentials_file)?;
        self.transport.call(deadline, |attempt| {
            let region = lock(&self.region).clone();
            let checksum = self.sends_checksum.load(Relaxed);
            let mut reply = send(attempt, operation, &credentials, &region, checksum)?;
            if !self.is_region_configured
                && let Some(demanded) = demanded_region(&reply).filter(|it| *it != region)
            {
                reply = send(attempt, operation, &credentials, &demanded, checksum)?;
                *lock(&self.region) = demanded;
            }
            if !checksum
                && operation.method == "PUT"
                && element(&reply, "Code") == Some("InvalidRequest")
            {
                let region = lock(&self.region).clone();
                reply = send(attempt, operation, &credentials, &region, true)?;
                self.sends_checksum.fetch_or(reply.status() != 400, Relaxed);
            }
            interpret(reply)
        })
    }
}

impl Store for Bucket {
    fn read(&self, item: Item, deadline: Instant) -> Result<Option<Versioned>, Failure> {
        let interpret = |reply: Reply| match reply.status().as_u16() {
            200 => Ok(Some(Versioned { version: etag(&reply)?, value: reply.into_body() })),
            404 if element(&reply, "Code") == Some("NoSuchKey") => Ok(None),
            _ => Err(failure(&reply)),
        };
        let operation = Operation { method: "GET", item, condition: None, body: &[] };
        let found = self.call(&operation, deadline, interpret)?;
        if item == Item::Vote {
            *lock(&self.vote_found_at) = found.as_ref().map(|_| Instant::now());
        }
        Ok(found)
    }

    fn write(
        &self,
        item: Item,
        value: &[u8],
        expected: Option<&Version>,
        deadline: Instant,
    ) -> Result<Write, Failure> {
        let is_fresh = lock(&self.vote_found_at).is_some_and(|at| at.elapsed() < READ_IS_FRESH);
        if item == Item::Vote
            && expected.is_some()
            && !is_fresh
            && self.read(item, deadline)?.is_none()
        {
            return Ok(Write::Conflict);
        }
        let etag = match expected.map(|Version(etag)| str::from_utf8(etag)) {
            Some(Ok(etag)) => etag,
            // No object has such an ETag.
            Some(Err(_)) => return Ok(Write::Conflict),
            None => return self.put(item, value, ("if-none-match", "*"), deadline),
        };
        let spellings: &[bool] = match self.etag_is_quoted.get() {
            Some(known) => std::slice::from_ref(known),
            None if item == Item::Scratch => &[true, false],
            None => &[true],
        };
        for &is_quoted in spellings {
            let etag = if is_quoted { etag } else { etag.trim_matches('"') };
            let write = self.put(item, value, ("if-match", etag), deadline)?;
            if write != Write::Conflict {
                let _ = self.etag_is_quoted.set(is_quoted);
                return Ok(write);
            }
        }
        Ok(Write::Conflict)
    }
}

fn send(
    attempt: &Attempt<'_>,
    operation: &Operation<'_>,
    credentials: &Credentials,
    region: &str,
    with_checksum: bool,
) -> Result<Reply, Failure> {
    let Operation { method, item, condition, body } = *operation;
    let url: Uri =
        attempt.url.parse().map_err(|_| FailureKind::NotFound.because("the URL is not valid"))?;
    let (host, path) = (host(attempt.url), signature::canonical_path(url.path()) + item.suffix());
    let time = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%SZ").to_string();
    let body_hash = signature::sha256_hex(body);
    let mut headers =
        vec![("host", host.as_str()), ("x-amz-content-sha256", &body_hash), ("x-amz-date", &time)];
    headers.extend(credentials.token.as_ref().map(|it| ("x-amz-security-token", it.as_str())));
    headers.extend(condition);
    let checksum =
        Base64::encode_string(ring::digest::digest(&ring::digest::SHA256, body).as_ref());
    if with_checksum && method == "PUT" {
        headers.push(("x-amz-checksum-sha256", &checksum));
    }
    headers.sort_unstable();
    let request =
        signature::Request { method, path: &path, headers: &headers, body_hash: &body_hash };
    let authorization = request.authorization(credentials, region, &time);
    headers.extend([("authorization", authorization.as_str()), ("cache-control", "no-cache")]);
    let url = format!("{}://{host}{path}", url.scheme_str().unwrap_or("https"));
    attempt.send(method, &url, &headers, body)
}

fn etag(reply: &Reply) -> Result<Version, Failure> {
    let etag = reply.headers().get("etag").and_then(|etag| etag.to_str().ok());
    let etag = etag.map(|etag| Version(etag.into()));
    etag.ok_or_else(|| FailureKind::BadAnswer.because("the answer has no ETag, so this is not S3"))
}

/// The region that the server names when it refuses a signature for another one.
fn demanded_region(reply: &Reply) -> Option<String> {
    if !matches!(reply.status().as_u16(), 301 | 400) {
        return None;
    }
    let header = reply.headers().get("x-amz-bucket-region").and_then(|it| it.to_str().ok());
    header.or_else(|| element(reply, "Region")).map(str::to_owned)
}

/// An element of an error document that holds one word. The rest of the document can repeat the session token, so it is never shown.
fn element<'a>(reply: &'a Reply, name: &str) -> Option<&'a str> {
    let (_, rest) = str::from_utf8(reply.body()).ok()?.split_once(&format!("<{name}>"))?;
    let (word, _) = rest.split_once('<')?;
    let is_word = word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    Some(word).filter(|word| is_word && (1..=64).contains(&word.len()))
}

fn failure(reply: &Reply) -> Failure {
    use FailureKind::{Denied, NotFound, Throttled, Unavailable};
    let (status, code) = (reply.status(), element(reply, "Code").unwrap_or_default());
    let (kind, advice) = match code {
        "SlowDown" | "SlowDownRead" | "SlowDownWrite" | "RequestLimitExceeded" => (Throttled, ""),
        "RequestTimeout" => (Unavailable, ""),
        "ExpiredToken" | "InvalidToken" | "TokenRefreshRequired" => {
            (Denied, "; renew the session token in the credentials file")
        }
        "InvalidAccessKeyId" | "SignatureDoesNotMatch" => (Denied, "; check the credentials file"),
        "RequestTimeTooSkewed" => (Denied, "; set this node's clock"),
        "AccessDenied" => (Denied, "; s3:GetObject, s3:PutObject and s3:ListBucket are needed"),
        "AuthorizationHeaderMalformed" => (Denied, "; check `region`"),
        "NoSuchBucket" => (NotFound, "; `url` must name an existing bucket, and an object in it"),
        _ if status.is_redirection() => (NotFound, "; use the URL of the bucket's region"),
        _ => (FailureKind::of_status(status.as_u16()), ""),
    };
    let code = if code.is_empty() { String::new() } else { format!(" ({code})") };
    kind.because(format!("the answer is {status}{code}{advice}"))
}
