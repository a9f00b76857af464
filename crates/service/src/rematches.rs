//! Rematches outside private rooms (docs/protocol §3.15). An offer is a ticket that names the battle which has ended.

use std::collections::BTreeSet;

use serde::Serialize;
use serverv2_battle::schema::NanoIdText;
use serverv2_machine::{
    DeclineRematch, Machine, PlayerId, Records, Rejection, Rematch, RoomId, SessionKey,
};
use utoipa::ToSchema;

use crate::{Error, Request, Responder, Service};

impl Service {
    /// Looks up the rematch that a request asks for, if it does.
    pub(crate) async fn wanted_rematch(
        &self,
        session: &SessionKey,
        of: Option<RoomId>,
        is_correspondence: bool,
    ) -> Result<Option<Rematch>, Error> {
        let Some(of) = of else { return Ok(None) };
        // The battle may just have ended on another node.
        let found =
            self.cluster.read_linearizable(|it, records| it.rematch(records, session.player, of));
        match found.await?.value {
            Some(it) if it.is_correspondence == is_correspondence => Ok(Some(it)),
            Some(_) => Err(Error::WrongKindOfRematch),
            None => Err(Error::Rejected(Rejection::RematchUnavailable)),
        }
    }

    /// Declines the rematch of a battle.
    pub async fn decline_rematch<R: Responder>(&self, req: Request<R>, of: RoomId) {
        let command = DeclineRematch { player: req.socket.session.player, of };
        self.commit(command.into(), req, R::committed).await;
    }
}

/// Maximum number of offers in the list.
const OFFERS_SHOWN: usize = 100;

/// The rematches that other players offer.
#[derive(Debug, Serialize, ToSchema)]
pub struct RematchOffers {
    /// The oldest 100.
    pub(crate) offers: Vec<RematchOffer>,
}

/// The offer of a rematch.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RematchOffer {
    /// The battle that has ended, for `rematchOf` and `declineRematch`.
    #[schema(value_type = NanoIdText)]
    room_id: RoomId,
    /// The game of both battles.
    game: String,
    /// The rule set of both battles.
    rule_set_id: String,
    /// Whether it is accepted with `requestCorrespondence` instead of `joinMatchmaking`.
    is_correspondence: bool,
    /// The player who offers it.
    #[schema(value_type = NanoIdText)]
    player_id: PlayerId,
    /// That player's name.
    player_name: String,
}

impl RematchOffers {
    /// Correspondence battles need a token.
    pub(crate) fn to(
        machine: &Machine,
        records: &dyn Records,
        player: PlayerId,
        has_token: bool,
    ) -> Self {
        let mut battles = BTreeSet::new();
        let offers = machine.rematch_offers(player).filter(|(author, rematch)| {
            author.player != player
                && (has_token || !rematch.is_correspondence)
                && battles.insert(rematch.of)
        });
        let offers = offers.take(OFFERS_SHOWN).map(|(author, rematch)| RematchOffer {
            room_id: rematch.of,
            game: machine.game_id(Some(&rematch.rule_set)).to_string(),
            rule_set_id: rematch.rule_set.name().to_owned(),
            is_correspondence: rematch.is_correspondence,
            player_id: author.player,
            player_name: machine.display_name(records, author).to_string(),
        });
        Self { offers: offers.collect() }
    }
}
