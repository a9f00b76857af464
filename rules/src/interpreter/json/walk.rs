//! Compares a value with what was last written of it, and makes the patch from the old JSON to the new.
//!
//! Each step starts from the JSON of the state, so that a rebuilt battle goes on like a live one. A
//! walk that copies gives the same, but reuses each object of the last copy that is unchanged and still at its place.

use std::cmp::Ordering;
use std::rc::Rc;

use rquickjs::{Ctx, Value};
use rustc_hash::FxHashSet;
use serverv2_objects::{Keys, Layout, Reader, address_of, build, flattened};

use crate::lazy_json::DEPTH_MAX;
use crate::patch::PatchBuilder;
use crate::result_codec::DOCUMENT_BYTES_MAX;

/// A value as it was written.
pub(super) struct Known<'js> {
    /// An array or object may have changed since.
    value: Value<'js>,
    /// The bytes between the text of the member before and its own: a comma or an opening bracket, and the key.
    lead: u32,
    /// The bytes of its text. 0 if it has none.
    len: u32,
    inner: Option<Box<Members<'js>>>,
}

#[derive(Default)]
struct Members<'js> {
    /// `None` for an array.
    keys: Option<Rc<Keys<'js>>>,
    all: Vec<Known<'js>>,
    /// Whether every member has a text, and none is an array or object.
    is_flat: bool,
}

impl<'js> Known<'js> {
    pub(super) fn absent(ctx: &Ctx<'js>) -> Self {
        Self { value: Value::new_undefined(ctx.clone()), lead: 0, len: 0, inner: None }
    }

    pub(super) fn value(&self) -> &Value<'js> {
        &self.value
    }
}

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

/// The result of a walk.
pub(super) struct Walked {
    pub(super) patch: String,
    /// The number of values.
    pub(super) values: usize,
    /// Whether a walk that copies has met an object twice.
    pub(super) has_links: bool,
}

/// The addresses of the objects that a walk has copied. Those of the last copy all differ, so one that is met twice has moved.
#[derive(Default)]
struct Copied {
    in_place: Vec<usize>,
    moved: FxHashSet<usize>,
    has_moved_twice: bool,
}

impl Copied {
    #[inline]
    fn add(&mut self, object: &Value<'_>, is_in_place: bool) {
        match is_in_place {
            true => self.in_place.push(address_of(object)),
            false => self.has_moved_twice |= !self.moved.insert(address_of(object)),
        }
    }

    fn has_links(&self) -> bool {
        self.has_moved_twice || self.in_place.iter().any(|it| self.moved.contains(it))
    }
}

/// One pass over a document. It runs no code of the rules.
pub(super) struct Walk<'a, 'js> {
    reader: &'a Reader<'js>,
    patch: PatchBuilder<'a>,
    copies: bool,
    copied: Copied,
    /// The number of values so far, and its limit.
    values: usize,
    values_max: usize,
    /// Empty buffers for the values of an array or object.
    spare: Vec<Vec<Value<'js>>>,
    /// The text of the next edit.
    text: Vec<u8>,
}

impl<'a, 'js> Walk<'a, 'js> {
    pub(super) fn new(
        reader: &'a Reader<'js>,
        base: &'a str,
        copies: bool,
        values_max: usize,
    ) -> Self {
        let patch = PatchBuilder::new(base);
        let (copied, spare, text) = Default::default();
        Self { reader, patch, copies, copied, values: 0, values_max, spare, text }
    }

    /// Returns `None` if the values are too many or not plain data. `known` is then useless.
    pub(super) fn run(mut self, known: &mut Known<'js>, value: &Value<'js>) -> Option<Walked> {
        let ctx = value.ctx().clone();
        let inherits = self.reader.inherits_to_json().map_err(Stop::from);
        match inherits.and_then(|it| require(!it)).and_then(|()| self.visit(known, 0, value, 0)) {
            Ok(_) => {
                let (values, has_links) = (self.values, self.copied.has_links());
                return Some(Walked { patch: self.patch.finish(), values, has_links });
            }
            // `JSON.stringify` runs out of memory too, if that was the reason.
            Err(Stop::Failed(rquickjs::Error::Exception)) => drop(ctx.catch()),
            Err(_) => {}
        }
        None
    }

