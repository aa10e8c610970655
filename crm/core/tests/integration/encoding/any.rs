//! Generates random values of any type that can be deserialised. So a test covers every kind and
//! every field, including those that are added later.

use crm_collections::SortedMap;
use fastrand::Rng;
use serde::de::value::{Error, U32Deserializer};
use serde::de::{self, DeserializeOwned, DeserializeSeed, IntoDeserializer, Visitor};

/// A source of values, and of what it made them of.
pub(crate) struct Any {
    random: Rng,
    depth: u32,
    /// Every type that was made, and how many fields or kinds it has.
    pub(crate) types: SortedMap<String, usize>,
    /// Every kind of every enumeration that was made.
    pub(crate) kinds: SortedMap<String, u32>,
}

impl Any {
    pub(crate) fn new(seed: u64) -> Any {
        Any {
            random: Rng::with_seed(seed),
            depth: 0,
            types: SortedMap::new(),
            kinds: SortedMap::new(),
        }
    }

    pub(crate) fn make<T: DeserializeOwned>(&mut self) -> T {
        self.depth = 0;
        T::deserialize(self).expect("a value can be made")
    }

    fn below(&mut self, end: u64) -> u64 {
        self.random.u64(..end.max(1))
    }

    /// Of any length up to that many bits: small numbers are as likely as large ones.
    fn bits(&mut self, most: u32) -> u128 {
        let wide = self.random.u128(..);
        let bits = self.below(u64::from(most) + 1) as u32;
        if bits == 0 { 0 } else { wide >> (128 - bits) }
    }

    fn text(&mut self) -> String {
        const LETTERS: [char; 12] =
            ['a', 'b', 'c', 'x', 'y', 'z', '0', '9', '-', '.', 'ü', '\u{1f40c}'];
        let length = self.below(6);
        (0..length).map(|_| LETTERS[self.below(LETTERS.len() as u64) as usize]).collect()
    }

    fn length(&mut self) -> usize {
        if self.depth > 12 { 0 } else { self.below(3) as usize }
    }

    fn inside<R>(&mut self, make: impl FnOnce(&mut Any) -> R) -> R {
        self.depth += 1;
        let made = make(self);
        self.depth -= 1;
        made
    }
}

macro_rules! number {
    ($($method:ident $visit:ident $type:ty, $bits:expr;)+) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            visitor.$visit(self.bits($bits) as $type)
        })+
    };
}

impl<'de> de::Deserializer<'de> for &mut Any {
    type Error = Error;

    number! {
        deserialize_u8 visit_u8 u8, 8;
        deserialize_u16 visit_u16 u16, 16;
        deserialize_u32 visit_u32 u32, 32;
        deserialize_u64 visit_u64 u64, 64;
        deserialize_u128 visit_u128 u128, 128;
        deserialize_i8 visit_i8 i8, 8;
        deserialize_i16 visit_i16 i16, 16;
        deserialize_i32 visit_i32 i32, 32;
        deserialize_i64 visit_i64 i64, 64;
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(de::Error::custom("a type of which nothing is known"))
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_bool(self.below(2) == 1)
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_string(self.text())
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_string(self.text())
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.below(2) == 0 {
            visitor.visit_none()
        } else {
            self.inside(|any| visitor.visit_some(any))
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let length = self.length();
        self.inside(|any| visitor.visit_seq(Parts(any, length)))
    }

    fn deserialize_tuple<V: Visitor<'de>>(
        self,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.inside(|any| visitor.visit_seq(Parts(any, length)))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let length = self.length();
        self.inside(|any| visitor.visit_map(Parts(any, length)))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.types.insert(name.to_owned(), fields.len());
        self.inside(|any| visitor.visit_seq(Parts(any, fields.len())))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        kinds: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.types.insert(name.to_owned(), kinds.len());
        let kind = self.below(kinds.len() as u64) as u32;
        let words = format!("{name}::{}", kinds[kind as usize]);
        *self.kinds.entry(words.clone()).or_default() += 1;
        self.inside(|any| visitor.visit_enum(Kind(any, kind, words)))
    }

    serde::forward_to_deserialize_any! {
        i128 f32 f64 char bytes byte_buf unit unit_struct tuple_struct identifier ignored_any
    }
}

struct Parts<'a>(&'a mut Any, usize);

impl<'de> de::SeqAccess<'de> for Parts<'_> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Error> {
        let Some(left) = self.1.checked_sub(1) else { return Ok(None) };
        self.1 = left;
        seed.deserialize(&mut *self.0).map(Some)
    }
}

impl<'de> de::MapAccess<'de> for Parts<'_> {
    type Error = Error;

    fn next_key_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Error> {
        de::SeqAccess::next_element_seed(self, seed)
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value, Error> {
        seed.deserialize(&mut *self.0)
    }
}

struct Kind<'a>(&'a mut Any, u32, String);

impl<'de> de::EnumAccess<'de> for Kind<'_> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<(T::Value, Self), Error> {
        let kind: U32Deserializer<Error> = self.1.into_deserializer();
        Ok((seed.deserialize(kind)?, self))
    }
}

impl<'de> de::VariantAccess<'de> for Kind<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Error> {
        seed.deserialize(self.0)
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(Parts(self.0, length))
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.0.types.insert(self.2, fields.len());
        visitor.visit_seq(Parts(self.0, fields.len()))
    }
}
