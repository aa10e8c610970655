//! As much of HTTP as a read-only service needs: one request, one answer, and the connection ends.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

/// Longest request with all its headers.
const REQUEST_BYTES_MAX: u64 = 16 * 1024;
/// A visitor that is slower than this is dropped.
const PATIENCE: Duration = Duration::from_secs(10);

/// What is sent back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) kind: &'static str,
    pub(crate) body: String,
}

impl Response {
    pub(crate) fn text(status: u16, body: impl Into<String>) -> Response {
        Response { status, kind: "text/plain; charset=utf-8", body: body.into() }
    }
}

/// Reads one request and answers it. A visitor's mistake ends only that connection.
pub(crate) fn serve(stream: TcpStream, answer: impl Fn(&str) -> Response) {
    let _ = stream.set_read_timeout(Some(PATIENCE));
    let _ = stream.set_write_timeout(Some(PATIENCE));
    let (response, with_body) = match request(&stream) {
        Ok(Some((method, target))) if method == "GET" || method == "HEAD" => {
            (answer(&target), method == "GET")
        }
        Ok(Some(_)) => (Response::text(405, "this service can only be read: GET\n"), true),
        Ok(None) => (Response::text(400, "this is not a request that can be understood\n"), true),
        Err(_) => return,
    };
    let _ = write(&stream, &response, with_body);
}

/// Too many are served already.
pub(crate) fn turn_away(stream: TcpStream) {
    let _ = stream.set_write_timeout(Some(Duration::from_millis(100)));
    let _ = write(&stream, &Response::text(503, "too many visitors; try again\n"), true);
}

/// Method and target. The headers are read and not looked at.
fn request(stream: &TcpStream) -> io::Result<Option<(String, String)>> {
    let mut reader = BufReader::new(stream.take(REQUEST_BYTES_MAX));
    let mut first = Vec::new();
    reader.read_until(b'\n', &mut first)?;
    let mut line = Vec::new();
    loop {
        line.clear();
        let read = reader.read_until(b'\n', &mut line)?;
        if matches!(line.as_slice(), b"\r\n" | b"\n") {
            break;
        }
        if read == 0 {
            return Ok(None);
        }
    }
    let first = String::from_utf8_lossy(&first);
    let mut words = first.split_whitespace();
    let found = (words.next(), words.next(), words.next());
    Ok(match found {
        (Some(method), Some(target), Some(version)) if version.starts_with("HTTP/1.") => {
            Some((method.to_owned(), target.to_owned()))
        }
        _ => None,
    })
}

fn write(mut stream: &TcpStream, response: &Response, with_body: bool) -> io::Result<()> {
    let reason = match response.status {
        200 => "OK",
        400 => "Bad Request",
        404 => "Not Found",
        405 => "Method Not Allowed",
        _ => "Service Unavailable",
    };
    // Nothing from elsewhere is loaded, and nobody frames the page.
    let head = format!(
        "HTTP/1.1 {} {reason}\r\nContent-Type: {}\r\nContent-Length: {}\r\nConnection: close\r\n\
         Cache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\nReferrer-Policy: no-referrer\r\n\
         Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; \
         connect-src 'self'; img-src data:; frame-ancestors 'none'; base-uri 'none'; form-action 'none'\r\n\r\n",
        response.status,
        response.kind,
        response.body.len()
    );
    stream.write_all(head.as_bytes())?;
    if with_body {
        stream.write_all(response.body.as_bytes())?;
    }
    stream.flush()
}
