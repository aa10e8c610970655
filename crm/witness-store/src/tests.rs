//! The clients against a scripted server, for the faults that real servers do not produce on demand. The level `stores` runs
//! them against etcd and MinIO.

use crate::Item::Vote;
use crate::*;
use crm_collections::SortedMap;
use crm_test_support::TempDir;
use std::collections::VecDeque;
use std::io::{BufRead, BufReader, Read, Write as _};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

#[derive(Clone, Copy, PartialEq)]
enum Flaw {
    IgnoresIfMatch,
    IgnoresIfNoneMatch,
    /// It writes some time after it has checked the condition. Opening a connection takes longer still.
    NotAtomic,
    WritesAlthoughRefused,
    ReadOnly,
    MatchesOnlyWithoutQuotes,
    DemandsChecksum,
}

enum Next {
    Reply(u16, &'static str),
    LoseAnswer,
}

/// A bucket with an optional flaw. It follows `script` for the next requests.
#[derive(Default)]
struct Server {
    flaw: Option<Flaw>,
    script: VecDeque<Next>,
    objects: SortedMap<String, (u32, Vec<u8>)>,
    requests: Vec<SortedMap<String, String>>,
}

struct Fixture {
    server: Arc<Mutex<Server>>,
    url: String,
    credentials_file: PathBuf,
    _directory: TempDir,
}

impl Fixture {
    fn new(flaw: Option<Flaw>) -> Fixture {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let server = Arc::new(Mutex::new(Server { flaw, ..Server::default() }));
        let shared = server.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let server = shared.clone();
                std::thread::spawn(move || {
                    let is_distant = flaw == Some(Flaw::NotAtomic);
                    std::thread::sleep(Duration::from_secs(is_distant.into()));
                    while serve(&server, &stream).is_some() && is_distant {}
                });
            }
        });
        let directory = TempDir::new();
        let credentials_file = directory.join("credentials");
        let fixture = Fixture {
            server,
            url: format!("http://{address}"),
            credentials_file,
            _directory: directory,
        };
        fixture.set_credentials("aws_access_key_id=ID\naws_secret_access_key=hush\n");
        fixture
    }

    fn set_credentials(&self, text: &str) {
        std::fs::write(&self.credentials_file, text).unwrap();
    }

    fn bucket(&self) -> Arc<dyn Store> {
        let (url, credentials_file) =
            (format!("{}/b/shop", self.url), self.credentials_file.clone());
        Location::S3 { url, region: None, tls: TlsFiles::default(), credentials_file }.open()
    }

    fn script(&self, script: impl IntoIterator<Item = Next>) {
        self.server.lock().unwrap().script = script.into_iter().collect();
    }

    fn last_header(&self, name: &str) -> String {
        self.server.lock().unwrap().requests.last().unwrap()[name].clone()
    }
}

