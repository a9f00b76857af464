//! Reads and builds plain QuickJS objects and arrays, without running any JavaScript.
//!
//! rquickjs gives no access to a property's flags, and so cannot tell a getter or a hidden property from data. This crate
//! calls the C interface instead. Only a rules process runs it.

use std::cell::RefCell;
use std::mem::MaybeUninit;
use std::ptr::{self, NonNull};
use std::rc::Rc;
use std::slice;

use rquickjs::atom::PredefinedAtom;
use rquickjs::{Array, Ctx, Error, Object, Result, Value, qjs};
use rustc_hash::FxHashMap;

use self::shape::{Shape, ShapeId};

mod shape;

/// Maximum number of shapes that a reader remembers, and of the keys of one.
const SHAPES_MAX: usize = 1_024;
const SHAPE_KEYS_MAX: usize = 32;

const ALL_KEYS: i32 = (qjs::JS_GPN_STRING_MASK | qjs::JS_GPN_SYMBOL_MASK).cast_signed();
const ORDINARY: i32 = qjs::JS_PROP_C_W_E.cast_signed();
const ENUMERABLE: i32 = qjs::JS_PROP_ENUMERABLE.cast_signed();

/// The keys of an object, in order. It keeps them alive, so their ids stay valid.
pub struct Keys<'js> {
    ctx: Ctx<'js>,
    table: NonNull<qjs::JSPropertyEnum>,
    len: u32,
    /// The shape of mutable objects with these keys.
    shape: Option<Shape<'js>>,
}

impl<'js> Keys<'js> {
    #[inline]
    fn of(object: &Value<'js>) -> Result<Self> {
        let (ctx, mut table, mut len) = (object.ctx(), ptr::null_mut(), 0);
        // SAFETY: the value belongs to the context, and both pointers can be written.
        unsafe {
            let (ctx, object) = (ctx.as_raw().as_ptr(), object.as_raw());
            qjs::JS_GetOwnPropertyNames(ctx, &raw mut table, &raw mut len, object, ALL_KEYS);
        }
        // The table stays null after a failure.
        let table = NonNull::new(table).ok_or(Error::Exception)?;
        Ok(Self { table, ctx: ctx.clone(), len, shape: None })
    }

    /// Whether a value is a plain object, none of it frozen, with exactly these keys and values. It is much quicker than
    /// [`Reader::read`], but does not recognise every such object.
    #[inline]
    pub fn are_those_of<'a>(
        &self,
        value: &Value<'js>,
        values: impl Iterator<Item = &'a Value<'js>>,
    ) -> bool
    where
        'js: 'a,
    {
        let are_same = |own: &[qjs::JSValue]| own.iter().zip(values).all(|(a, b)| is_same(a, b));
        self.shape.as_ref().and_then(|it| it.with_values(value, are_same)) == Some(true)
    }

    #[inline]
    fn entries(&self) -> &[qjs::JSPropertyEnum] {
        // SAFETY: QuickJS has initialised this many entries, and this value owns them.
        unsafe { slice::from_raw_parts(self.table.as_ptr(), self.len as usize) }
    }

    /// Returns a number that only this key has.
    #[inline]
    pub fn id(&self, index: usize) -> Option<u32> {
        self.entries().get(index).map(|it| it.atom)
    }

    /// Returns a key, which is a string or a symbol.
    pub fn name(&self, index: usize) -> Result<Value<'js>> {
        let atom = self.entries()[index].atom;
        // SAFETY: the atom is alive, and the caller owns the returned value.
        unsafe { owned(&self.ctx, qjs::JS_AtomToValue(self.ctx.as_raw().as_ptr(), atom)) }
    }
}

impl PartialEq for Keys<'_> {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        ptr::eq(self, other)
            || self.len == other.len
                && self.entries().iter().zip(other.entries()).all(|(a, b)| a.atom == b.atom)
    }
}

