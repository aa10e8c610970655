//! The messages on the connection: a byte for the kind, four for the length, and the content.

use std::io::{self, Read, Write};

pub(crate) const MAX_DATA_BYTES: usize = 1 << 20;

pub(crate) enum Frame {
    /// The sender's description of its database, as JSON. It comes first.
    Facts(Vec<u8>),
    /// The receiver wants the copy. After a mere check it closes the connection instead.
    Begin,
    Data(Vec<u8>),
    /// Statements for the server that runs on the copy.
    Statements(Vec<u8>),
    /// The sender has nothing to send yet.
    Alive,
    /// The copy is complete, and has the data up to this position.
    End(String),
    Failed(String),
}

impl Frame {
    pub(crate) fn write(&self, out: &mut impl Write) -> io::Result<()> {
        let (kind, content): (u8, &[u8]) = match self {
            Frame::Facts(json) => (0, json),
            Frame::Begin => (1, &[]),
            Frame::Data(data) => (2, data),
            Frame::Statements(text) => (3, text),
            Frame::Alive => (4, &[]),
            Frame::End(position) => (5, position.as_bytes()),
            Frame::Failed(why) => (6, why.as_bytes()),
        };
        let [a, b, c, d] = u32::try_from(content.len()).map_err(io::Error::other)?.to_be_bytes();
        out.write_all(&[kind, a, b, c, d])?;
        out.write_all(content)?;
        out.flush()
    }

    pub(crate) fn read(input: &mut impl Read) -> io::Result<Frame> {
        let mut head = [0; 5];
        input.read_exact(&mut head)?;
        let [kind, length @ ..] = head;
        let length = u32::from_be_bytes(length) as usize;
        if length > MAX_DATA_BYTES {
            return Err(io::ErrorKind::InvalidData.into());
        }

        let mut content = vec![0; length];
        input.read_exact(&mut content)?;
        Ok(match kind {
            0 => Frame::Facts(content),
            1 => Frame::Begin,
            2 => Frame::Data(content),
            3 => Frame::Statements(content),
            4 => Frame::Alive,
            5 => Frame::End(String::from_utf8_lossy(&content).into_owned()),
            6 => Frame::Failed(String::from_utf8_lossy(&content).into_owned()),
            _ => return Err(io::ErrorKind::InvalidData.into()),
        })
    }
}
