//! Parses the script commands for players stored in an external database.

use goldenscript::ArgumentConsumer;
use serverv2_machine::{
    AccountsLocation, Command, IssueTokens, OpenExternalSession, OpenSession, Player,
    RefreshExternalTokens, RefreshTokens, SetAccountsLocation, TokenLifetimes, WallTime,
};

use crate::world::{ScriptError, World, positional};

const LIFETIMES: TokenLifetimes = TokenLifetimes { access_ms: 20_000, refresh_ms: 50_000 };

impl World {
    /// Parses `records cluster|x`, `open-outside ann/1 NAME`, `issue ann` and `refresh-outside ann tN`. A database is
    /// named by a letter.
    pub(crate) fn external_command(
        &mut self,
        name: &str,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<Command, ScriptError> {
        let text = positional(args)?;
        Ok(match name {
            "records" => {
                let location = match text {
                    "cluster" => AccountsLocation::Cluster,
                    letter => AccountsLocation::Database([letter.bytes().next().unwrap_or(0); 16]),
                };
                SetAccountsLocation { location }.into()
            }
            "open-outside" => {
                let open = OpenSession {
                    session: self.session(text)?,
                    socket: text.replace('/', "-").parse()?,
                    address: "default".into(),
                    client_chose_id: true,
                    authenticated: false,
                    token_expires: Default::default(),
                    replaces: Default::default(),
                };
                OpenExternalSession { open, name: positional(args)?.into() }.into()
            }
            "issue" => {
                let name = "é".repeat(args.take_key("length").map_or(Ok(1), str::parse)?);
                let player = self.external_player(text, &name);
                IssueTokens { player, lifetimes: LIFETIMES }.into()
            }
            _ => {
                let player = self.player(text);
                let token = self.token(positional(args)?)?;
                let found = args.take_key("found").unwrap_or(text);
                let refresh =
                    RefreshTokens::new((player, token), 10_000, LIFETIMES, self.machine.level());
                let player = self.external_player(found, found);
                RefreshExternalTokens { refresh, player }.into()
            }
        })
    }

    pub(crate) fn external_player(&mut self, id: &str, name: &str) -> Player {
        Player {
            id: self.player(id),
            name: name.into(),
            created: WallTime(0),
            last_login: WallTime(0),
            email: None,
            email_bound: None,
        }
    }
}
