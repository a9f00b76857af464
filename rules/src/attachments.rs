//! The state and the views that a runner sends after a reply's JSON, each as an [update](crate::patch) of the last one.
//!
//! An attachment is a NUL byte, which JSON never has, its name, a colon and the update. The name is `state`, or a viewer's.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::lazy_json::LazyJson;
use crate::patch;

const STATE: &str = "state";

/// Appends an attachment.
pub(crate) fn push(attachments: &mut String, name: &str, update: &str) {
    attachments.extend(["\0", name, ":", update]);
}

/// The attachments of one reply.
#[derive(Default)]
pub struct Attached {
    /// The JSON of the state, and the patch that has made it.
    pub(crate) state: Option<(Arc<String>, Option<String>)>,
    pub(crate) views: BTreeMap<String, LazyJson>,
}

/// The last attachment of each name that a runner has sent for one battle.
#[derive(Default)]
pub(crate) struct Bases {
    state: Arc<String>,
    views: BTreeMap<String, LazyJson>,
}

impl Bases {
    /// Takes the attachments off a reply. Returns `None` if one is invalid, or is a patch for another text.
    pub(crate) fn detach(&mut self, reply: &mut Vec<u8>) -> Option<Attached> {
        let mut attached = Attached::default();
        // The stack trace of an interrupted call may have any character.
        let Some(end) = memchr::memchr(0, reply).filter(|_| reply.starts_with(b"{")) else {
            return Some(attached);
        };
        for attachment in str::from_utf8(&reply[end + 1..]).ok()?.split('\0') {
            match attachment.split_once(':')? {
                (STATE, update) if patch::is_patch(update) => {
                    self.state = patch::apply(update, &self.state)?.into();
                    attached.state = Some((self.state.clone(), Some(update.to_owned())));
                }
                (STATE, text) => {
                    self.state = text.to_owned().into();
                    attached.state = Some((self.state.clone(), None));
                }
                (name, update) => {
                    let view = LazyJson::from_update(update, self.views.get(name))?;
                    self.views.insert(name.to_owned(), view.clone());
                    if !view.has_reserved_key() {
                        attached.views.insert(name.to_owned(), view);
                    }
                }
            }
        }
        reply.truncate(end);
        Some(attached)
    }
}