fn serve(shared: &Mutex<Server>, mut stream: &TcpStream) -> Option<()> {
    let mut reader = BufReader::new(stream);
    let mut lines = reader.by_ref().lines().map_while(Result::ok).take_while(|it| !it.is_empty());
    let first = lines.next()?;
    let header =
        |line: String| line.split_once(": ").map(|(a, b)| (a.to_lowercase(), b.to_owned()));
    let headers: SortedMap<String, String> = lines.filter_map(header).collect();
    let mut body = vec![0; headers.get("content-length").map_or(0, |it| it.parse().unwrap())];
    reader.read_exact(&mut body).ok()?;
    let path = first.split(' ').nth(1)?.to_owned();

    let mut server = shared.lock().unwrap();
    server.requests.push(headers.clone());
    let (flaw, next, number) = (server.flaw, server.script.pop_front(), server.requests.len());
    let found = server.objects.get(&path).cloned();
    let (status, etag, body) = match (&next, found) {
        (Some(Next::Reply(status, text)), _) => (*status, 0, text.as_bytes().to_vec()),
        (_, Some((etag, value))) if first.starts_with("GET") => (200, etag, value),
        (_, None) if first.starts_with("GET") => (404, 0, b"<Code>NoSuchKey</Code>".to_vec()),
        _ if flaw == Some(Flaw::ReadOnly) => (403, 0, b"<Code>AccessDenied</Code>".to_vec()),
        _ if flaw == Some(Flaw::DemandsChecksum)
            && !headers.contains_key("x-amz-checksum-sha256") =>
        {
            (400, 0, b"<Code>InvalidRequest</Code>".to_vec())
        }
        (_, found) => {
            let quote = if flaw == Some(Flaw::MatchesOnlyWithoutQuotes) { "" } else { "\"" };
            let current = found.map(|(etag, _)| format!("{quote}{etag}{quote}"));
            let is_met = match headers.get("if-match") {
                None => current.is_none() || flaw == Some(Flaw::IgnoresIfNoneMatch),
                wanted => wanted == current.as_ref() || flaw == Some(Flaw::IgnoresIfMatch),
            };
            if is_met && flaw == Some(Flaw::NotAtomic) {
                drop(server);
                std::thread::sleep(Duration::from_millis(700));
                server = shared.lock().unwrap();
            }
            if is_met || flaw == Some(Flaw::WritesAlthoughRefused) {
                server.objects.insert(path, (number as u32, body));
            }
            (if is_met { 200 } else { 412 }, number as u32, Vec::new())
        }
    };
    if matches!(next, Some(Next::LoseAnswer)) {
        return None;
    }
    let connection = if flaw == Some(Flaw::NotAtomic) { "keep-alive" } else { "close" };
    let head = format!(
        "HTTP/1.1 {status} X\r\nETag: \"{etag}\"\r\nConnection: {connection}\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    stream.write_all(&[head.as_bytes(), &body].concat()).ok()
}

fn kind<T: std::fmt::Debug>(result: Result<T, Failure>) -> FailureKind {
    result.unwrap_err().kind
}

fn etcd(endpoints: &[&str], credentials_file: Option<PathBuf>) -> Arc<dyn Store> {
    let endpoints = endpoints.iter().map(|url| (*url).to_owned()).collect();
    Location::Etcd { endpoints, key: "k".into(), tls: TlsFiles::default(), credentials_file }.open()
}

const ETCD_EMPTY: Next = Next::Reply(200, r#"{"header":{"revision":"1"}}"#);

fn soon() -> Instant {
    Instant::now() + Duration::from_secs(30)
}

#[test]
fn any_flaw_in_the_conditional_writes_is_found_without_touching_the_vote() {
    use Flaw::*;
    for flaw in [IgnoresIfMatch, IgnoresIfNoneMatch, NotAtomic, WritesAlthoughRefused] {
        let fixture = Fixture::new(Some(flaw));
        assert_eq!(kind(verify(&*fixture.bucket(), soon())), FailureKind::NoCompareAndSwap);
        assert!(!fixture.server.lock().unwrap().objects.contains_key("/b/shop"));
    }
    let fixture = Fixture::new(Some(ReadOnly));
    assert_eq!(kind(verify(&*fixture.bucket(), soon())), FailureKind::Denied);
}

#[test]
fn a_sound_store_with_a_quirk_is_accepted_and_then_needs_no_second_request() {
    for quirk in [Flaw::MatchesOnlyWithoutQuotes, Flaw::DemandsChecksum] {
        let fixture = Fixture::new(Some(quirk));
        let bucket = fixture.bucket();
        verify(&*bucket, soon()).unwrap();
        let Ok(Write::Done(first)) = bucket.write(Vote, b"one", None, soon()) else { panic!() };
        fixture.server.lock().unwrap().requests.clear();
        assert!(matches!(bucket.write(Vote, b"two", Some(&first), soon()), Ok(Write::Done(_))));
        let requests = fixture.server.lock().unwrap().requests.clone();
        assert_eq!(requests.iter().filter(|it| it.contains_key("if-match")).count(), 1);
        assert_eq!(bucket.write(Vote, b"three", Some(&first), soon()), Ok(Write::Conflict));
    }
}

#[test]
fn two_nodes_can_verify_a_sound_store_at_once() {
    let fixture = Fixture::new(None);
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| verify(&*fixture.bucket(), soon()).unwrap());
        }
    });
}

#[test]
fn a_write_whose_answer_was_lost_is_repeated_and_carried_out_once() {
    let (first, second) = (Fixture::new(None), Fixture::new(None));
    first.script([Next::LoseAnswer]);
    assert_eq!(first.bucket().write(Vote, b"one", None, soon()), Ok(Write::Conflict));
    assert_eq!(first.bucket().read(Vote, soon()).unwrap().unwrap().value, b"one");

    let conflict = r#"{"header":{},"responses":[{"response_range":{"kvs":[{"value":"b25l"}]}}]}"#;
    first.script([Next::LoseAnswer, Next::LoseAnswer]);
    second.script([Next::Reply(200, conflict), Next::Reply(200, conflict)]);
    let store = etcd(&[&first.url, &second.url], None);
    assert_eq!(store.write(Vote, b"one", None, soon()), Ok(Write::Done(Version(b"one".into()))));
    assert_eq!(store.write(Vote, b"two", None, soon()), Ok(Write::Conflict));
}

