//! Rematches outside private rooms (docs/protocol §3.15). An offer is a `joinMatchmaking` or a `requestCorrespondence`
//! with `rematchOf`.

use serde::Deserialize as _;
use serverv2_base::events::Event;
use serverv2_machine::{DeclineRematch, Rejection, Rematch, RoomId};

use super::arguments::REMATCH_OF;
use super::{EventRequest, Gateway, OnOutcome};
use crate::sockets::wire::{AckError, Status, unavailable_error};

impl Gateway {
    /// Looks up the rematch that a request asks for, if it does.
    pub(super) async fn wanted_rematch(
        &self,
        req: &EventRequest,
    ) -> Result<Option<Rematch>, AckError> {
        let (event, player) = (req.responder.event(), req.socket.session.player);
        let Some(id) = req.payload().get(REMATCH_OF).filter(|it| !it.is_null()) else {
            return Ok(None);
        };
        let of = RoomId::deserialize(id).map_err(|_| unavailable())?;
        // The battle may just have ended on another node.
        let found =
            self.cluster.read_linearizable(|machine, records| machine.rematch(records, player, of));
        let found = found.await.map_err(|_| unavailable_error(event))?.value;
        match found.ok_or_else(unavailable)? {
            it if it.is_correspondence == event.is_correspondence_event() => Ok(Some(it)),
            it if it.is_correspondence => Err(wrong_event(Event::RequestCorrespondence)),
            _ => Err(wrong_event(Event::JoinMatchmaking)),
        }
    }

    pub(super) async fn decline_rematch(&self, req: EventRequest) {
        let Ok(of) = RoomId::deserialize(&req.payload()["roomId"]) else {
            return req.responder.error("INVALID_PAYLOAD");
        };
        let command = DeclineRematch { player: req.socket.session.player, of };
        let on_outcome: OnOutcome = Box::new(|responder, outcome| match outcome {
            Ok(_) => responder.success(DECLINED),
            Err(_) => responder.reject(unavailable_error(Event::DeclineRematch)),
        });
        self.commit(command.into(), req, on_outcome).await;
    }
}

pub(super) const DECLINED: Status = Status::new("DECLINED");
/// The code of the `matchmakingError` for the author of a declined offer.
pub(super) const DECLINED_CODE: &str = "REMATCH_DECLINED";

pub(super) fn unavailable() -> AckError {
    let text = "No rematch is possible: your opponent has declined or left, or the battle ended too long ago.";
    AckError::new(Rejection::RematchUnavailable.code(), text)
}

fn wrong_event(right: Event) -> AckError {
    let text = format!("Ask for a rematch of this battle with {}.", right.name());
    AckError::new(Rejection::RematchUnavailable.code(), text)
}
