//! Fixtures for secret ids, from feature level 15 on.

use serverv2_machine::{
    AccessChange, AdoptArchived, Binding, ChangeAccess, Command, Entry, ExpireGuests, ExpiryStep,
    GuestAccess, Machine, MemoryRecords, NodeUp, Protection, RaiseLevel, SetOpenGuests, WallTime,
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

/// Returns an entry for every command.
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