#[test]
fn a_write_does_not_hide_that_the_bucket_was_emptied() {
    let fixture = Fixture::new(Some(Flaw::IgnoresIfMatch));
    let store = fixture.bucket();
    let Ok(Write::Done(version)) = store.write(Vote, b"one", None, soon()) else { panic!() };
    fixture.server.lock().unwrap().objects.clear();
    assert_eq!(store.write(Vote, b"two", Some(&version), soon()), Ok(Write::Conflict));
}

#[test]
fn the_answers_of_s3_are_told_apart() {
    use FailureKind::*;
    let fixture = Fixture::new(None);
    let store = fixture.bucket();
    let version = Version("\"1\"".into());
    for (status, body) in [(409, ""), (412, ""), (404, "<Code>NoSuchKey</Code>")] {
        fixture.script([Next::Reply(status, body)]);
        assert_eq!(store.write(Item::Scratch, b"v", Some(&version), soon()), Ok(Write::Conflict));
    }
    for (status, body, expected) in [
        (404, "<Code>NoSuchBucket</Code>", NotFound),
        (404, "<html>a web server</html>", NotFound),
        (307, "", NotFound),
        (400, "<Code>ExpiredToken</Code><Token-0>hush</Token-0>", Denied),
        (403, "<Code>RequestTimeTooSkewed</Code>", Denied),
        (503, "<Code>SlowDown</Code>", Throttled),
        (429, "", Throttled),
        (500, "<Code>InternalError</Code>", Unavailable),
    ] {
        fixture.script([Next::Reply(status, body)]);
        let failure = store.read(Vote, soon()).unwrap_err();
        assert_eq!(failure.kind, expected, "{failure}");
        assert!(!failure.detail.contains("hush"), "{failure}");
    }
}

#[test]
fn the_region_is_learnt_and_new_credentials_are_used_at_once() {
    let fixture = Fixture::new(None);
    let store = fixture.bucket();
    fixture.script([Next::Reply(400, "<Region>eu-west-3</Region>")]);
    assert_eq!(store.read(Vote, soon()), Ok(None));
    fixture
        .set_credentials("aws_access_key_id=NEW\naws_secret_access_key=s\naws_session_token=t\n");
    assert_eq!(store.read(Vote, soon()), Ok(None));
    let authorization = fixture.last_header("authorization");
    assert!(authorization.contains("=NEW/") && authorization.contains("/eu-west-3/"));
    assert_eq!(fixture.last_header("x-amz-security-token"), "t");
    fixture.set_credentials("hush");
    let failure = store.read(Vote, soon()).unwrap_err();
    assert!(failure.kind == FailureKind::File && !failure.detail.contains("hush"), "{failure}");
}

#[test]
fn a_member_that_hangs_or_has_no_leader_is_passed_over_and_not_asked_again() {
    let hanging = TcpListener::bind("127.0.0.1:0").unwrap();
    let (leaderless, sound) = (Fixture::new(None), Fixture::new(None));
    leaderless.script([Next::Reply(503, r#"{"code":14,"message":"etcdserver: no leader"}"#)]);
    sound.script([ETCD_EMPTY, ETCD_EMPTY]);
    let hanging_url = format!("http://{}", hanging.local_addr().unwrap());
    let store = etcd(&[&hanging_url, &leaderless.url, &sound.url], None);
    let begun = Instant::now();
    assert_eq!([store.read(Vote, soon()), store.read(Vote, soon())], [Ok(None), Ok(None)]);
    assert!(begun.elapsed() < Duration::from_secs(10));
    assert_eq!(leaderless.server.lock().unwrap().requests.len(), 1);
}

#[test]
fn an_expired_etcd_token_is_renewed() {
    let fixture = Fixture::new(None);
    fixture.set_credentials("crm:hush\n");
    let store = etcd(&[&fixture.url], Some(fixture.credentials_file.clone()));
    fixture.script([
        Next::Reply(200, r#"{"header":{},"token":"old"}"#),
        ETCD_EMPTY,
        Next::Reply(401, r#"{"code":16,"message":"etcdserver: invalid auth token"}"#),
        Next::Reply(200, r#"{"header":{},"token":"new"}"#),
        ETCD_EMPTY,
    ]);
    assert_eq!([store.read(Vote, soon()), store.read(Vote, soon())], [Ok(None), Ok(None)]);
    assert_eq!(fixture.last_header("authorization"), "new");
}

#[test]
fn another_web_server_is_not_taken_for_an_empty_etcd() {
    let fixture = Fixture::new(None);
    fixture.script([Next::Reply(200, "{}")]);
    assert_eq!(kind(etcd(&[&fixture.url], None).read(Vote, soon())), FailureKind::BadAnswer);
}
