//! Fixtures for feature level 11.

use serverv2_machine::{Command, Entry, OpenInvitation, OpenPrivateRoom};

use crate::matchmaking::config;
use crate::{proposal, session};

pub(crate) fn entries_of_level_11() -> Vec<(&'static str, Entry)> {
    let open = OpenPrivateRoom { session: session("ann", "1"), config: config("casual") };
    let commands: [(&str, Command); 1] =
        [("open-invitation", OpenInvitation { open, wait_ms: 86_400_000 }.into())];
    let to_named_entry = |(number, (name, command))| {
        (name, Entry { floors: Vec::new(), proposals: vec![proposal(number, None, command)] })
    };
    (1100..).zip(commands).map(to_named_entry).collect()
}
