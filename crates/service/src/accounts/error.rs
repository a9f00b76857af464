//! The reasons why a request about an account or a ban fails. A transport words them.

use serverv2_machine::{Ban, Network, Rejection};
use serverv2_raft::ProposeError;
use serverv2_stores::accounts::StoreError;

/// The error of a request about an account or a ban.
#[derive(Debug, thiserror::Error)]
#[error("{self:?}")]
pub enum AccountError {
    /// A proposal or a read of the Raft log has failed.
    Proposal(#[from] ProposeError),
    /// The account store has failed.
    Store(#[from] StoreError),
    /// The operator has turned guests off.
    GuestsDisabled,
    /// No account is created while the space alarm is raised.
    SpaceLow,
    /// A permanent step rests on a public id.
    Unproven,
    /// The guest is connected from another IP address.
    ConnectedElsewhere,
    /// The access token is expired, revoked or not of this cluster.
    TokenInvalid,
    /// The refresh token is expired, revoked, used or not of this cluster.
    RefreshTokenInvalid,
    /// The player needs a secret id before their email address is unbound.
    RecoverFirst,
    /// The player's name and login belong to the studio.
    StudioAccount,
    /// The token of the guest to link is refused, for this reason.
    GuestToken(Box<Self>),
    /// The guest has another external id.
    AlreadyLinked,
    /// The player is being erased.
    BeingErased,
    /// The name has a control character or a line separator.
    NameUnprintable,
    /// The name has only spaces and invisible characters.
    NameBlank,
    /// A player cannot block themselves.
    SelfBlock,
    /// The player is banned.
    Banned(Box<Ban>),
    /// The network is too large to ban.
    TooWide(Network),
    /// The reason for a ban or its issuer's name is too long.
    ReasonTooLong,
}

impl From<Rejection> for AccountError {
    fn from(rejection: Rejection) -> Self {
        Self::Proposal(rejection.into())
    }
}

impl AccountError {
    /// Returns the rejection, whether it is the state machine's or the database's.
    pub fn rejection(&self) -> Option<&Rejection> {
        match self {
            Self::Proposal(ProposeError::Rejected(it)) | Self::Store(StoreError::Rejected(it)) => {
                Some(it)
            }
            _ => None,
        }
    }
}
