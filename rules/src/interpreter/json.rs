//! Writes the JSON of plain data natively, and copies a state without parsing that text.
//!
//! `JSON.stringify` is the reference. Whatever it might write differently, such as a class or a `toJSON`, gives `None`
//! here, and the host then calls it.
//!
//! Each step starts from the JSON of the state, so that it sees no alias, constant or hidden property of an earlier one. A
//! copy gives the same, but reuses each object of the last copy whose content has not changed.

use std::ops::Range;

use rquickjs::atom::PredefinedAtom;
use rquickjs::object::{Filter, Property};
use rquickjs::{Array, Atom, Ctx, Function, Object, Value};
use rustc_hash::FxHashMap;

use crate::lazy_json::DEPTH_MAX;
use crate::result_codec::DOCUMENT_BYTES_MAX;

/// Maximum number of keys whose JSON is remembered, and the maximum length of each.
const KEYS_MAX: usize = 4_096;
const KEY_BYTES_MAX: usize = 64;

/// Why a walk has stopped.
enum Stop {
    NotPlain,
    Failed(rquickjs::Error),
}

impl From<rquickjs::Error> for Stop {
    fn from(error: rquickjs::Error) -> Self {
        Self::Failed(error)
    }
}

fn require(is_plain: bool) -> Result<(), Stop> {
    if is_plain { Ok(()) } else { Err(Stop::NotPlain) }
}

/// A state's JSON, and the place in it of each array and object of its copy.
#[derive(Default)]
struct StateCopy<'js> {
    text: Vec<u8>,
    places: FxHashMap<Value<'js>, Range<usize>>,
}

/// The writer of one interpreter. It must be created before the rules can change any built-in.
pub(super) struct JsonWriter<'js> {
    ctx: Ctx<'js>,
    /// The prototypes of plain objects and of arrays.
    prototypes: [Option<Object<'js>>; 2],
    is_extensible: Function<'js>,
    keys: FxHashMap<Atom<'js>, Box<[u8]>>,
    /// The last copy of each battle's state.
    copies: FxHashMap<u64, StateCopy<'js>>,
    text: Vec<u8>,
}

/// The progress of a copy.
struct Copying<'js> {
    /// An object leaves `last` when it is met, so it is reused in only one place.
    last: StateCopy<'js>,
    places: FxHashMap<Value<'js>, Range<usize>>,
    /// The copied members of the arrays and objects that are open.
    members: Vec<(Option<Atom<'js>>, Value<'js>)>,
}

impl<'js> JsonWriter<'js> {
    pub(super) fn new(ctx: &Ctx<'js>) -> rquickjs::Result<Self> {
        let (object, array) = (Object::new(ctx.clone())?, Array::new(ctx.clone())?);
        Ok(Self {
            ctx: ctx.clone(),
            prototypes: [object.get_prototype(), array.get_prototype()],
            is_extensible: ctx.globals().get::<_, Object<'_>>("Object")?.get("isExtensible")?,
            keys: FxHashMap::default(),
            copies: FxHashMap::default(),
            text: Vec::new(),
        })
    }

    /// Returns the JSON of a value.
    pub(super) fn write(&mut self, value: &Value<'js>) -> rquickjs::Result<Option<Value<'js>>> {
        self.text.clear();
        let written = self.write_value(value, 0);
        self.finish(written).map(|it| it.map(|(text, ())| text))
    }

    /// Returns the JSON of a battle's state, and what parsing that would give.
    pub(super) fn copy(
        &mut self,
        battle: u64,
        state: Value<'js>,
    ) -> rquickjs::Result<Option<(Value<'js>, Value<'js>)>> {
        let last = self.copies.remove(&battle).unwrap_or_default();
        let mut places = FxHashMap::default();
        places.reserve(last.places.len());
        let mut copying = Copying { last, places, members: Vec::new() };
        self.text.clear();
        let copied =
            require(state.is_object()).and_then(|()| self.copy_value(state, 0, &mut copying));
        let copied = self.finish(copied)?;
        if copied.is_some() {
            let Copying { last: StateCopy { mut text, .. }, places, .. } = copying;
            text.clone_from(&self.text);
            self.copies.insert(battle, StateCopy { text, places });
        }
        Ok(copied.map(|(text, (copy, _))| (text, copy)))
    }

    pub(super) fn forget(&mut self, battle: u64) {
        self.copies.remove(&battle);
    }

    fn finish<T>(&self, walked: Result<T, Stop>) -> rquickjs::Result<Option<(Value<'js>, T)>> {
        match walked {
            Ok(result) => {
                let text =
                    rquickjs::String::from_str(self.ctx.clone(), str::from_utf8(&self.text)?)?;
                Ok(Some((text.into_value(), result)))
            }
            Err(Stop::NotPlain) => Ok(None),
            Err(Stop::Failed(error)) => Err(error),
        }
    }

    fn write_value(&mut self, value: &Value<'js>, depth: usize) -> Result<(), Stop> {
        match value.as_object() {
            Some(object) => {
                self.write_members(object, depth, |this, _, member| {
                    this.write_value(&member, depth + 1)
                })?;
                Ok(())
            }
            None => self.write_scalar(value),
        }
    }

    /// Writes a value. Returns its copy, and whether that is the value itself.
    fn copy_value(
        &mut self,
        value: Value<'js>,
        depth: usize,
        copying: &mut Copying<'js>,
    ) -> Result<(Value<'js>, bool), Stop> {
        let Some(object) = value.as_object() else {
            self.write_scalar(&value)?;
            // The JSON of -0 is 0.
            let is_zero = value.as_float().is_some_and(|it| it == 0.0);
            return Ok(if is_zero {
                (Value::new_int(self.ctx.clone(), 0), false)
            } else {
                (value, true)
            });
        };
        let (start, first, before) =
            (self.text.len(), copying.members.len(), copying.last.places.remove(&value));
        let mut has_same_members = true;
        let skipped = self.write_members(object, depth, |this, key, member| {
            let (copy, is_same) = this.copy_value(member, depth + 1, copying)?;
            has_same_members &= is_same;
            copying.members.push((key, copy));
            Ok(())
        })?;
        let (members, is_array) = (copying.members.drain(first..), value.is_array());
        // An array also has its length.
        let keys = object.own_keys::<Atom<'_>>(Filter::new().string().symbol()).len();
        require(keys == members.len() + skipped + usize::from(is_array))?;
        let is_reused = has_same_members
            && skipped == 0
            && before.is_some_and(|it| copying.last.text[it] == self.text[start..])
            && self.is_extensible.call::<_, bool>((value.clone(),))?;
        let copy = if is_reused { value } else { self.build(is_array, members)? };
        copying.places.insert(copy.clone(), start..self.text.len());
        Ok((copy, is_reused))
    }

    /// Like `JSON.parse`, it calls no setter.
    fn build(
        &self,
        is_array: bool,
        members: impl Iterator<Item = (Option<Atom<'js>>, Value<'js>)>,
    ) -> rquickjs::Result<Value<'js>> {
        let ctx = self.ctx.clone();
        let object = if is_array { Array::new(ctx)?.into_object() } else { Object::new(ctx)? };
        for (index, (key, value)) in (0_u32..).zip(members) {
            let property = Property::from(value).writable().enumerable().configurable();
            match key {
                Some(key) => object.prop(key, property)?,
                None => object.prop(index, property)?,
            }
        }
        Ok(object.into_value())
    }

