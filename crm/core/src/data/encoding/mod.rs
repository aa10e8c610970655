//! The encoding of packets and stored state, in every version that this program speaks.
//!
//! A structure begins with its fixed fields, one after the other. The others follow, each tagged
//! with its number and its length, so a reader skips those that it does not know, and one that is
//! missing has its default. The *untagged* form has only the fixed fields. `shapes` says which
//! those are, and docs/internals/wire.md how to add one.

mod read;
pub mod shapes;
mod write;

use crate::data::packet::Packet;
use crate::data::record::{ConfigText, Record, Stored};
use crate::data::witness_store::StoreValue;
use read::Reader;
use serde::{Deserialize, Serialize};
use write::Writer;

/// The version of release 0.6.0. A node that speaks only older ones is refused.
pub const MINOR_LOWEST: u8 = 8;
pub const MINOR_HIGHEST: u8 = 9;
/// The version of the untagged form. Every release reads it, so it is used while a peer's version
/// is unknown. Even a node that is refused then hears this one, and does not take it for dead.
pub const MINOR_UNTAGGED: u8 = 2;

/// First byte of a tagged packet. An untagged one begins with the length of the recipient's name,
/// which is never this.
const TAGGED: u8 = 0xff;

/// The version in which to write to a node that speaks up to `highest`.
pub(crate) fn common_minor(highest: u8) -> u8 {
    if highest < MINOR_LOWEST { MINOR_UNTAGGED } else { highest.min(MINOR_HIGHEST) }
}

/// What to do about a release that cannot run beside this one.
pub const TOO_OLD_ADVICE: &str = "upgrade every node and the witness to 0.6.0 first, or stop all \
    daemons and then upgrade";

/// What to do about a peer that speaks up to `highest`, and is refused.
pub(crate) fn upgrade_advice(highest: u8) -> &'static str {
    if highest < MINOR_LOWEST { TOO_OLD_ADVICE } else { "upgrade the older one" }
}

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
    Ok(Writer::of(value, MINOR_HIGHEST)?.needs().max(MINOR_LOWEST))
}

/// A packet for a node that speaks `minor`: without the fields that are newer.
///
/// # Errors
/// The packet contains something that this minor version cannot express.
pub fn write_packet(packet: &Packet, minor: u8) -> Result<Vec<u8>, Error> {
    let mut writer = Writer::new(minor);
    if writer.is_tagged() {
        writer.byte(TAGGED);
    }
    packet.serialize(&mut writer)?;
    Ok(writer.into_bytes())
}

/// # Errors
/// It is no packet, or one of a version that this program does not speak.
pub fn read_packet(bytes: &[u8]) -> Result<Packet, Error> {
    match bytes.split_first() {
        Some((&TAGGED, rest)) => read_all(rest, true),
        // Bytes after an untagged packet are ignored.
        _ => Packet::deserialize(&mut Reader::new(bytes, false)),
    }
}

/// Encodes a node's stored state, and returns the lowest version that holds all of it too. So a
/// downgrade is possible as long as nothing in it is newer.
///
/// # Errors
/// It is of a type that is never encoded.
pub fn write_stored(stored: &Stored) -> Result<(u8, Vec<u8>), Error> {
    let writer = Writer::of(stored, MINOR_HIGHEST)?;
    Ok((writer.needs().max(MINOR_LOWEST), writer.into_bytes()))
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
    // A witness may still keep a record that was sealed in the untagged form.
    let minor = Writer::of(&bare, MINOR_HIGHEST)?.needs();
    Ok(Writer::of(&bare, minor)?.into_bytes())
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
    read_all(bytes, minor > MINOR_UNTAGGED)
}

/// The value of a witness in a store (R31): the lowest version that holds all of it, then the value
/// in that version.
pub(crate) fn write_store_value(value: &StoreValue) -> Result<Vec<u8>, Error> {
    let minor = needs(value)?;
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

fn read_all<'de, T: Deserialize<'de>>(bytes: &'de [u8], is_tagged: bool) -> Result<T, Error> {
    let mut reader = Reader::new(bytes, is_tagged);
    let value = T::deserialize(&mut reader)?;
    match reader.left() {
        0 => Ok(value),
        left => Err(Error(format!("{left} bytes too many"))),
    }
}

#[cfg(test)]
mod tests;
