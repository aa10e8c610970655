//! A minimal PostgreSQL client: a login without a password, and simple queries. Starting `psql` for
//! each query would measure its start-up time.

use std::io::{self, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// A connection attempt at an address that nobody has is given up soon, because the kernel tries again only after a second.
const CONNECT: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub struct Connection(BufReader<TcpStream>);

impl Connection {
    /// Logs in as `client`. Each answer may take `patience`.
    ///
    /// # Errors
    /// No server answers in time, or it refuses.
    pub fn open(address: &str, patience: Duration) -> io::Result<Connection> {
        let address = SocketAddr::new(address.parse().map_err(io::Error::other)?, 5432);
        let stream = TcpStream::connect_timeout(&address, CONNECT)?;
        stream.set_read_timeout(Some(patience))?;
        let mut connection = Connection(BufReader::new(stream));
        connection.exchange(b"", "\0\x03\0\0user\0client\0database\0postgres\0")?;
        Ok(connection)
    }

    /// The rows of a statement with one column.
    ///
    /// # Errors
    /// The statement fails, or the connection breaks.
    pub fn query(&mut self, statement: &str) -> io::Result<Vec<String>> {
        self.exchange(b"Q", statement)
    }

    fn exchange(&mut self, kind: &[u8], text: &str) -> io::Result<Vec<String>> {
        let length = (text.len() as u32 + 5).to_be_bytes();
        self.0.get_mut().write_all(&[kind, &length, text.as_bytes(), b"\0"].concat())?;
        let mut rows = Vec::new();
        loop {
            let mut head = [0; 5];
            self.0.read_exact(&mut head)?;
            let [kind, length @ ..] = head;
            let mut body = vec![0; (u32::from_be_bytes(length) as usize).saturating_sub(4)];
            self.0.read_exact(&mut body)?;
            match kind {
                b'D' => rows
                    .extend(body.get(6..).map(|cell| String::from_utf8_lossy(cell).into_owned())),
                b'E' => return Err(io::Error::other(String::from_utf8_lossy(&body))),
                b'Z' => return Ok(rows),
                _ => {}
            }
        }
    }
}
