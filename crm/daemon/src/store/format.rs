//! The layout of the state file: a magic string, the format version, the payload length, the
//! payload, a SHA-256 of all that, and zero padding to whole disk blocks.

use crate::migrate::state::{FORMAT_UNTAGGED, read_untagged};
use crm_core::data::encoding;
use crm_core::data::record::Stored;
use ring::digest::{SHA256, SHA256_OUTPUT_LEN, digest};
use std::io;

const MARK: &[u8; 8] = b"crmstate";
/// Its payload begins with the protocol version that is needed to read the rest.
const FORMAT: u32 = 4;
const HEAD: usize = 8 + 4 + 8;
/// The size of a disk block.
const BLOCK: usize = 4096;
/// Padding that lets the next version grow without a new block.
const PADDING_MIN: usize = 512;

pub(super) fn encode(stored: &Stored) -> io::Result<Vec<u8>> {
    let (minor, mut payload) = encoding::write_stored(stored).map_err(io::Error::other)?;
    payload.insert(0, minor);
    let mut bytes = Vec::with_capacity(HEAD + payload.len() + SHA256_OUTPUT_LEN);
    bytes.extend_from_slice(MARK);
    bytes.extend_from_slice(&FORMAT.to_le_bytes());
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
    if !(FORMAT_UNTAGGED..=FORMAT).contains(&version) {
        return Err(format!(
            "has format {version}, this program reads {FORMAT_UNTAGGED} to {FORMAT}: it was \
             written by another version"
        ));
    }
    let Some((length, rest)) = rest.split_first_chunk::<8>() else {
        return Err("is truncated".to_owned());
    };
    let length = usize::try_from(u64::from_le_bytes(*length)).ok();
    let end = length.and_then(|length| length.checked_add(SHA256_OUTPUT_LEN));
    // The padding may be missing.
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
        (FORMAT, Some((minor, payload))) => encoding::read_stored(*minor, payload),
        _ => read_untagged(payload),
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

    /// This allows a downgrade as long as no newer feature is in use.
    #[test]
    fn a_state_without_newer_content_is_written_in_the_lowest_version() {
        let bytes = encode(&stored()).expect("written");
        assert_eq!((bytes[MARK.len()], bytes[HEAD]), (4, encoding::MINOR_LOWEST));
        assert_eq!(decode(&bytes), Ok(stored()));
    }

    #[test]
    fn a_store_of_a_later_version_says_that_this_program_is_too_old() {
        let error = decode(&file(FORMAT, &[99, 1, 2, 3])).expect_err("refused");
        assert!(error.contains("version 99") && error.contains("upgrade it"), "{error}");
        let error = decode(&file(7, &[])).expect_err("refused");
        assert!(error.contains("has format 7, this program reads 3 to 4"), "{error}");
    }
}
