//! Passes a player's choice to the owner of their battle.

use serverv2_battle::host::{ForwardedChoice, Verdict};
use serverv2_battle::replica::Choice;
use serverv2_machine::{Input, Numbered, Reply, RoomId};
use serverv2_raft::{CommandOutcome, ProposeError};
use tokio::time::timeout;

use super::queries::{WorkerBusy, worker_deadline};
use super::{ack_input, unavailable};
use crate::socketio::dispatcher::ProposalFailure;
use crate::socketio::{ACK_TIMEOUT, EventRequest, Gateway};

impl Gateway {
    /// Returns whether the battle uses scripted rules, which run on its owner and define the format of a choice.
    pub(in crate::socketio) fn has_owner(&self, room: RoomId) -> bool {
        self.cluster
            .read(|machine, _| machine.room(room).is_some_and(|it| it.setup.pack.is_scripted()))
            .value
    }

    /// Forwards a choice, and waits for its ack. A surrender is no step, so this node proposes it.
    pub(super) async fn forward_choice(&self, mut req: EventRequest, room: RoomId, choice: Choice) {
        let forwarded = ForwardedChoice::new(
            &self.cluster,
            room,
            &choice,
            (req.socket.session.clone(), req.key.clone()),
        );
        let Choice { seat, selection, .. } = choice;
        if req.payload()["type"] == "surrender" {
            let gives_up = self.query_replica(room, worker_deadline(), move |replica| {
                replica.is_some_and(|it| it.is_surrender(seat, &selection))
            });
            let gives_up = gives_up.await;
            self.renew_deadline(&mut req);
            match gives_up {
                Ok(true) => return self.propose_input(req, room, Input::Surrender(seat)).await,
                Ok(false) => {}
                Err(WorkerBusy) => return unavailable(req.responder),
            }
        }
        let EventRequest { responder, deadline, acked, .. } = req;
        let (span, on_outcome, delivered) = (
            responder.span().start_proposal(forwarded.id),
            self.ack_with_result(true),
            self.delivered.clone(),
        );
        let on_verdict = move |verdict| {
            let outcome = match verdict {
                Verdict::Refused(result) => return ack_input(responder, &result),
                Verdict::Committed(number) => Ok(Reply::Numbered(Numbered { room, number })),
                Verdict::Rejected(rejection) => Err(rejection),
                Verdict::Unknown => {
                    span.end(&Err(ProposeError::Unknown));
                    return unavailable(responder);
                }
            };
            // The dispatcher reports a commit while it delivers the next entry.
            let index = *delivered.borrow() + 1;
            span.end(&Ok(CommandOutcome { index, outcome: outcome.clone() }));
            on_outcome(responder, outcome.map_err(ProposalFailure::Rejected));
        };
        self.host.choose(room, forwarded, deadline, Box::new(on_verdict)).await;
        let _ = timeout(ACK_TIMEOUT, acked).await;
    }
}