impl Drop for Keys<'_> {
    #[inline]
    fn drop(&mut self) {
        let ctx = self.ctx.as_raw().as_ptr();
        // SAFETY: the table came from this context, and is not used again.
        unsafe { qjs::JS_FreePropertyEnum(ctx, self.table.as_ptr(), self.len) }
    }
}

/// Takes a value that a C function has returned.
///
/// # Safety
///
/// The caller must own a reference to the value, which must belong to the context.
#[inline]
unsafe fn owned<'js>(ctx: &Ctx<'js>, value: qjs::JSValue) -> Result<Value<'js>> {
    // SAFETY: as the caller promises.
    let value = unsafe { Value::from_raw(ctx.clone(), value) };
    // SAFETY: this only reads the tag.
    if unsafe { qjs::JS_IsException(value.as_raw()) } { Err(Error::Exception) } else { Ok(value) }
}

/// Adds a reference to a value that an object holds.
///
/// # Safety
///
/// The value must be alive, and belong to the context.
#[inline]
unsafe fn shared<'js>(ctx: &Ctx<'js>, value: qjs::JSValue) -> Value<'js> {
    // SAFETY: as the caller promises, and the new reference is ours.
    unsafe { Value::from_raw(ctx.clone(), qjs::JS_DupValue(ctx.as_raw().as_ptr(), value)) }
}

/// Adds a reference to a value, for a C function that takes one.
fn lend(value: &Value<'_>) -> qjs::JSValue {
    // SAFETY: the value belongs to its context.
    unsafe { qjs::JS_DupValue(value.ctx().as_raw().as_ptr(), value.as_raw()) }
}

/// Returns a number that no other object has while this one is alive.
#[inline]
pub fn address_of(object: &Value<'_>) -> usize {
    // SAFETY: this only reads the value, and follows no pointer.
    unsafe { qjs::JS_VALUE_GET_PTR(object.as_raw()) }.addr()
}

/// Returns a flat copy of a *rope*, which is how QuickJS keeps a long result of `+`, and `None` for any other value. By `==`, a
/// rope differs from an equal flat string, such as one that was parsed.
#[inline]
pub fn flattened<'js>(value: &Value<'js>) -> Result<Option<Value<'js>>> {
    let (ctx, raw) = (value.ctx(), value.as_raw());
    // SAFETY: the value belongs to the context, and the caller owns the returned string.
    unsafe {
        let is_rope = qjs::JS_VALUE_GET_TAG(raw) == qjs::JS_TAG_STRING_ROPE;
        is_rope.then(|| owned(ctx, qjs::JS_ToString(ctx.as_raw().as_ptr(), raw))).transpose()
    }
}

/// What a plain object or array has besides its values.
pub struct Layout<'js> {
    /// `None` for an array.
    pub keys: Option<Rc<Keys<'js>>>,
    /// Whether nothing of it is frozen, sealed or read-only.
    pub is_mutable: bool,
}

/// The class and the prototype of plain objects, or of arrays.
struct Kind<'js> {
    class: qjs::JSClassID,
    prototype: Object<'js>,
}

impl<'js> Kind<'js> {
    #[inline]
    fn has(&self, value: &Value<'js>) -> bool {
        let ctx = value.ctx().as_raw().as_ptr();
        if class_of(value) != self.class {
            return false;
        }
        // SAFETY: the value belongs to the context and is no proxy, and the caller owns the returned prototype.
        unsafe {
            let prototype = qjs::JS_GetPrototype(ctx, value.as_raw());
            let has_prototype = is_same(&prototype, &self.prototype);
            qjs::JS_FreeValue(ctx, prototype);
            has_prototype
        }
    }

    fn of(sample: &Object<'js>) -> Result<Self> {
        Ok(Self {
            class: class_of(sample),
            prototype: sample.get_prototype().ok_or(Error::Unknown)?,
        })
    }
}

