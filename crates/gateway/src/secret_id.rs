//! Translates between the secret id that a client has presented and its player's public id.
//!
//! Only the edge knows a secret id: it is replaced in what that client sends, and put back into what that client gets.
//! Everything behind the edge, and every other client, has the public id.

use memchr::memmem;
use serverv2_machine::{PlayerId, SecretId};
use serverv2_raft::{Cluster, ProposeError};

/// A secret id with the player who has it.
#[derive(Clone, Copy, Debug)]
pub struct Alias {
    /// The id that the client uses.
    pub secret: SecretId,
    /// The id that everybody else sees.
    pub player: PlayerId,
}

impl Alias {
    /// Looks up an id that a client has sent. Returns `None` if it is no secret id, and fails if that cannot be known.
    pub async fn find(cluster: &Cluster, id: &str) -> Result<Option<Self>, ProposeError> {
        let Ok(secret) = id.parse::<SecretId>() else { return Ok(None) };
        let player = match cluster.read(|_, records| secret.player(records)).value {
            Some(player) => Some(player),
            // Another node may have issued it a moment ago.
            None => cluster.read_linearizable(|_, records| secret.player(records)).await?.value,
        };
        Ok(player.map(|player| Self { secret, player }))
    }

    /// Replaces the secret id wherever it occurs in a client's text. Returns `None` if it does not occur.
    pub fn to_public(&self, text: &str) -> Option<String> {
        let secret = self.secret.reveal();
        text.contains(secret).then(|| text.replace(secret, self.player.as_str()))
    }

    /// Replaces the public id in JSON for the client. Returns `None` if nothing changes.
    ///
    /// Only whole strings are replaced, and no names. Otherwise another player could put the public id into a link or a
    /// name, and make the client send or show its secret.
    pub fn to_secret(&self, json: &str) -> Option<String> {
        let (public, secret) = (self.player.as_str(), self.secret.reveal());
        let mut changed: Option<String> = None;
        for start in memmem::find_iter(json.as_bytes(), public) {
            let end = start + public.len();
            let is_id = |before: &str| !before.ends_with('\\') && !before.ends_with("ame\":");
            if json[end..].starts_with('"') && json[..start].strip_suffix('"').is_some_and(is_id) {
                changed.get_or_insert_with(|| json.to_owned()).replace_range(start..end, secret);
            }
        }
        changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_gets_its_secret_id_only_where_an_id_stands() {
        let (public, secret) = ("public_______________", "sk_secret____________");
        let alias = Alias { secret: secret.parse().unwrap(), player: public.parse().unwrap() };
        let fill = |text: &str| text.replace('P', public).replace('S', secret);
        let changed = alias.to_secret(&fill(r#"{"id":"P","名":["P","P"],"P":1}"#));
        assert_eq!(changed, Some(fill(r#"{"id":"S","名":["S","S"],"S":1}"#)));
        for kept in
            [r#""https://x.example/P""#, r#""P!""#, r#""\"P""#, r#"{"name":"P","aName":"P"}"#]
        {
            assert_eq!(alias.to_secret(&fill(kept)), None, "{kept}");
        }
        assert_eq!(alias.to_public(&fill("S and xSx")), Some(fill("P and xPx")));
    }
}
