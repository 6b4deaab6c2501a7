//! Reads JSON into a type, and leaves out only the fields that the type can't take. A required field that is missing reads as empty.

use std::borrow::Cow;

use serde::{
    Deserializer,
    de::{
        DeserializeOwned, IntoDeserializer, Visitor,
        value::{MapDeserializer, SeqDeserializer},
    },
    forward_to_deserialize_any,
};
use serde_json::{Value, json};
use serde_path_to_error::{Segment, Segments};

use crate::error::{Error, Result};

pub(super) fn read<T: DeserializeOwned>(json: &Value) -> Result<T> {
    let mut json = Cow::Borrowed(json);
    loop {
        match serde_path_to_error::deserialize(Lenient(&json)) {
            Ok(typed) => return Ok(typed),
            Err(error) if erase(json.to_mut(), error.path().iter(), &error.to_string()) => {}
            Err(error) => return Err(Error::Failed(format!("An object can't be read: {error}"))),
        }
    }
}

/// Sets the innermost value on the path to null. False if all of them are null already.
fn erase(value: &mut Value, mut path: Segments<'_>, message: &str) -> bool {
    let child = match path.next() {
        Some(Segment::Seq { index }) => value.get_mut(index),
        Some(Segment::Map { key }) => value.get_mut(key),
        _ => None,
    };
    child.is_some_and(|child| erase(child, path, message)) || erase_word(value, message) || !value.take().is_null()
}

/// The path ends early at a type with `serde(flatten)`, such as a role. Then only the message tells which word is unknown.
fn erase_word(value: &mut Value, message: &str) -> bool {
    match value {
        Value::String(word) if message.contains(&format!("variant `{word}`")) => !value.take().is_null(),
        Value::Array(items) => items.iter_mut().any(|item| erase_word(item, message)),
        Value::Object(fields) => fields.values_mut().any(|field| erase_word(field, message)),
        _ => false,
    }
}

/// Reads null, and a missing field, as the empty value of the wanted type.
#[derive(Clone, Copy)]
struct Lenient<'a>(&'a Value);

type Visited<'a, V> = serde_json::Result<<V as Visitor<'a>>::Value>;

macro_rules! or_empty {
    ($($method:ident: $empty:tt),*) => {$(
        fn $method<V: Visitor<'a>>(self, visitor: V) -> Visited<'a, V> {
            if self.0.is_null() { json!($empty).$method(visitor) } else { self.0.$method(visitor) }
        }
    )*};
}

impl<'a> Deserializer<'a> for Lenient<'a> {
    type Error = serde_json::Error;

    or_empty! {
        deserialize_bool: false, deserialize_i32: 0, deserialize_i64: 0, deserialize_u32: 0, deserialize_u64: 0,
        deserialize_string: "", deserialize_map: {}
    }

    forward_to_deserialize_any! {
        <W: Visitor<'a>> i8 i16 u8 u16 f32 f64 char str bytes byte_buf unit unit_struct tuple tuple_struct identifier ignored_any
    }

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Visited<'a, V> {
        self.0.deserialize_any(visitor)
    }

    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Visited<'a, V> {
        if self.0.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'a>>(self, _: &str, visitor: V) -> Visited<'a, V> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'a>>(self, visitor: V) -> Visited<'a, V> {
        match self.0 {
            Value::Array(items) => visitor.visit_seq(SeqDeserializer::new(items.iter().map(Self))),
            Value::Null => json!([]).deserialize_seq(visitor),
            other => other.deserialize_seq(visitor),
        }
    }

    fn deserialize_struct<V: Visitor<'a>>(self, _: &str, fields: &[&str], visitor: V) -> Visited<'a, V> {
        if !self.0.is_object() && !self.0.is_null() {
            return self.0.deserialize_map(visitor);
        }
        visitor.visit_map(MapDeserializer::new(fields.iter().map(|field| (*field, Self(&self.0[field])))))
    }

    /// The empty value is the variant for unknown words if there is one, and otherwise the first, which is the default.
    fn deserialize_enum<V: Visitor<'a>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Visited<'a, V> {
        match variants.iter().find(|variant| ["Other", "Unknown"].contains(variant)).or(variants.first()) {
            Some(empty) if self.0.is_null() => visitor.visit_enum(empty.into_deserializer()),
            _ => self.0.deserialize_enum(name, variants, visitor),
        }
    }
}

impl<'a> IntoDeserializer<'a, serde_json::Error> for Lenient<'a> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}
