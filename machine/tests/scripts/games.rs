//! Parses the script commands for games.

use std::fmt::Write as _;

use goldenscript::ArgumentConsumer;
use serverv2_machine::{ChangeGames, Command, GameChange, GameId, OfferGames, PackRef};

use crate::packs::pack;
use crate::world::{ScriptError, World};

/// Parses `GAME:PACK`.
fn version(text: &str) -> Result<(GameId, PackRef), ScriptError> {
    let (game, name) = text.split_once(':').ok_or("expected GAME:PACK")?;
    Ok((game.parse()?, pack(name)))
}

/// Parses `offer-games "GAME:PACK" …`, with the first game first.
pub(crate) fn offer_games(args: &mut ArgumentConsumer<'_>) -> Result<Command, ScriptError> {
    let mut games = std::iter::from_fn(|| args.next_pos()).map(version);
    let first = games.next().ok_or("expected a game")??;
    Ok(OfferGames { first, others: games.collect::<Result<_, _>>()? }.into())
}

/// Parses `change-games "GAME:PACK" … retire=GAME default=GAME first=GAME`.
pub(crate) fn change_games(args: &mut ArgumentConsumer<'_>) -> Result<Command, ScriptError> {
    let mut changes = Vec::new();
    while let Some(text) = args.next_pos() {
        let (game, pack) = version(text)?;
        changes.push(GameChange::Activate { game, pack });
    }
    changes.extend(args.take_key("retire").map(str::parse).transpose()?.map(GameChange::Retire));
    let default = args.take_key("default").map(str::parse).transpose()?;
    changes.extend(default.map(GameChange::MakeDefault));
    changes.extend(args.take_key("first").map(str::parse).transpose()?.map(GameChange::MakeFirst));
    Ok(ChangeGames { changes }.into())
}

impl World {
    pub(crate) fn show_games(&self, out: &mut String) -> Result<(), ScriptError> {
        for game in self.machine.games() {
            write!(out, "{} {}", game.id, game.pack)?;
            game.previous.iter().try_for_each(|pack| write!(out, " previous={pack}"))?;
            let flags = [(game.is_default, " default"), (game.is_retired, " retired")];
            out.extend(flags.into_iter().filter_map(|(is_set, flag)| is_set.then_some(flag)));
            out.push('\n');
        }
        Ok(())
    }
}