#[inline]
fn class_of(value: &Value<'_>) -> qjs::JSClassID {
    // SAFETY: this accepts any live value.
    unsafe { qjs::JS_GetClassID(value.as_raw()) }
}

/// Reads the plain objects and arrays of one context.
pub struct Reader<'js> {
    object: Kind<'js>,
    array: Kind<'js>,
    shapes: RefCell<FxHashMap<ShapeId, Rc<Keys<'js>>>>,
}

impl<'js> Reader<'js> {
    /// Creates a reader.
    pub fn new(ctx: &Ctx<'js>) -> Result<Self> {
        shape::check_version();
        let (object, array) = (Object::new(ctx.clone())?, Array::new(ctx.clone())?);
        let (object, array) = (Kind::of(&object)?, Kind::of(array.as_object())?);
        Ok(Self { object, array, shapes: RefCell::default() })
    }

    /// Releases the keys of the objects that were read so far.
    pub fn forget_keys(&self) {
        self.shapes.borrow_mut().clear();
    }

    /// Whether plain objects or arrays inherit a `toJSON`.
    pub fn inherits_to_json(&self) -> Result<bool> {
        Ok(self.array.prototype.contains_key(PredefinedAtom::ToJSON)?
            || self.object.prototype.contains_key(PredefinedAtom::ToJSON)?)
    }

    /// Appends the values of an object's properties, or an array's items.
    ///
    /// Returns `None` for any other class or prototype, a getter, a property that is not enumerable, and an array with holes or
    /// further properties.
    pub fn read(
        &self,
        value: &Value<'js>,
        values: &mut Vec<Value<'js>>,
    ) -> Result<Option<Layout<'js>>> {
        if let Some(keys) = self.read_by_shape(value, values) {
            return Ok(Some(Layout { keys: Some(keys), is_mutable: true }));
        }
        let is_array = self.array.has(value);
        if !is_array && !self.object.has(value) {
            return Ok(None);
        }
        let (ctx, keys) = (value.ctx(), Keys::of(value)?);
        let (mut entries, mut flags) = (keys.entries(), ORDINARY);
        if is_array {
            // Indexes come first, and `length` is the oldest of the other keys.
            let Some((last, indexes)) = entries.split_last() else { return Ok(None) };
            let is_dense = with_property(value, last.atom, |length, own_flags| {
                flags &= own_flags | !qjs::JS_PROP_WRITABLE.cast_signed();
                // SAFETY: this only reads the value, and follows no pointer.
                let (tag, number) =
                    unsafe { (qjs::JS_VALUE_GET_TAG(*length), qjs::JS_VALUE_GET_INT(*length)) };
                tag == qjs::JS_TAG_INT && usize::try_from(number) == Ok(indexes.len())
            });
            if last.atom != PredefinedAtom::Length as u32 || is_dense != Some(true) {
                return Ok(None);
            }
            entries = indexes;
        }
        for entry in entries {
            let push = |found: &qjs::JSValue, own_flags| {
                flags &= own_flags;
                // SAFETY: the value is alive, and belongs to the context.
                values.push(unsafe { shared(ctx, *found) });
            };
            with_property(value, entry.atom, push).ok_or(Error::Exception)?;
        }
        let is_mutable = flags == ORDINARY && is_extensible(value);
        let keys = match is_array {
            true => None,
            false if is_mutable && entries.len() <= SHAPE_KEYS_MAX => Some(self.remember(keys)?),
            false => Some(Rc::new(keys)),
        };
        Ok((flags & ENUMERABLE != 0).then_some(Layout { keys, is_mutable }))
    }

    /// Like [`Self::read`], for an object of a known shape.
    #[inline]
    fn read_by_shape(
        &self,
        value: &Value<'js>,
        values: &mut Vec<Value<'js>>,
    ) -> Option<Rc<Keys<'js>>> {
        let keys = self.shapes.borrow().get(&ShapeId::of(value)?)?.clone();
        // SAFETY: the object holds its values, which belong to its context.
        let share = |own: &qjs::JSValue| unsafe { shared(value.ctx(), *own) };
        keys.shape.as_ref()?.with_values(value, |own| values.extend(own.iter().map(share)))?;
        Some(keys)
    }

    fn remember(&self, mut keys: Keys<'js>) -> Result<Rc<Keys<'js>>> {
        let shape = Shape::new(&keys)?;
        let (id, mut shapes) = (shape.id(), self.shapes.borrow_mut());
        if shapes.len() == SHAPES_MAX {
            shapes.clear();
        }
        keys.shape = Some(shape);
        Ok(shapes.entry(id).or_insert_with(|| Rc::new(keys)).clone())
    }
}