    /// Writes an array or an object, whose members' values `write` writes. Returns the number of undefined members.
    fn write_members(
        &mut self,
        object: &Object<'js>,
        depth: usize,
        mut write: impl FnMut(&mut Self, Option<Atom<'js>>, Value<'js>) -> Result<(), Stop>,
    ) -> Result<usize, Stop> {
        // The limits also end a cycle, and a value that has one object in very many places.
        require(depth < DEPTH_MAX && self.text.len() <= DOCUMENT_BYTES_MAX && !object.is_proxy())?;
        let (array, mut skipped) = (object.as_array(), 0);
        require(object.get_prototype() == self.prototypes[usize::from(array.is_some())])?;
        require(!object.contains_key(PredefinedAtom::ToJSON)?)?;
        let [open, close] = if array.is_some() { *b"[]" } else { *b"{}" };
        self.text.push(open);
        if let Some(array) = array {
            for index in 0..array.as_object().get::<_, u32>(PredefinedAtom::Length)? {
                write(self, None, array.get(index as usize)?)?;
                self.text.push(b',');
            }
        } else {
            for key in object.keys::<Atom<'_>>() {
                let key = key?;
                let member: Value<'_> = object.get(key.clone())?;
                if member.is_undefined() {
                    skipped += 1;
                    continue;
                }
                self.write_key(&key)?;
                write(self, Some(key), member)?;
                self.text.push(b',');
            }
        }
        self.text.pop_if(|last| *last == b',');
        self.text.push(close);
        Ok(skipped)
    }

    fn write_key(&mut self, key: &Atom<'js>) -> Result<(), Stop> {
        if let Some(known) = self.keys.get(key) {
            self.text.extend_from_slice(known);
            return Ok(());
        }
        let start = self.text.len();
        self.write_string(key.to_js_string()?)?;
        self.text.push(b':');
        if self.keys.len() == KEYS_MAX {
            self.keys.clear();
        }
        if self.text.len() - start <= KEY_BYTES_MAX {
            self.keys.insert(key.clone(), self.text[start..].into());
        }
        Ok(())
    }

    fn write_scalar(&mut self, value: &Value<'js>) -> Result<(), Stop> {
        if let Some(number) = value.as_int() {
            self.text.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
        } else if value.is_null() {
            self.text.extend_from_slice(b"null");
        } else if let Some(is_true) = value.as_bool() {
            self.text.extend_from_slice(if is_true { b"true" } else { b"false" });
        } else if let Some(string) = value.as_string() {
            self.write_string(string.clone())?;
        } else {
            require(value.as_float().is_some_and(f64::is_finite))?;
            let text = self.ctx.json_stringify(value.clone())?.ok_or(Stop::NotPlain)?;
            self.text.extend_from_slice(text.to_cstring()?.as_bytes());
        }
        Ok(())
    }

    fn write_string(&mut self, string: rquickjs::String<'js>) -> Result<(), Stop> {
        let bytes = string.to_cstring()?;
        require(self.text.len() + bytes.len() <= DOCUMENT_BYTES_MAX)?;
        // An unpaired surrogate is not UTF-8.
        let string = str::from_utf8(bytes.as_bytes()).map_err(|_| Stop::NotPlain)?;
        serde_json::to_writer(&mut self.text, string).map_err(|_| Stop::NotPlain)
    }
}

#[cfg(test)]
mod tests;
