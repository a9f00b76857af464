//! Statement parameters with explicit SQL types, which saves a round trip to infer them.

use std::borrow::Cow;

use tokio_postgres::types::{ToSql, Type};

/// A statement parameter with its SQL type.
#[derive(Clone, Debug)]
pub enum SqlValue<'a> {
    /// A `text`, or null.
    Text(Option<Cow<'a, str>>),
    /// A `text[]`.
    Texts(Vec<String>),
    /// A `bytea`.
    Bytes(Vec<u8>),
    /// A `bytea[]`.
    Blobs(Vec<Vec<u8>>),
    /// An `int4`.
    Int(i32),
    /// An `int4[]`.
    Ints(Vec<i32>),
    /// An `int8`.
    Long(i64),
    /// An `int8[]`.
    Longs(Vec<i64>),
    /// A `float8`.
    Float(f64),
}

impl SqlValue<'_> {
    /// Returns the value and its type in the form that the driver expects.
    pub(crate) fn typed(&self) -> (&(dyn ToSql + Sync), Type) {
        match self {
            Self::Text(text) => (text, Type::TEXT),
            Self::Texts(texts) => (texts, Type::TEXT_ARRAY),
            Self::Bytes(bytes) => (bytes, Type::BYTEA),
            Self::Blobs(blobs) => (blobs, Type::BYTEA_ARRAY),
            Self::Int(number) => (number, Type::INT4),
            Self::Ints(numbers) => (numbers, Type::INT4_ARRAY),
            Self::Long(number) => (number, Type::INT8),
            Self::Longs(numbers) => (numbers, Type::INT8_ARRAY),
            Self::Float(number) => (number, Type::FLOAT8),
        }
    }
}

macro_rules! from {
    ($($from:ty, $given:ident => $value:expr;)*) => {$(
        impl<'a> From<$from> for SqlValue<'a> {
            fn from($given: $from) -> Self {
                $value
            }
        }
    )*};
}

from! {
    &'a str, text => Self::Text(Some(text.into()));
    &'a String, text => Self::Text(Some(text.into()));
    String, text => Self::Text(Some(text.into()));
    Option<&'a str>, text => Self::Text(text.map(Into::into));
    Vec<String>, texts => Self::Texts(texts);
    Vec<u8>, bytes => Self::Bytes(bytes);
    Vec<Vec<u8>>, blobs => Self::Blobs(blobs);
    i32, number => Self::Int(number);
    Vec<i32>, numbers => Self::Ints(numbers);
    i64, number => Self::Long(number);
    Vec<i64>, numbers => Self::Longs(numbers);
    f64, number => Self::Float(number);
}
