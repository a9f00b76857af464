//! Reads an object's values straight from its memory, which is several times as quick as through the C interface.
//!
//! QuickJS gives objects with the same prototype, keys and flags the same *shape*, and never changes a shape that two objects
//! have. An object therefore has the keys of a private sample if it has the sample's shape.

use std::ffi::{CStr, c_void};
use std::{iter, slice};

use rquickjs::{Result, Value, qjs};

use crate::{Keys, build, class_of, is_extensible};

/// Panics unless QuickJS has the version whose objects this module can read.
pub(crate) fn check_version() {
    // SAFETY: this returns a constant string.
    let version = unsafe { CStr::from_ptr(qjs::JS_GetVersion()) };
    let is_known = version.to_bytes().starts_with(b"0.18.");
    assert!(is_known, "compare `ObjectHead` with `JSObject` and `JSProperty` of {version:?}");
}

/// The first fields of `JSObject`.
#[repr(C)]
struct ObjectHead {
    _links: [*const c_void; 2],
    _flags_and_class: [u16; 2],
    shape: *const c_void,
    /// In the order of the shape's keys. The `JSProperty` of a data property is its value.
    properties: *const qjs::JSValue,
}

#[inline]
fn head_of(value: &Value<'_>) -> Option<*const ObjectHead> {
    // SAFETY: this only reads the value, and follows no pointer.
    value.is_object().then(|| unsafe { qjs::JS_VALUE_GET_PTR(value.as_raw()) }.cast_const().cast())
}

/// The address of a shape. No other has it while an object has the shape.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct ShapeId(usize);

impl ShapeId {
    #[inline]
    pub(crate) fn of(value: &Value<'_>) -> Option<Self> {
        // SAFETY: the value keeps its object alive.
        head_of(value).map(|head| Self(unsafe { (*head).shape }.addr()))
    }
}

/// The shape of plain objects with certain keys, all of them ordinary data properties.
pub(crate) struct Shape<'js> {
    /// No JavaScript can reach this object, so it keeps its shape.
    _sample: Value<'js>,
    id: ShapeId,
    class: qjs::JSClassID,
    len: usize,
}

impl<'js> Shape<'js> {
    pub(crate) fn new(keys: &Keys<'js>) -> Result<Self> {
        let null = Value::new_null(keys.ctx.clone());
        let sample = build(&keys.ctx, Some(keys), iter::repeat(&null))?;
        let id = ShapeId::of(&sample).ok_or(rquickjs::Error::Unknown)?;
        Ok(Self { id, class: class_of(&sample), len: keys.entries().len(), _sample: sample })
    }

    pub(crate) fn id(&self) -> ShapeId {
        self.id
    }

    /// Lends the values of an extensible plain object with this shape to `look`, which must not change the object.
    #[inline]
    pub(crate) fn with_values<T>(
        &self,
        value: &Value<'js>,
        look: impl FnOnce(&[qjs::JSValue]) -> T,
    ) -> Option<T> {
        let head = head_of(value)?;
        let fits = ShapeId::of(value) == Some(self.id) && class_of(value) == self.class;
        // SAFETY: like the sample, the object has `len` data properties. It has an allocation for them even if they are none.
        (fits && is_extensible(value))
            .then(|| look(unsafe { slice::from_raw_parts((*head).properties, self.len) }))
    }
}
