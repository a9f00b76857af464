//! Confirmation of steps that are irreversible or cost the cluster its majority. Only a person at a terminal is asked,
//! so scripts need no flag.

use std::io::{self, IsTerminal as _};

use clap::{Arg, ArgMatches};
use serverv2_base::system::output::print_styled;
use serverv2_node::control::client::ControlError;

use super::args::switch;
use super::operate::is_json;

const YES: &str = "YES";

/// Returns the `--yes` flag. Every command that asks must have it.
pub(super) fn yes_flag() -> Arg {
    switch(YES, "yes", "Do not ask for confirmation. The command asks only on a terminal.")
}

/// Returns whether `--yes` was given.
pub(super) fn is_confirmed(flags: &ArgMatches) -> bool {
    flags.get_flag(YES)
}

/// Returns whether there is somebody to ask.
pub(super) fn is_interactive(flags: &ArgMatches) -> bool {
    io::stdin().is_terminal()
        && io::stderr().is_terminal()
        && !is_confirmed(flags)
        && !is_json(flags)
}

/// Asks a question if there is somebody to ask. Anything but a yes is an error.
pub(super) fn ask(flags: &ArgMatches, question: &str) -> Result<(), ControlError> {
    if !is_interactive(flags) {
        return Ok(());
    }
    print_styled(&format!("{question} [y/N] "), true);
    let mut answer = String::new();
    let is_yes = io::stdin().read_line(&mut answer).is_ok()
        && matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes");
    if is_yes {
        Ok(())
    } else {
        Err(ControlError::Failed("cancelled: nothing was changed".to_owned()))
    }
}