    /// Replaces a value whose old text begins at `at`. Returns whether its copy is the value itself.
    #[inline(always)]
    fn visit(
        &mut self,
        known: &mut Known<'js>,
        at: usize,
        value: &Value<'js>,
        depth: usize,
    ) -> Result<bool, Stop> {
        let is_identical = known.value == *value;
        if !value.is_object() {
            return match is_identical && known.len > 0 {
                true => Ok(true),
                false => self.write_scalar(known, at, value.clone()),
            };
        }
        if self.copies {
            self.copied.add(value, is_identical);
        }
        // Most of a large document is small objects that have not changed.
        if let Some(Members { keys: Some(keys), all, is_flat: true }) = known.inner.as_deref()
            && (is_identical || !self.copies)
            && keys.are_those_of(value, all.iter().map(Known::value))
        {
            self.values += all.len();
            if !is_identical {
                known.value = value.clone();
            }
            return Ok(true);
        }
        self.visit_members(known, at, value, depth)
    }

    fn visit_members(
        &mut self,
        known: &mut Known<'js>,
        at: usize,
        object: &Value<'js>,
        depth: usize,
    ) -> Result<bool, Stop> {
        let mut values = self.spare.pop().unwrap_or_default();
        let Layout { keys, is_mutable } =
            self.reader.read(object, &mut values)?.ok_or(Stop::NotPlain)?;
        self.values += values.len();
        // The limits also end a cycle, and a value that has one object in very many places.
        require(depth < DEPTH_MAX && self.values <= self.values_max)?;
        let (changes, is_new) = (self.patch.changes(), known.inner.is_none());
        let members = known.inner.get_or_insert_default();
        // The punctuation and the keys stay, as long as every member does.
        let mut keeps_leads = !members.align(object.ctx(), keys, &values) && !is_new;
        let mut is_reused = is_mutable && known.value == *object;
        let Members { keys, all, is_flat } = &mut **members;
        *is_flat = values.iter().all(|it| !it.is_object() && !it.is_undefined());
        let [open, close] = if keys.is_some() { *b"{}" } else { *b"[]" };
        let (mut cursor, mut len) = (at, 0);
        for (index, (member, value)) in all.iter_mut().zip(&values).enumerate() {
            let start = cursor + member.lead as usize;
            let end = start + member.len as usize;
            if value.is_undefined() && keys.is_some() {
                keeps_leads &= cursor == end;
                self.patch.replace(cursor..end, "");
                (*member, is_reused) = (Known::absent(object.ctx()), false);
            } else {
                keeps_leads &= member.len > 0;
                if !keeps_leads {
                    self.text.push(if len == 0 { open } else { b',' });
                    if let Some(keys) = keys {
                        self.push_string(&keys.name(index)?)?;
                        self.text.push(b':');
                    }
                    member.lead = self.replace(cursor, start)?;
                }
                is_reused &= self.visit(member, start, value, depth + 1)?;
                len += member.lead + member.len;
            }
            cursor = end;
        }
        values.clear();
        self.spare.push(values);
        let end = at + known.len as usize;
        if keeps_leads {
            len += (end - cursor) as u32;
        } else {
            self.text.extend((len == 0).then_some(open).into_iter().chain([close]));
            len += self.replace(cursor, end)?;
        }
        known.len = len;
        require(len as usize <= DOCUMENT_BYTES_MAX)?;
        is_reused &= self.patch.changes() == changes;
        known.value = match self.copies && !is_reused {
            true => build(object.ctx(), keys.as_deref(), all.iter().map(Known::value))?,
            false => object.clone(),
        };
        Ok(is_reused)
    }

