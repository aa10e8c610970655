//! The layout of the state file: a magic string, the format version, the payload length, the
//! payload, a SHA-256 of all that, and zero padding to whole disk blocks.

use crm_core::data::encoding;
use crm_core::data::packet::MINOR_LOWEST;
use crm_core::data::record::Stored;
use ring::digest::{SHA256, SHA256_OUTPUT_LEN, digest};
use std::io;

const MARK: &[u8; 8] = b"crmstate";
/// Format 2 is only read. Format 3 holds what protocol minor 2 knows, so the first release reads
/// it. Format 4 starts with the minor version needed to read the rest, and is written only while
/// newer data is stored.
const FORMAT_OLDEST: u32 = 2;
const FORMAT_PLAIN: u32 = 3;
const FORMAT_VERSIONED: u32 = 4;
const HEAD: usize = 8 + 4 + 8;
/// The size of a disk block.
const BLOCK: usize = 4096;
/// Padding that lets the next version grow without a new block.
const PADDING_MIN: usize = 512;

pub(super) fn encode(stored: &Stored) -> io::Result<Vec<u8>> {
    let (minor, mut payload) = encoding::write_stored(stored).map_err(io::Error::other)?;
    let version = if minor == MINOR_LOWEST { FORMAT_PLAIN } else { FORMAT_VERSIONED };
    if version == FORMAT_VERSIONED {
        payload.insert(0, minor);
    }
    let mut bytes = Vec::with_capacity(HEAD + payload.len() + SHA256_OUTPUT_LEN);
    bytes.extend_from_slice(MARK);
    bytes.extend_from_slice(&version.to_le_bytes());
    bytes.extend_from_slice(&(payload.len() as u64).to_le_bytes());
    bytes.extend_from_slice(&payload);
    let sum = digest(&SHA256, &bytes);
    bytes.extend_from_slice(sum.as_ref());
    bytes.resize((bytes.len() + PADDING_MIN).next_multiple_of(BLOCK), 0);
    Ok(bytes)
}

/// The error text continues a sentence that starts with the file name.
pub(super) fn decode(bytes: &[u8]) -> Result<Stored, String> {
    let Some((mark, rest)) = bytes.split_first_chunk::<8>() else {
        return Err(format!("has only {} bytes", bytes.len()));
    };
    if mark != MARK {
        return Err("is not a state file of crm".to_owned());
    }
    let Some((version, rest)) = rest.split_first_chunk::<4>() else {
        return Err("is truncated".to_owned());
    };
    let version = u32::from_le_bytes(*version);
    if !(FORMAT_OLDEST..=FORMAT_VERSIONED).contains(&version) {
        return Err(format!(
            "has format {version}, this program reads {FORMAT_OLDEST} to {FORMAT_VERSIONED}: it was written by another version"
        ));
    }
    let Some((length, rest)) = rest.split_first_chunk::<8>() else {
        return Err("is truncated".to_owned());
    };
    let length = usize::try_from(u64::from_le_bytes(*length)).ok();
    let end = length.and_then(|length| length.checked_add(SHA256_OUTPUT_LEN));
    // Earlier releases wrote no padding.
    let Some((_, zeros)) = end.and_then(|end| rest.split_at_checked(end)) else {
        return Err("is shorter than its header says: it is truncated or damaged".to_owned());
    };
    if zeros.iter().any(|byte| *byte != 0) {
        return Err("is longer than its header says: it is damaged".to_owned());
    }
    let (head_and_payload, sum) =
        bytes[..bytes.len() - zeros.len()].split_at(bytes.len() - zeros.len() - SHA256_OUTPUT_LEN);
    if digest(&SHA256, head_and_payload).as_ref() != sum {
        return Err("is damaged: its checksum is wrong".to_owned());
    }
    let payload = head_and_payload.get(HEAD..).unwrap_or_default();
    read(version, payload).map_err(|error| format!("cannot be understood: {error}"))
}

