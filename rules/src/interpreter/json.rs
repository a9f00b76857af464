//! Keeps the JSON of each battle's state and views up to date, and writes only what has changed.
//!
//! `JSON.stringify` is the reference. Whatever it might write differently, such as a class, a getter or a `toJSON`, gives
//! `None` here, and the host then calls it. So does a document that is too large.

use rquickjs::{Ctx, Value};
use rustc_hash::FxHashMap;
use serverv2_objects::Reader;

use self::walk::{Known, Walk, Walked};
use crate::{attachments, patch};

mod survey;
mod walk;

/// Maximum number of values in one document, and in all of an interpreter. Each takes about 50 bytes.
const DOCUMENT_VALUES_MAX: usize = 100_000;
const VALUES_MAX: usize = 1_000_000;

/// What the host wants of a value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Its JSON.
    Text,
    /// To attach it to the reply. The host gets `true`.
    View,
    /// To attach it, and to continue from what parsing its JSON would give. The host gets that copy.
    State,
}

/// A value as it was last written.
struct Document<'js> {
    name: String,
    purpose: Purpose,
    text: String,
    known: Known<'js>,
    values: usize,
}

/// The writer of one interpreter.
pub(super) struct JsonWriter<'js> {
    ctx: Ctx<'js>,
    reader: Reader<'js>,
    /// By battle.
    documents: FxHashMap<u64, Vec<Document<'js>>>,
    /// The number of values in all documents.
    values: usize,
    /// The attachments of the current call, and its battle.
    attachments: Option<(u64, String)>,
    /// Whether the last value was a state that has an object in several places.
    pub(super) has_links: bool,
}

impl<'js> JsonWriter<'js> {
    pub(super) fn new(ctx: &Ctx<'js>) -> rquickjs::Result<Self> {
        Ok(Self {
            ctx: ctx.clone(),
            reader: Reader::new(ctx)?,
            documents: FxHashMap::default(),
            values: 0,
            attachments: None,
            has_links: false,
        })
    }

    /// Writes the next version of one of a battle's documents.
    pub(super) fn write(
        &mut self,
        value: &Value<'js>,
        (battle, name): (u64, String),
        purpose: Purpose,
    ) -> Option<Value<'js>> {
        let documents = self.documents.entry(battle).or_default();
        // A walk that stops leaves the document half changed, so it is put back only afterwards.
        let mut document =
            match documents.iter().position(|it| it.name == name && it.purpose == purpose) {
                Some(at) => documents.swap_remove(at),
                None => Document {
                    name,
                    purpose,
                    text: String::new(),
                    known: Known::absent(&self.ctx),
                    values: 0,
                },
            };
        self.values -= document.values;
        let is_state = purpose == Purpose::State;
        if is_state && !value.is_object() {
            return None;
        }
        let walk = Walk::new(
            &self.reader,
            &document.text,
            is_state,
            DOCUMENT_VALUES_MAX.min(VALUES_MAX.saturating_sub(self.values)),
        );
        let Walked { patch, values, has_links } = walk.run(&mut document.known, value)?;
        self.has_links = has_links;
        let is_first = document.text.is_empty();
        if !patch::is_empty(&patch) {
            document.text = patch::apply(&patch, &document.text)?;
        }
        let result = match purpose {
            Purpose::Text => {
                rquickjs::String::from_str(self.ctx.clone(), &document.text).ok()?.into_value()
            }
            Purpose::View => Value::new_bool(self.ctx.clone(), true),
            Purpose::State => document.known.value().clone(),
        };
        if purpose != Purpose::Text {
            let is_whole = is_first || patch.len() >= document.text.len();
            let update = if is_whole { &document.text } else { &patch };
            let (_, all) = self.attachments.get_or_insert_with(|| (battle, String::new()));
            attachments::push(all, &document.name, update);
        }
        self.values += values;
        documents.push(Document { values, ..document });
        Some(result)
    }

    /// See [`survey::links`].
    pub(super) fn links(&self, value: &Value<'js>) -> Option<String> {
        self.caught(survey::links(&self.reader, value))?
    }

    /// See [`survey::flatten`].
    pub(super) fn flatten(&self, value: &Value<'js>) -> Option<()> {
        self.caught(survey::flatten(&self.reader, value))
    }

    /// The only exception is a lack of memory, which fails the call anyway.
    fn caught<T>(&self, result: rquickjs::Result<T>) -> Option<T> {
        result.inspect_err(|_| drop(self.ctx.catch())).ok()
    }

    /// Appends the call's attachments to its reply. If it has failed, the battle's next ones are whole.
    pub(super) fn finish_call(&mut self, reply: Option<&mut String>) {
        match (self.attachments.take(), reply) {
            (Some((_, attachments)), Some(reply)) => reply.push_str(&attachments),
            (Some((battle, _)), None) => self.forget(battle),
            (None, _) => {}
        }
    }

    pub(super) fn forget(&mut self, battle: u64) {
        let documents = self.documents.remove(&battle).unwrap_or_default();
        self.values -= documents.iter().map(|it| it.values).sum::<usize>();
        self.reader.forget_keys();
    }
}

#[cfg(test)]
mod tests;
