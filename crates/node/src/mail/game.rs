//! The game's name in emails, if `EMAIL_FROM_NAME` does not give it.

use serverv2_battle::engine::TeamFormat;
use serverv2_battle::engines::Engines;
use serverv2_machine::PackRef;

/// The name and the address under which Arcadia Eternity's own server sends emails by default.
const ARCADIA: (&str, &str) = ("阿卡迪亚永恒", "noreply@yuuinih.com");

/// The game for which an email is sent.
pub(crate) struct Game {
    /// What players call it.
    pub(crate) id: String,
    /// Whether Arcadia Eternity's clients can play it.
    pub(crate) has_legacy_clients: bool,
}

impl Game {
    /// Describes the game that has this pack, and loads it if necessary.
    pub(crate) async fn load(engines: &Engines, pack: Option<PackRef>) -> Self {
        let engines = engines.clone();
        let found = tokio::task::spawn_blocking(move || Self::of(&engines, &pack?)).await;
        // Players must be able to log in while the rules are broken.
        let unknown = || Self { id: "ServerV2".into(), has_legacy_clients: false };
        found.ok().flatten().unwrap_or_else(unknown)
    }

    fn of(engines: &Engines, pack: &PackRef) -> Option<Self> {
        Some(match engines.get(pack)?.team_format() {
            TeamFormat::Builtin(data) => Self { id: data.id.clone(), has_legacy_clients: true },
            TeamFormat::Scripted { .. } => {
                let rules = engines.scripted(pack)?;
                let has_legacy_clients = rules.info().wire == "battle";
                Self { id: rules.bundle().id.clone(), has_legacy_clients }
            }
        })
    }

    /// Returns the name for emails from this address.
    pub(super) fn name(&self, from: &str) -> String {
        if self.has_legacy_clients && from == ARCADIA.1 {
            return ARCADIA.0.to_owned();
        }
        self.id.replace(char::is_control, " ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_arcadias_address_and_clients_together_give_its_name() {
        for (has_legacy_clients, from, expected) in [
            (true, ARCADIA.1, ARCADIA.0),
            (true, "noreply@game.example", "pets"),
            (false, ARCADIA.1, "pets"),
        ] {
            assert_eq!(Game { id: "pets".into(), has_legacy_clients }.name(from), expected);
        }
    }
}
