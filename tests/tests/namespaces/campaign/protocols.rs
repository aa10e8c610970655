//! As much of the protocols of MariaDB and Redis as the client needs.

use super::servers::Kind;
use crate::support::WEB;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn newest_row(stream: &TcpStream) -> io::Result<u64> {
    mysql_send(stream, 0, b"\x03SELECT MAX(number) FROM shop.orders")?;
    // The number of columns, the column, a separator, the row and its end.
    let packets: Vec<_> = (0..5).map(|_| mysql_packet(stream)).collect::<io::Result<_>>()?;
    String::from_utf8_lossy(&packets[3][1..]).parse().map_err(io::Error::other)
}

pub(super) fn connect(kind: Kind) -> io::Result<TcpStream> {
    let address = SocketAddr::new(WEB.parse().map_err(io::Error::other)?, kind.port());
    let stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    match kind {
        Kind::Redis => redis_request(&stream, "AUTH secret", "+OK")?,
        Kind::Mariadb => {
            mysql_packet(&stream)?;
            // Protocol 4.1, the largest packet, a character set, and a user without a password.
            let login = [&[1, 0x82, 0, 0, 0, 0, 0, 1, 8][..], &[0; 23], b"app\0\0"].concat();
            mysql_request(&stream, 1, &login)?;
        }
    }
    Ok(stream)
}

pub(super) fn write(kind: Kind, stream: &TcpStream, number: u64) -> io::Result<()> {
    match kind {
        Kind::Redis => redis_request(stream, &format!("SADD orders {number}"), ":1"),
        Kind::Mariadb => mysql_request(
            stream,
            0,
            format!("\x03INSERT INTO shop.orders VALUES ({number})").as_bytes(),
        ),
    }
}

fn redis_request(mut stream: &TcpStream, command: &str, expected: &str) -> io::Result<()> {
    stream.write_all(format!("{command}\r\n").as_bytes())?;
    let mut answer = String::new();
    BufReader::new(stream).read_line(&mut answer)?;
    if answer.trim_end() == expected { Ok(()) } else { Err(io::Error::other(answer)) }
}

fn mysql_send(mut stream: &TcpStream, sequence: u8, body: &[u8]) -> io::Result<()> {
    let length = u8::try_from(body.len()).map_err(io::Error::other)?;
    stream.write_all(&[&[length, 0, 0, sequence], body].concat())
}

/// Succeeds if the server answers with OK.
fn mysql_request(stream: &TcpStream, sequence: u8, body: &[u8]) -> io::Result<()> {
    mysql_send(stream, sequence, body)?;
    match mysql_packet(stream)?.as_slice() {
        [0, ..] => Ok(()),
        answer => Err(io::Error::other(String::from_utf8_lossy(answer))),
    }
}

fn mysql_packet(mut stream: &TcpStream) -> io::Result<Vec<u8>> {
    let mut header = [0; 4];
    stream.read_exact(&mut header)?;
    let mut body = vec![0; u16::from_le_bytes([header[0], header[1]]).into()];
    stream.read_exact(&mut body).map(|()| body)
}