    fn write_scalar(
        &mut self,
        known: &mut Known<'js>,
        at: usize,
        value: Value<'js>,
    ) -> Result<bool, Stop> {
        if let Some(number) = value.as_int() {
            self.text.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
        } else if value.is_null() {
            self.text.extend_from_slice(b"null");
        } else if let Some(is_true) = value.as_bool() {
            self.text.extend_from_slice(if is_true { b"true" } else { b"false" });
        } else if let Some(number) = value.as_float() {
            require(number.is_finite())?;
            let text = value.ctx().json_stringify(value.clone())?.ok_or(Stop::NotPlain)?;
            self.text.extend_from_slice(text.to_cstring()?.as_bytes());
        } else {
            self.push_string(&value)?;
        }
        known.len = self.replace(at, at + known.len as usize)?;
        let parsed = match value.as_float() {
            // The JSON of -0 is 0.
            Some(0.0) => Some(Value::new_int(value.ctx().clone(), 0)),
            _ if self.copies => flattened(&value)?,
            _ => None,
        };
        let is_own_copy = parsed.is_none();
        (known.value, known.inner) = (parsed.unwrap_or(value), None);
        Ok(is_own_copy)
    }

    fn push_string(&mut self, value: &Value<'js>) -> Result<(), Stop> {
        let bytes = value.as_string().ok_or(Stop::NotPlain)?.clone().to_cstring()?;
        require(self.patch.inserted_bytes() + bytes.len() <= DOCUMENT_BYTES_MAX)?;
        // An unpaired surrogate is not UTF-8.
        let string = str::from_utf8(bytes.as_bytes()).map_err(|_| Stop::NotPlain)?;
        serde_json::to_writer(&mut self.text, string).map_err(|_| Stop::NotPlain)
    }

    /// Replaces a part of the old text with what has been pushed, and returns the length of that.
    fn replace(&mut self, start: usize, end: usize) -> Result<u32, Stop> {
        self.patch.replace(start..end, str::from_utf8(&self.text).map_err(|_| Stop::NotPlain)?);
        let len = self.text.len() as u32;
        self.text.clear();
        Ok(len)
    }
}

impl<'js> Members<'js> {
    /// Gives each new value an old member to be compared with, in order. Any choice is right, and a good one makes the patch
    /// short. Returns `false` if the keys or the number of items are as they were, and nothing has moved.
    #[inline]
    fn align(
        &mut self,
        ctx: &Ctx<'js>,
        keys: Option<Rc<Keys<'js>>>,
        values: &[Value<'js>],
    ) -> bool {
        let is_moved =
            |(old, new): (&Known<'js>, &Value<'js>)| new.is_object() && old.value != *new;
        let stays = self.keys == keys
            && (keys.is_some()
                || self.all.len() == values.len() && !self.all.iter().zip(values).any(is_moved));
        if !stays {
            self.realign(ctx, keys, values);
        }
        !stays
    }

    /// Follows members that were removed or inserted in one place, or singly anywhere.
    fn realign(&mut self, ctx: &Ctx<'js>, keys: Option<Rc<Keys<'js>>>, values: &[Value<'js>]) {
        let old_keys = std::mem::replace(&mut self.keys, keys);
        let mut old = std::mem::replace(&mut self.all, Vec::with_capacity(values.len()));
        let mut next = 0;
        for index in 0..values.len() {
            let is_same = |old_index: usize, index: usize| match (&old_keys, &self.keys) {
                (Some(old), Some(new)) => {
                    old.id(old_index).is_some_and(|id| new.id(index) == Some(id))
                }
                _ => old.get(old_index).is_some_and(|it| values.get(index) == Some(&it.value)),
            };
            // Equal numbers or strings are too common to show that a neighbour has moved.
            let is_unique = self.keys.is_some() || values[index].is_object();
            let (old_left, new_left) = (old.len() - next, values.len() - index);
            let surplus = old_left.abs_diff(new_left);
            let skipped = match old_left.cmp(&new_left) {
                _ if old_left == 0 => None,
                _ if is_same(next, index) => Some(0),
                Ordering::Greater if is_same(next + surplus, index) => Some(surplus),
                Ordering::Less if is_same(next, index + surplus) => None,
                _ if is_unique && is_same(next + 1, index) => Some(1),
                _ if is_unique && is_same(next, index + 1) => None,
                _ => Some(0),
            };
            let mut member = Known::absent(ctx);
            if let Some(skipped) = skipped {
                std::mem::swap(&mut member, &mut old[next + skipped]);
                member.lead +=
                    old[next..next + skipped].iter().map(|it| it.lead + it.len).sum::<u32>();
                next += skipped + 1;
            }
            self.all.push(member);
        }
    }
}
