//! Checks a player's choice and proposes it, or passes it to the owner of their battle.

use serde_json::Value as Json;
use serverv2_battle::arcadia::selection;
use serverv2_battle::engine::forms::too_long;
use serverv2_battle::engine::{ChoiceResult, Selection};
use serverv2_battle::host::{ForwardedChoice, Verdict, Wait};
use serverv2_battle::replica::{Choice, InputResult};
use serverv2_machine::{Input, Numbered, Reply, RoomId, Seat};
use serverv2_raft::{CommandOutcome, ProposeError};
use tokio::time::timeout;

use super::{TOO_LATE, worker_deadline};
use crate::commit::{ACK_TIMEOUT, answer_input};
use crate::{Error, Request, Responder, Service};

const MALFORMED: Error = Error::Choice(InputResult::Choice(ChoiceResult::Malformed));

impl Service {
    /// Makes a choice. `prompt` is the prompt that it answers, if the client has named it.
    pub async fn choose(
        &self,
        mut req: Request<impl Responder>,
        value: &Json,
        prompt: Option<u64>,
    ) {
        let Some((room, seat)) = self.seat_of(&req.socket) else {
            return self.refuse(req, TOO_LATE).await;
        };
        let may_give_up = value["type"] == "surrender";
        if may_give_up && !self.admits_surrender(&req.socket, (room, seat)) {
            return self.refuse(req, TOO_LATE).await;
        }
        let (has_owner, wait) = (self.has_owner(room), self.host.witness().wait((room, seat)));
        let selection = match has_owner {
            true => self.scripted_selection(room, seat, value).await,
            false => selection::parse(value, req.socket.session.player).map_err(|_| MALFORMED),
        };
        let selection = match selection {
            Ok(selection) => selection,
            Err(error) => return self.refuse(req, error).await,
        };
        let last_input = self.cluster.read(|machine, _| {
            machine.room(room).filter(|it| it.is_live()).map(|it| it.last_number())
        });
        let is_offered = |last| req.socket.is_offered((room, seat), last, (&selection, prompt));
        if last_input.value.is_some_and(is_offered) {
            let input = Input::Select(seat, selection.to_log().into());
            return self.propose_choice(req, room, input, wait).await;
        }
        let choice = Choice { seat, selection, prompt };
        if has_owner {
            return self.forward_choice(req, (room, wait), choice, may_give_up).await;
        }
        let input = self.query_replica(room, worker_deadline(), move |replica| {
            replica.ok_or(TOO_LATE)?.resolve(choice).map_err(Error::Choice)
        });
        match req.await_replica(input).await.flatten() {
            Ok(input) => self.propose_choice(req, room, input, wait).await,
            Err(error) => self.refuse(req, error).await,
        }
    }

    /// Reads a choice for scripted rules. It may be above the usual limit if the rules allow its size.
    async fn scripted_selection(
        &self,
        room: RoomId,
        seat: Seat,
        value: &Json,
    ) -> Result<Selection, Error> {
        if let Ok(selection) = Selection::scripted(value) {
            return Ok(selection);
        }
        let forms = self.query_replica(room, worker_deadline(), move |replica| {
            replica?.battle().forms().map(|it| (it.value_bytes_max(), it.is_offered(seat)))
        });
        let ((bytes_max, has_form), text) = (forms.await?.unwrap_or_default(), value.to_string());
        if text.len() <= bytes_max {
            Ok(Selection::Own(text.into()))
        } else if has_form {
            Err(Error::Choice(InputResult::Refused(too_long(bytes_max).into())))
        } else {
            Err(MALFORMED)
        }
    }

    /// Returns whether the battle uses scripted rules, which run on its owner and define the format of a choice.
    pub(crate) fn has_owner(&self, room: RoomId) -> bool {
        self.cluster
            .read(|machine, _| machine.room(room).is_some_and(|it| it.setup.pack.is_scripted()))
            .value
    }

    /// Forwards a choice, and waits for its ack. A surrender is no step, so this node proposes it.
    async fn forward_choice(
        &self,
        mut req: Request<impl Responder>,
        (room, wait): (RoomId, Option<Wait>),
        choice: Choice,
        may_give_up: bool,
    ) {
        let forwarded = ForwardedChoice::new(
            &self.cluster,
            room,
            &choice,
            (req.socket.session.clone(), req.key.clone()),
            wait.as_ref(),
        );
        let Choice { seat, selection, .. } = choice;
        if may_give_up {
            let gives_up = self.query_replica(room, worker_deadline(), move |replica| {
                replica.is_some_and(|it| it.is_surrender(seat, &selection))
            });
            let gives_up = gives_up.await;
            self.renew_deadline(&mut req);
            match gives_up {
                Ok(true) => return self.propose_input(req, room, Input::Surrender(seat)).await,
                Ok(false) => {}
                Err(error) => return req.responder.fail(&error),
            }
        }
        let Request { responder, deadline, acked, .. } = req;
        let span = responder.span().start_proposal(forwarded.id);
        let (host, delivered) = (self.host.clone(), self.delivered.clone());
        let on_verdict = move |verdict| {
            let outcome = match verdict {
                Verdict::Refused(result) => return responder.input(Some(&result)),
                Verdict::Committed(number) => Ok(Reply::Numbered(Numbered { room, number })),
                Verdict::Rejected(rejection) => Err(rejection),
                Verdict::Unknown => {
                    span.end(&Err(ProposeError::Unknown));
                    return responder.fail(&Error::Unavailable);
                }
            };
            // The dispatcher reports a commit while it delivers the next entry.
            let index = *delivered.borrow() + 1;
            span.end(&Ok(CommandOutcome { index, outcome: outcome.clone() }));
            match outcome {
                Ok(reply) => answer_input(&host, responder, &reply, true),
                Err(rejection) => responder.fail(&Error::Rejected(rejection)),
            }
        };
        self.host.choose(room, forwarded, deadline, Box::new(on_verdict)).await;
        let _ = timeout(ACK_TIMEOUT, acked).await;
    }
}
