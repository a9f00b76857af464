//! The ack to a client's event.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use serde::Serialize;
use serde_json::json;
use serverv2_base::events::Event;
use serverv2_base::traces::EventSpan;
use serverv2_battle::engine::{AnimationStart, ChoiceResult};
use serverv2_battle::replica::{InputResult, SeatChoices};
use serverv2_machine::{Posted, Reply, SessionKey};
use serverv2_service::correspondence::invitation_code;
use serverv2_service::{Error, Responder as _};
use tokio::sync::oneshot;

use super::errors::ack_error;
use super::send_queue::{Ack, PendingAck};
use super::socket::LocalSocket;
use super::wire::{AckError, Envelope, Status, unavailable_error};

/// The ack for `startAnimation` when no clock is paused for it. That event is never rejected: newer clients send it
/// while playing the last turn after the battle has ended, and on a rejection they leave before showing the result.
pub(crate) const NO_ANIMATION: &str = "disabled";

/// Sends exactly one ack for an event, because a missing ack blocks the client's page. If dropped unused, it reports
/// that the battle is temporarily unavailable.
pub(crate) struct Responder {
    socket: Arc<LocalSocket>,
    event: Event,
    ack: Option<PendingAck>,
    span: EventSpan,
}

impl Responder {
    /// Creates the responder for a received event. The returned receiver completes once the ack has been sent.
    pub(crate) fn new(
        socket: Arc<LocalSocket>,
        event: Event,
        ack: Ack,
    ) -> (Self, oneshot::Receiver<()>) {
        let (ack, answered) = PendingAck::new(ack);
        let span = EventSpan::start(event.name(), &socket.session.player);
        (Self { socket, event, ack: Some(ack), span }, answered)
    }

    /// Returns the event to which this responds.
    pub(crate) fn event(&self) -> Event {
        self.event
    }

    /// Returns the session that sent the event.
    pub(crate) fn session(&self) -> &SessionKey {
        &self.socket.session
    }

    /// Sends a success ack.
    pub(crate) fn success<T: Serialize>(mut self, data: T) {
        // Read before the ack is sent, which lets the socket's next event change it.
        let needs_pause = self.event == Event::JoinMatchmaking
            && self.socket.listens_late.load(Ordering::Acquire);
        self.send(&Envelope::Success { data: Some(data) });
        if needs_pause {
            self.socket.send_queue.queued();
        }
    }

    /// Sends the ack for the result of a use case.
    pub(crate) fn answer<T: Serialize>(self, result: Result<T, Error>) {
        match result {
            Ok(data) => self.success(data),
            Err(error) => self.fail(&error),
        }
    }

    /// Sends a list of choices, and to a client of the extended protocol the number of the prompt. Rules with optional
    /// choices have clients that expect both.
    pub(crate) fn choices(self, SeatChoices { listed, prompt, optional }: SeatChoices) {
        let data: Vec<_> = listed.iter().map(|it| it.on_wire(self.session().player)).collect();
        match self.socket.is_extended || optional.is_some() {
            true => self.respond(&Envelope::Prompt { data, prompt, optional }),
            false => self.success(data),
        }
    }

    /// Sends the ack for having stopped spectating.
    pub(crate) fn left_spectate(self) {
        self.respond(&Envelope::<()>::LeftSpectate { data: Status::new("LEFT_SPECTATE") });
    }

    /// Sends an error ack.
    pub(crate) fn reject(self, mut error: AckError) {
        if self.event == Event::StartAnimation {
            return self.success(NO_ANIMATION);
        }
        error.details = self.socket.language.translate(&error.details).into_owned();
        self.respond(&Envelope::<()>::Error(error));
    }

    /// Sends an error ack with the event's own error code.
    pub(crate) fn error(self, details: impl Into<String>) {
        let code = self.event.error_code();
        self.reject(AckError::new(code, details));
    }

    fn respond<T: Serialize>(mut self, envelope: &Envelope<T>) {
        self.send(envelope);
    }

    fn send<T: Serialize>(&mut self, envelope: &Envelope<T>) {
        if let Envelope::Error(error) = envelope {
            self.span.fail(error.code, &error.details);
        }
        if let Some(ack) = self.ack.take() {
            self.socket.send_queue.send_ack(ack, envelope);
        }
    }
}

impl serverv2_service::Responder for Responder {
    fn name(&self) -> &'static str {
        self.event.name()
    }

    fn span(&self) -> &EventSpan {
        &self.span
    }

    fn committed(self, reply: &Reply) {
        match (self.event, reply) {
            (Event::JoinMatchmaking, Reply::Queued(_)) => self.success(Status::QUEUED),
            (Event::CancelMatchmaking | Event::CancelCorrespondence, Reply::Done(_)) => {
                self.success(Status::CANCELED);
            }
            (Event::DeclineRematch, Reply::Done(_)) => self.success(Status::DECLINED),
            (Event::OpenBattle, Reply::Done(_)) => self.success(Status::new("OPENED")),
            (
                Event::RequestCorrespondence,
                Reply::Posted(Posted { ticket, is_invitation, room }),
            ) => {
                let code = is_invitation.then(|| invitation_code(self.session().player, *ticket));
                self.success(json!({"ticketId": ticket, "invitation": code, "roomId": room}));
            }
            _ => self.error("INVALID_REQUEST_ID"),
        }
    }

    fn input(mut self, result: Option<&InputResult>) {
        match (self.event, result) {
            (Event::Ready, _) => self.success(Status::READY),
            (Event::EndAnimation | Event::ReportAnimationEnd, _) => self.ack = None,
            (Event::SubmitPlayerSelection, None)
            | (_, Some(InputResult::Choice(ChoiceResult::Accepted))) => {
                self.success(Status::ACTION_ACCEPTED);
            }
            (_, Some(InputResult::Animation(AnimationStart::Started { id }))) => self.success(id),
            (Event::StartAnimation, None)
            | (_, Some(InputResult::Animation(AnimationStart::Disabled))) => {
                self.success(NO_ANIMATION);
            }
            (_, Some(refusal)) => self.fail(&Error::Choice(refusal.clone())),
            (_, None) => self.error("INVALID_REQUEST_ID"),
        }
    }

    fn fail(self, error: &Error) {
        let error = ack_error(self.event, error);
        self.reject(error);
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        if self.ack.is_some() && self.event == Event::StartAnimation {
            self.send(&Envelope::Success { data: Some(NO_ANIMATION) });
        } else if self.ack.is_some() {
            let error = unavailable_error(self.event);
            self.send(&Envelope::<()>::Error(error));
        }
    }
}
