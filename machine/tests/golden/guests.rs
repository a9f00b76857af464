//! Fixtures for secret ids, from feature level 15 on, and for logins that await use.

use serverv2_machine::{
    AccessChange, AdoptArchived, BeginEpoch, Binding, ChangeAccess, ClaimGuest, Command, Entry,
    ExpireGuests, ExpiryStep, GuestAccess, Machine, MemoryRecords, NodeUp, Player, Protection,
    RaiseLevel, RefreshTokens, SetOpenGuests, TokenLifetimes, TokenPair, WallTime,
};

use crate::{proposal, scripted_state_with, session};

fn commands() -> [(&'static str, Command); 6] {
    let [ann, bob] = ["ann", "bob"].map(|name| session(name, "1").player);
    let change = |player, change| ChangeAccess { player, change }.into();
    let access = GuestAccess { secrets: vec![[5; 32]], is_unproven: true };
    let protections = vec![Protection::Access(bob, access)];
    [
        ("add-secret", change(ann, AccessChange::AddSecret([4; 32]))),
        ("revoke-unproven", change(bob, AccessChange::RevokeUnproven)),
        ("mark-unproven", change(bob, AccessChange::MarkUnproven)),
        ("no-open-guests", SetOpenGuests { may_exist: false }.into()),
        ("adopt-access", AdoptArchived { results: Vec::new(), protections }.into()),
        (
            "keep-only",
            change(ann, AccessChange::KeepOnly([4; 32], "token-_______________".parse().unwrap())),
        ),
    ]
}

/// The commands that keep a login with its client, from feature level 16 on.
fn handovers() -> [(&'static str, Command); 5] {
    let player = session("ann", "1").player;
    let [access, refresh] = ["a", "b"].map(|it| format!("{it:t>21}").parse().unwrap());
    let pair =
        TokenPair { access, refresh, issued_s: 1, access_expires_s: 2, refresh_expires_s: 3 };
    let lifetimes = TokenLifetimes { access_ms: 4, refresh_ms: 5 };
    let guest = Player {
        id: player,
        name: "ann".into(),
        created: WallTime(6),
        last_login: WallTime(6),
        email: None,
        email_bound: None,
    };
    let protections = vec![Protection::Renewal(player, pair, Some(access))];
    [
        ("repeatable-refresh", RefreshTokens::new((player, refresh), 7, lifetimes, 16).into()),
        ("repeatable-claim", ClaimGuest::new(guest, lifetimes, Some(access), 16).into()),
        ("token-used", ChangeAccess { player, change: AccessChange::TokenUsed(access) }.into()),
        ("adopt-renewal", AdoptArchived { results: Vec::new(), protections }.into()),
        ("epoch-without-offers", BeginEpoch::new([3; 16], 16).into()),
    ]
}

/// Returns an entry for each of those.
pub(crate) fn handover_entries() -> Vec<(&'static str, Entry)> {
    let to_named_entry = |(number, (name, command))| {
        (name, Entry { floors: Vec::new(), proposals: vec![proposal(number, None, command)] })
    };
    (1660..).zip(handovers()).map(to_named_entry).collect()
}

/// Returns an entry for every command of feature level 15.
pub(crate) fn entries() -> Vec<(&'static str, Entry)> {
    let to_named_entry = |(number, (name, command))| {
        (name, Entry { floors: Vec::new(), proposals: vec![proposal(number, None, command)] })
    };
    let player = session("ann", "1").player;
    let binding = Binding { at: WallTime(7), is_undone: true };
    let protections = vec![Protection::Binding(player, binding)];
    let external = [
        ("unbind", ChangeAccess { player, change: AccessChange::Binding(binding) }.into()),
        ("adopt-unbound", AdoptArchived { results: Vec::new(), protections }.into()),
        ("expiry-retire", ExpireGuests { step: ExpiryStep::Retire, players: vec![player] }.into()),
    ];
    (1500..).zip(commands().into_iter().chain(external)).map(to_named_entry).collect()
}

/// Returns a state with a secret id and an unproven binding.
pub(crate) fn state() -> (Machine, MemoryRecords) {
    let up = NodeUp { packs: Vec::new(), level: 15, grace_ms: 0 };
    scripted_state_with([up.into(), RaiseLevel { level: 15 }.into()], |_| {
        commands().into_iter().map(|(_, command)| command).collect()
    })
}