/// The object must be no proxy.
#[inline]
fn is_extensible(object: &Value<'_>) -> bool {
    // SAFETY: the value belongs to its context.
    unsafe { qjs::JS_IsExtensible(object.ctx().as_raw().as_ptr(), object.as_raw()) == 1 }
}

/// Whether two values have the same bits.
#[inline]
fn is_same(raw: &qjs::JSValue, value: &Value<'_>) -> bool {
    // SAFETY: this only reads the two values, and follows no pointer.
    let bits = |it| unsafe { (qjs::JS_VALUE_GET_TAG(it), qjs::JS_VALUE_GET_FLOAT64(it).to_bits()) };
    bits(*raw) == bits(value.as_raw())
}

/// Lends the value of an own property to `look`, with its flags. An accessor has no flags.
#[inline(always)]
fn with_property<T>(
    object: &Value<'_>,
    key: qjs::JSAtom,
    look: impl FnOnce(&qjs::JSValue, i32) -> T,
) -> Option<T> {
    let (ctx, mut found) =
        (object.ctx().as_raw().as_ptr(), MaybeUninit::<qjs::JSPropertyDescriptor>::uninit());
    // SAFETY: the object and the key belong to the context. A result of 1 means that the descriptor is initialised, and that
    // the caller owns its three values, of which the getter and the setter are undefined unless it is an accessor.
    unsafe {
        if qjs::JS_GetOwnProperty(ctx, found.as_mut_ptr(), object.as_raw(), key) != 1 {
            return None;
        }
        let found = found.assume_init_ref();
        let is_accessor = found.flags & qjs::JS_PROP_TMASK.cast_signed() != 0;
        let result = look(&found.value, if is_accessor { 0 } else { found.flags });
        if is_accessor {
            qjs::JS_FreeValue(ctx, found.getter);
            qjs::JS_FreeValue(ctx, found.setter);
        }
        qjs::JS_FreeValue(ctx, found.value);
        Some(result)
    }
}

/// Builds an array, or an object with these keys. Like `JSON.parse`, it calls no setter, and has no undefined member.
pub fn build<'a, 'js: 'a>(
    ctx: &Ctx<'js>,
    keys: Option<&Keys<'js>>,
    values: impl Iterator<Item = &'a Value<'js>>,
) -> Result<Value<'js>> {
    let raw = ctx.as_raw().as_ptr();
    let Some(keys) = keys else {
        let items: Vec<_> = values.map(lend).collect();
        let count = i32::try_from(items.len()).or(Err(Error::Allocation))?;
        // SAFETY: the array takes the references that `lend` has added, and the caller owns the array.
        return unsafe { owned(ctx, qjs::JS_NewArrayFrom(raw, count, items.as_ptr())) };
    };
    let object = Object::new(ctx.clone())?.into_value();
    for (key, value) in keys.entries().iter().zip(values).filter(|(_, it)| !it.is_undefined()) {
        // SAFETY: the key is alive, and the object takes the reference that `lend` has added.
        if unsafe {
            qjs::JS_DefinePropertyValue(raw, object.as_raw(), key.atom, lend(value), ORDINARY)
        } < 0
        {
            return Err(Error::Exception);
        }
    }
    Ok(object)
}
