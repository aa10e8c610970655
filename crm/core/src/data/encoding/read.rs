//! Decodes the output of [`super::write`], in either form.

use super::{Error, shapes};
use serde::de::value::U32Deserializer;
use serde::de::{self, DeserializeSeed, IntoDeserializer, Visitor};

/// The unread bytes.
#[derive(Debug)]
pub(super) struct Reader<'de> {
    bytes: &'de [u8],
    /// Tagged fields follow the fixed ones.
    is_tagged: bool,
}

fn error(text: &str) -> Error {
    Error(text.to_owned())
}

impl<'de> Reader<'de> {
    pub(super) fn new(bytes: &'de [u8], is_tagged: bool) -> Reader<'de> {
        Reader { bytes, is_tagged }
    }

    pub(super) fn left(&self) -> usize {
        self.bytes.len()
    }

    fn take(&mut self, length: usize) -> Result<&'de [u8], Error> {
        let split = self.bytes.split_at_checked(length);
        let (taken, left) = split.ok_or_else(|| error("it ends too early"))?;
        self.bytes = left;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Error> {
        self.take(N)?.try_into().map_err(|_| error("it ends too early"))
    }

    fn byte(&mut self) -> Result<u8, Error> {
        self.array::<1>().map(|[byte]| byte)
    }

    fn flag(&mut self) -> Result<bool, Error> {
        match self.byte()? {
            0 => Ok(false),
            1 => Ok(true),
            other => Err(Error(format!("{other} is neither yes nor no"))),
        }
    }

    /// A number of at most that many bits.
    fn number(&mut self, bits: u32) -> Result<u128, Error> {
        let mut number = 0u128;
        for shift in (0..bits).step_by(7) {
            let byte = self.byte()?;
            let part = u128::from(byte & 0x7f);
            if bits - shift < 7 && part >> (bits - shift) != 0 {
                break;
            }
            number |= part << shift;
            if byte & 0x80 == 0 {
                return Ok(number);
            }
        }
        Err(Error(format!("a number of more than {bits} bits")))
    }

    fn signed(&mut self, bits: u32) -> Result<i64, Error> {
        let number = self.number(bits)? as u64;
        Ok((number >> 1) as i64 ^ -((number & 1) as i64))
    }

    fn length(&mut self) -> Result<usize, Error> {
        usize::try_from(self.number(64)?).map_err(|_| error("it is too long"))
    }

    fn text(&mut self) -> Result<&'de str, Error> {
        let length = self.length()?;
        std::str::from_utf8(self.take(length)?).map_err(|_| error("a text that is no UTF-8"))
    }

    fn fields<V: Visitor<'de>>(
        &mut self,
        of: &str,
        kind: &str,
        known: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        let fixed = shapes::fixed(of, kind).min(known);
        let mut fields = Fields { reader: self, next: 0, known, fixed, newer: None, ended: false };
        let value = visitor.visit_seq(&mut fields)?;
        fields.pass_over_the_rest()?;
        Ok(value)
    }
}

macro_rules! numbers {
    ($($method:ident $visit:ident $type:ty, $read:ident $bits:expr;)+) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            visitor.$visit(self.$read($bits)? as $type)
        })+
    };
}

impl<'de> de::Deserializer<'de> for &mut Reader<'de> {
    type Error = Error;

    numbers! {
        deserialize_u16 visit_u16 u16, number 16;
        deserialize_u32 visit_u32 u32, number 32;
        deserialize_u64 visit_u64 u64, number 64;
        deserialize_u128 visit_u128 u128, number 128;
        deserialize_i16 visit_i16 i16, signed 16;
        deserialize_i32 visit_i32 i32, signed 32;
        deserialize_i64 visit_i64 i64, signed 64;
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(error("the bytes do not say of what type they are"))
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_bool(self.flag()?)
    }

    fn deserialize_u8<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_u8(self.byte()?)
    }

    fn deserialize_i8<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_i8(self.byte()? as i8)
    }

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_f32(f32::from_le_bytes(self.array()?))
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_f64(f64::from_le_bytes(self.array()?))
    }

    fn deserialize_char<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let mut letters = self.text()?.chars();
        match (letters.next(), letters.next()) {
            (Some(letter), None) => visitor.visit_char(letter),
            _ => Err(error("not one letter")),
        }
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_borrowed_str(self.text()?)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_str(visitor)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let length = self.length()?;
        visitor.visit_borrowed_bytes(self.take(length)?)
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.flag()? { visitor.visit_some(self) } else { visitor.visit_none() }
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let left = self.length()?;
        visitor.visit_seq(Parts { reader: self, left })
    }

    fn deserialize_tuple<V: Visitor<'de>>(
        self,
        left: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_seq(Parts { reader: self, left })
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        left: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_seq(Parts { reader: self, left })
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let left = self.length()?;
        visitor.visit_map(Parts { reader: self, left })
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        of: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.fields(of, "", fields.len(), visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        of: &'static str,
        kinds: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_enum(Kind { reader: self, of, kinds, kind: "" })
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_any(visitor)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_any(visitor)
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

/// Parts of a list, a map or a tuple.
struct Parts<'a, 'de> {
    reader: &'a mut Reader<'de>,
    left: usize,
}

impl<'de> de::SeqAccess<'de> for Parts<'_, 'de> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Error> {
        let Some(left) = self.left.checked_sub(1) else { return Ok(None) };
        self.left = left;
        seed.deserialize(&mut *self.reader).map(Some)
    }

    fn size_hint(&self) -> Option<usize> {
        // A length is only believed as far as there are bytes for it.
        Some(self.left.min(self.reader.left()))
    }
}