fn read(version: u32, payload: &[u8]) -> Result<Stored, encoding::Error> {
    match (version, payload.split_first()) {
        (FORMAT_VERSIONED, Some((minor, payload))) => encoding::read_stored(*minor, payload),
        (FORMAT_OLDEST, _) => {
            // Format 2 lacks the last field, the set of possible successors. Append an empty one.
            let mut stored = encoding::read_stored(MINOR_LOWEST, &[payload, &[0]].concat())?;
            // Format 2 had another kind of fingerprint, so the fork history is discarded once.
            stored.committed = None;
            if let Some(record) = &mut stored.record {
                record.history.clear();
            }
            Ok(stored)
        }
        _ => encoding::read_stored(MINOR_LOWEST, payload),
    }
}

#[cfg(fuzzing)]
pub(crate) mod fuzzing {
    use crm_core::data::record::Stored;

    /// # Errors
    /// Why the file is refused.
    pub fn decode_state(bytes: &[u8]) -> Result<Stored, String> {
        super::decode(bytes)
    }

    pub fn encode_state(stored: &Stored) -> Vec<u8> {
        super::encode(stored).expect("a store can be written")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::data::record::Record;
    use crm_core::types::id::{Epoch, NodeId, Stamp, StoreId};

    fn stored() -> Stored {
        let name = NodeId::new("alpha");
        let mut record = Record::founding("cluster: x\n", &name, StoreId(5));
        record.history.push_back((Stamp::default(), 9));
        Stored {
            writes: 4,
            epoch: Epoch(2),
            vote: Some(name),
            record: Some(record),
            committed: Some((Stamp::default(), 8)),
            ..Stored::new(StoreId(5))
        }
    }

    fn file(version: u32, payload: &[u8]) -> Vec<u8> {
        let mut bytes = MARK.to_vec();
        bytes.extend_from_slice(&version.to_le_bytes());
        bytes.extend_from_slice(&(payload.len() as u64).to_le_bytes());
        bytes.extend_from_slice(payload);
        let sum = digest(&SHA256, &bytes);
        bytes.extend_from_slice(sum.as_ref());
        bytes
    }

    fn format_of(bytes: &[u8]) -> u8 {
        bytes[MARK.len()]
    }

    #[test]
    fn a_store_of_format_2_is_read_without_its_fingerprints() {
        let (_, mut payload) = encoding::write_stored(&stored()).expect("it is written");
        payload.pop();
        let read = decode(&file(FORMAT_OLDEST, &payload)).expect("it is read");
        assert_eq!((read.store, read.writes, read.epoch), (StoreId(5), 4, Epoch(2)));
        assert_eq!(
            (&read.vote, read.committed, read.company.len()),
            (&Some("alpha".into()), None, 0)
        );
        assert!(read.record.as_ref().is_some_and(|record| record.history.is_empty()));
        assert_eq!(decode(&encode(&read).expect("it is written anew")), Ok(read));
    }

    /// This allows a downgrade as long as no newer feature is in use.
    #[test]
    fn a_newer_format_is_written_only_for_what_is_newer() {
        let mut stored = stored();
        assert_eq!(format_of(&encode(&stored).expect("written")), 3);
        stored.record.as_mut().expect("a record").needs = 3;
        let bytes = encode(&stored).expect("written");
        assert_eq!((format_of(&bytes), decode(&bytes)), (4, Ok(stored.clone())));
        stored.record.as_mut().expect("a record").needs = 0;
        assert_eq!(format_of(&encode(&stored).expect("written")), 3);
    }

    #[test]
    fn a_store_of_a_later_version_says_that_this_program_is_too_old() {
        let error = decode(&file(FORMAT_VERSIONED, &[99, 1, 2, 3])).expect_err("refused");
        assert!(error.contains("version 99") && error.contains("upgrade it"), "{error}");
        let error = decode(&file(7, &[])).expect_err("refused");
        assert!(error.contains("has format 7, this program reads 2 to 4"), "{error}");
    }
}
