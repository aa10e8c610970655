//! The encoder. It writes the fixed fields in place, and each other one with its number and length.

use super::{Error, MINOR_UNTAGGED, shapes};
use serde::ser::{self, Serialize};

/// Room for the most common packet.
const HEARTBEAT_BYTES: usize = 256;

/// Bytes for a node of one version, and the version needed to express the whole value.
#[derive(Debug)]
pub(super) struct Writer {
    bytes: Vec<u8>,
    minor: u8,
    needs: u8,
}

impl Writer {
    pub(super) fn new(minor: u8) -> Writer {
        Writer { bytes: Vec::with_capacity(HEARTBEAT_BYTES), minor, needs: MINOR_UNTAGGED }
    }

    pub(super) fn of(value: &impl Serialize, minor: u8) -> Result<Writer, Error> {
        let mut writer = Writer::new(minor);
        value.serialize(&mut writer)?;
        Ok(writer)
    }

    pub(super) fn is_tagged(&self) -> bool {
        self.minor > MINOR_UNTAGGED
    }

    pub(super) fn needs(&self) -> u8 {
        self.needs
    }

    pub(super) fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    pub(super) fn byte(&mut self, byte: u8) {
        self.bytes.push(byte);
    }

    /// Seven bits a byte, least first; the eighth says that more follow.
    fn number(&mut self, mut number: u128) {
        while number >= 0x80 {
            self.bytes.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.bytes.push(number as u8);
    }

    fn signed(&mut self, number: i64) {
        self.number(u128::from(((number << 1) ^ (number >> 63)) as u64));
    }

    fn length(&mut self, length: Option<usize>) -> Result<(), Error> {
        let length = length.ok_or_else(|| Error("a list of unknown length".to_owned()))?;
        self.number(length as u128);
        Ok(())
    }

    fn kind(&mut self, of: &str, number: u32, kind: &str) -> Result<(), Error> {
        let since = shapes::since(of, "", number as usize);
        if since > self.minor {
            return Err(Error(format!("version {} has no {of} {kind}", self.minor)));
        }
        self.needs = self.needs.max(since);
        self.number(u128::from(number));
        Ok(())
    }
}

macro_rules! numbers {
    ($($method:ident $type:ty as $like:ty => $write:ident;)+) => {
        $(fn $method(self, value: $type) -> Result<(), Error> {
            self.$write(<$like>::from(value));
            Ok(())
        })+
    };
}

impl<'a> ser::Serializer for &'a mut Writer {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Fields<'a>;
    type SerializeStructVariant = Fields<'a>;

    numbers! {
        serialize_bool bool as u8 => byte;
        serialize_u8 u8 as u8 => byte;
        serialize_u16 u16 as u128 => number;
        serialize_u32 u32 as u128 => number;
        serialize_u64 u64 as u128 => number;
        serialize_u128 u128 as u128 => number;
        serialize_i16 i16 as i64 => signed;
        serialize_i32 i32 as i64 => signed;
        serialize_i64 i64 as i64 => signed;
    }

    fn serialize_i8(self, value: i8) -> Result<(), Error> {
        self.byte(value as u8);
        Ok(())
    }

    fn serialize_f32(self, value: f32) -> Result<(), Error> {
        self.bytes.extend_from_slice(&value.to_le_bytes());
        Ok(())
    }

    fn serialize_f64(self, value: f64) -> Result<(), Error> {
        self.bytes.extend_from_slice(&value.to_le_bytes());
        Ok(())
    }

    fn serialize_char(self, value: char) -> Result<(), Error> {
        self.serialize_str(value.encode_utf8(&mut [0; 4]))
    }

    fn serialize_str(self, value: &str) -> Result<(), Error> {
        self.serialize_bytes(value.as_bytes())
    }

    fn serialize_bytes(self, value: &[u8]) -> Result<(), Error> {
        self.number(value.len() as u128);
        self.bytes.extend_from_slice(value);
        Ok(())
    }

