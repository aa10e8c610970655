//! The encoding of packets and stored state, in every version that this program speaks.
//!
//! Minor version 2 is fixed: a structure is its fields, one after the other, as `postcard` writes
//! them. From version 3 on the same fields are followed by newer ones, each with its number and its
//! length, so a reader passes over those that it does not know, and one that is missing has its
//! default. `shapes` says which fields are of version 2, and since when there are others. docs/
//! internals/wire.md says how to add one.

mod read;
mod shapes;
mod write;

use crate::data::packet::{MINOR_HIGHEST, MINOR_LOWEST, Packet};
use crate::data::record::{ConfigText, Record, Stored};
use crate::data::witness_store::StoreValue;
use read::Reader;
use serde::{Deserialize, Serialize};
use write::Writer;

/// First byte of a packet of version 3 or later. In version 2 the recipient's name comes first,
/// whose length is never this.
const GROWING: u8 = 0xff;

/// Why something cannot be written for an older version, or cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error(String);

impl std::fmt::Display for Error {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(&self.0)
    }
}

impl std::error::Error for Error {}

impl serde::ser::Error for Error {
    fn custom<T: std::fmt::Display>(text: T) -> Error {
        Error(text.to_string())
    }
}

impl serde::de::Error for Error {
    fn custom<T: std::fmt::Display>(text: T) -> Error {
        Error(text.to_string())
    }
}

/// The lowest version whose nodes lose nothing of `value`.
///
/// # Errors
/// It is of a type that is never encoded.
pub fn needs(value: &impl Serialize) -> Result<u8, Error> {
    let mut writer = Writer::new(MINOR_HIGHEST);
    value.serialize(&mut writer)?;
    Ok(writer.needs())
}

/// A packet for a node that speaks `minor`: without the fields that are newer.
///
/// # Errors
/// The packet contains something that this minor version cannot express.
pub fn write_packet(packet: &Packet, minor: u8) -> Result<Vec<u8>, Error> {
    let mut writer = Writer::new(minor);
    if writer.grows() {
        writer.byte(GROWING);
    }
    packet.serialize(&mut writer)?;
    Ok(writer.into_bytes())
}

/// # Errors
/// It is no packet, or one of a version that this program does not speak.
pub fn read_packet(bytes: &[u8]) -> Result<Packet, Error> {
    match bytes.split_first() {
        Some((&GROWING, rest)) => read_all(rest, true),
        // Version 2 has always ignored the bytes after a packet.
        _ => Packet::deserialize(&mut Reader::new(bytes, false)),
    }
}

/// Encodes a node's stored state in the lowest version that holds all of it, and returns that
/// version too. An earlier release can read it as long as nothing in it is newer.
///
/// # Errors
/// It is of a type that is never encoded.
pub fn write_stored(stored: &Stored) -> Result<(u8, Vec<u8>), Error> {
    let mut writer = Writer::new(MINOR_LOWEST);
    stored.serialize(&mut writer)?;
    let needs = writer.needs();
    if needs > MINOR_LOWEST {
        writer = Writer::new(needs);
        stored.serialize(&mut writer)?;
    }
    Ok((needs, writer.into_bytes()))
}

/// The bytes that the seal of a record is made of (see [`Record::seal`]), beside the text of its
/// configuration.
///
/// # Errors
/// It is of a type that is never encoded.
pub fn write_for_seal(record: &Record) -> Result<Vec<u8>, Error> {
    let config = ConfigText { digest: record.config.digest, text: "".into() };
    let (seal, revisions, primaries) = Default::default();
    let bare = Record { config, seal, revisions, primaries, ..record.clone() };
    let mut writer = Writer::new(needs(&bare)?);
    bare.serialize(&mut writer)?;
    Ok(writer.into_bytes())
}

/// # Errors
/// The bytes are not the output of [`write_stored`] in that version, or the version is newer than
/// this program.
pub fn read_stored(minor: u8, bytes: &[u8]) -> Result<Stored, Error> {
    if minor > MINOR_HIGHEST {
        return Err(Error(format!(
            "it holds what only version {minor} of the protocol understands, and this program \
             speaks {MINOR_HIGHEST}: upgrade it"
        )));
    }
    read_all(bytes, minor > MINOR_LOWEST)
}

/// The value of a witness in a store (R31): the lowest version that holds all of it, then the value
/// in that version.
pub(crate) fn write_store_value(value: &StoreValue) -> Result<Vec<u8>, Error> {
    let minor = needs(value)?.max(shapes::FIRST_GROWING);
    let mut writer = Writer::new(minor);
    writer.byte(minor);
    value.serialize(&mut writer)?;
    Ok(writer.into_bytes())
}

pub(crate) fn read_store_value(bytes: &[u8]) -> Result<StoreValue, Error> {
    match bytes.split_first() {
        Some((minor, rest)) if *minor <= MINOR_HIGHEST => read_all(rest, true),
        Some((minor, _)) => Err(Error(format!("it needs version {minor} of the protocol"))),
        None => Err(Error("it is empty".to_owned())),
    }
}

fn read_all<'de, T: Deserialize<'de>>(bytes: &'de [u8], grows: bool) -> Result<T, Error> {
    let mut reader = Reader::new(bytes, grows);
    let value = T::deserialize(&mut reader)?;
    match reader.left() {
        0 => Ok(value),
        left => Err(Error(format!("{left} bytes too many"))),
    }
}

#[cfg(test)]
mod tests;
