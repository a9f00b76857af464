//! Predicts whether the work of a scripted battle calls the rules, which decides the thread that does it.
//!
//! | The work calls them | It is done by |
//! |---|---|
//! | never | the worker, or the thread that has sent it (`host/thread.rs`) |
//! | at most for a view that a step has left out | the worker |
//! | otherwise | a helper (`host/offload.rs`) |

use serverv2_machine::{NodeId, NumberedInput};

use crate::engine::Viewer;
use crate::host::room::HostedRoom;
use crate::host::work::{QueryKind, RoomWork};

impl HostedRoom {
    /// Whether this work needs only transcripts and cached views, or the step that has been prepared.
    pub(in crate::host) fn is_light(&self, work: &RoomWork, me: NodeId) -> bool {
        let replica = &self.replica;
        let is_prepared = |input: &NumberedInput| {
            !input.input.can_advance_rules()
                || input.owned_step().is_some() && replica.transcript_for(input).is_none()
        };
        work.first_input_to_send().is_none()
            && match work.coordinator.unwrap_or(self.coordinator) == me {
                true => {
                    self.has_all_answers(work)
                        && !work.takes_step
                        && work.uncommitted.is_empty()
                        && work.inputs.iter().all(is_prepared)
                }
                false => {
                    !replica.has_rules()
                        || self.owned.runs_until <= replica.last_input() && self.has_views()
                }
            }
    }

    /// Whether this work is sure to call no rules. A step always comes with the views that it shows to the seats.
    pub(in crate::host) fn needs_no_rules(&self, work: &RoomWork, me: NodeId) -> bool {
        let is_seat = |viewer: &Viewer| matches!(viewer, Viewer::Player(_));
        let has_only_steps = || {
            work.inputs
                .iter()
                .zip(self.replica.last_input() + 1..)
                .all(|(input, next)| input.number == next && input.owned_step().is_some())
                && self.replica.viewers().iter().all(is_seat)
        };
        !self.replica.progress().pending.is_empty()
            && !self.owned.is_given_up
            && work.coordinator.is_none()
            && work.committed_end.is_none()
            && (work.inputs.is_empty() || has_only_steps())
            && self.has_all_answers(work)
            && self.is_light(work, me)
    }

    /// Whether a poll is sure to call no rules, and to write no file.
    pub(in crate::host) fn is_quick_to_poll(&self) -> bool {
        !self.is_scripted()
            || self.replica.error().is_none()
                && self.has_views()
                && !self.replica.battle().owned().is_some_and(|it| it.saves_by_call())
    }

    /// Whether a query that runs now calls no rules.
    pub(in crate::host) fn has_answer(&self, kind: QueryKind) -> bool {
        kind == QueryKind::Player && self.has_views()
    }

    /// The same for all queries that wait, after this work's inputs. With the built-in game's messages, a step may have no views.
    fn has_all_answers(&self, work: &RoomWork) -> bool {
        let keeps_views = work.inputs.is_empty() || !self.replica.has_battle_wire();
        let mut queries = work.queries.iter().chain(&self.owned.queries);
        queries.all(|query| keeps_views && self.has_answer(query.kind))
    }

    fn has_views(&self) -> bool {
        self.replica.setup().players.seats().all(|it| self.replica.has_view(Viewer::Player(it)))
    }
}