    fn serialize_none(self) -> Result<(), Error> {
        self.byte(0);
        Ok(())
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<(), Error> {
        self.byte(1);
        value.serialize(self)
    }

    fn serialize_unit(self) -> Result<(), Error> {
        Ok(())
    }

    fn serialize_unit_struct(self, _: &'static str) -> Result<(), Error> {
        Ok(())
    }

    fn serialize_unit_variant(
        self,
        of: &'static str,
        number: u32,
        kind: &'static str,
    ) -> Result<(), Error> {
        self.kind(of, number, kind)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        value: &T,
    ) -> Result<(), Error> {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        of: &'static str,
        number: u32,
        kind: &'static str,
        value: &T,
    ) -> Result<(), Error> {
        self.kind(of, number, kind)?;
        value.serialize(self)
    }

    fn serialize_seq(self, length: Option<usize>) -> Result<Self, Error> {
        self.length(length)?;
        Ok(self)
    }

    fn serialize_tuple(self, _: usize) -> Result<Self, Error> {
        Ok(self)
    }

    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Self, Error> {
        Ok(self)
    }

    fn serialize_tuple_variant(
        self,
        of: &'static str,
        number: u32,
        kind: &'static str,
        _: usize,
    ) -> Result<Self, Error> {
        self.kind(of, number, kind)?;
        Ok(self)
    }

    fn serialize_map(self, length: Option<usize>) -> Result<Self, Error> {
        self.length(length)?;
        Ok(self)
    }

    fn serialize_struct(self, of: &'static str, _: usize) -> Result<Fields<'a>, Error> {
        Ok(Fields::new(self, of, ""))
    }

    fn serialize_struct_variant(
        self,
        of: &'static str,
        number: u32,
        kind: &'static str,
        _: usize,
    ) -> Result<Fields<'a>, Error> {
        self.kind(of, number, kind)?;
        Ok(Fields::new(self, of, kind))
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

macro_rules! parts {
    ($($trait:ident $method:ident;)+) => {
        $(impl ser::$trait for &mut Writer {
            type Ok = ();
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
                value.serialize(&mut **self)
            }

            fn end(self) -> Result<(), Error> {
                Ok(())
            }
        })+
    };
}

parts! {
    SerializeSeq serialize_element;
    SerializeTuple serialize_element;
    SerializeTupleStruct serialize_field;
    SerializeTupleVariant serialize_field;
}

impl ser::SerializeMap for &mut Writer {
    type Ok = ();
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        key.serialize(&mut **self)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        value.serialize(&mut **self)
    }

    fn end(self) -> Result<(), Error> {
        Ok(())
    }
}

/// The fields of one structure: the fixed ones in place, the tagged ones behind them.
#[derive(Debug)]
pub(super) struct Fields<'a> {
    writer: &'a mut Writer,
    of: &'static str,
    kind: &'static str,
    next: usize,
    fixed: usize,
    newer: Vec<u8>,
}

impl<'a> Fields<'a> {
    fn new(writer: &'a mut Writer, of: &'static str, kind: &'static str) -> Fields<'a> {
        let fixed = shapes::fixed(of, kind);
        Fields { writer, of, kind, next: 0, fixed, newer: Vec::new() }
    }

    fn field<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let number = self.next;
        self.next += 1;
        if number < self.fixed {
            return value.serialize(&mut *self.writer);
        }
        let since = shapes::since(self.of, self.kind, number);
        let is_written = since <= self.writer.minor;
        // A field that is left out is only inspected, so it may hold any kind.
        let mut own = Writer::new(if is_written { self.writer.minor } else { u8::MAX });
        value.serialize(&mut own)?;
        // All zeros is the default: false, 0, or empty.
        if own.bytes.iter().all(|byte| *byte == 0) {
            return Ok(());
        }
        self.writer.needs = self.writer.needs.max(own.needs).max(since);
        if is_written {
            let mut newer = Writer { bytes: std::mem::take(&mut self.newer), ..Writer::new(0) };
            newer.number(number as u128 + 1);
            newer.number(own.bytes.len() as u128);
            newer.bytes.append(&mut own.bytes);
            self.newer = newer.bytes;
        }
        Ok(())
    }

    fn finish(mut self) {
        if self.writer.is_tagged() {
            self.writer.bytes.append(&mut self.newer);
            self.writer.byte(0);
        }
    }
}

macro_rules! fields {
    ($($trait:ident)+) => {
        $(impl ser::$trait for Fields<'_> {
            type Ok = ();
            type Error = Error;

            fn serialize_field<T: Serialize + ?Sized>(
                &mut self,
                _: &'static str,
                value: &T,
            ) -> Result<(), Error> {
                self.field(value)
            }

            fn skip_field(&mut self, name: &'static str) -> Result<(), Error> {
                Err(Error(format!("{}.{name} may not be left out", self.of)))
            }

            fn end(self) -> Result<(), Error> {
                self.finish();
                Ok(())
            }
        })+
    };
}
fields!(SerializeStruct SerializeStructVariant);
