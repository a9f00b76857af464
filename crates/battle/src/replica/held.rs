//! Holds back the messages of a scripted step until it is known to have had its full effect.

use crate::engine::message::Message;
use crate::engine::view::View;
use crate::engine::{ActualEnd, Sink, Viewer, Visible};

/// A sink that keeps each message with its recipients' views.
pub(super) struct HeldMessages {
    viewers: Vec<Viewer>,
    messages: Vec<(Message, Vec<(Viewer, View)>)>,
    /// The actual end, and the number of messages before it.
    ending: Option<(usize, ActualEnd)>,
}

/// The state at one message. A viewer who has arrived since then sees the current state.
struct HeldState<'a>(&'a [(Viewer, View)], &'a dyn Visible);

impl HeldMessages {
    pub(super) fn new(viewers: Vec<Viewer>) -> Self {
        Self { viewers, messages: Vec::new(), ending: None }
    }

    /// Passes everything on to another sink.
    pub(super) fn release(self, sink: &mut dyn Sink, current: &dyn Visible) {
        for (at, (message, views)) in self.messages.into_iter().enumerate() {
            if let Some((_, end)) = self.ending.filter(|(before, _)| *before == at) {
                sink.ending(end);
            }
            sink.message(message, &HeldState(&views, current));
        }
    }
}

impl Sink for HeldMessages {
    fn message(&mut self, message: Message, state: &dyn Visible) {
        let recipients = self.viewers.iter().filter(|it| message.for_viewer(**it, None).is_some());
        let views = recipients.map(|viewer| (*viewer, state.view(*viewer))).collect();
        self.messages.push((message, views));
    }

    fn ending(&mut self, end: ActualEnd) {
        self.ending = Some((self.messages.len(), end));
    }

    fn viewers(&self) -> Vec<Viewer> {
        self.viewers.clone()
    }
}

impl Visible for HeldState<'_> {
    fn view(&self, viewer: Viewer) -> View {
        let held = self.0.iter().find(|(recipient, _)| *recipient == viewer);
        held.map_or_else(|| self.1.view(viewer), |(_, view)| view.clone())
    }
}