impl<'de> de::MapAccess<'de> for Parts<'_, 'de> {
    type Error = Error;

    fn next_key_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Error> {
        de::SeqAccess::next_element_seed(self, seed)
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value, Error> {
        seed.deserialize(&mut *self.reader)
    }
}

/// Fields of a structure: the fixed ones, then the tagged ones that are there.
struct Fields<'a, 'de> {
    reader: &'a mut Reader<'de>,
    next: usize,
    /// How many this program knows.
    known: usize,
    fixed: usize,
    /// A newer field whose turn has not come: its number and its bytes.
    newer: Option<(usize, &'de [u8])>,
    ended: bool,
}

impl<'de> Fields<'_, 'de> {
    /// The newer field that comes next in the bytes.
    fn peek(&mut self) -> Result<Option<(usize, &'de [u8])>, Error> {
        if self.newer.is_none() && !self.ended && self.reader.is_tagged {
            let number = self.reader.length()?;
            let Some(number) = number.checked_sub(1) else {
                self.ended = true;
                return Ok(None);
            };
            let length = self.reader.length()?;
            self.newer = Some((number, self.reader.take(length)?));
        }
        Ok(self.newer)
    }

    /// Skips the fields that a later version has added.
    fn pass_over_the_rest(mut self) -> Result<(), Error> {
        while self.peek()?.is_some() {
            self.newer = None;
        }
        Ok(())
    }
}

impl<'de> de::SeqAccess<'de> for &mut Fields<'_, 'de> {
    type Error = Error;

    /// Returns `None` for a missing field, which then gets its default. The caller still asks for
    /// the next field.
    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Error> {
        let number = self.next;
        if number >= self.known {
            return Ok(None);
        }
        self.next += 1;
        if number < self.fixed {
            return seed.deserialize(&mut *self.reader).map(Some);
        }
        match self.peek()? {
            Some((found, bytes)) if found == number => {
                self.newer = None;
                let mut own = Reader::new(bytes, true);
                let value = seed.deserialize(&mut own)?;
                if own.left() > 0 { Err(error("a field is too long")) } else { Ok(Some(value)) }
            }
            Some((found, _)) if found < number => Err(error("a field is out of order")),
            _ => Ok(None),
        }
    }
}

/// One kind of an enumeration.
struct Kind<'a, 'de> {
    reader: &'a mut Reader<'de>,
    of: &'static str,
    kinds: &'static [&'static str],
    kind: &'static str,
}

impl<'de> de::EnumAccess<'de> for Kind<'_, 'de> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<T: DeserializeSeed<'de>>(mut self, seed: T) -> Result<(T::Value, Self), Error> {
        let number = self.reader.number(32)? as u32;
        let kind = self.kinds.get(number as usize);
        self.kind = kind.ok_or_else(|| Error(format!("{} has no kind {number}", self.of)))?;
        let number: U32Deserializer<Error> = number.into_deserializer();
        Ok((seed.deserialize(number)?, self))
    }
}

impl<'de> de::VariantAccess<'de> for Kind<'_, 'de> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Error> {
        seed.deserialize(self.reader)
    }

    fn tuple_variant<V: Visitor<'de>>(self, left: usize, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(Parts { reader: self.reader, left })
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.reader.fields(self.of, self.kind, fields.len(), visitor)
    }
}
