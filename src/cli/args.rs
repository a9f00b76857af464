//! The shapes of commands and flags that recur.

use clap::{Arg, ArgAction, Command};

/// Returns a command that only holds subcommands.
pub(super) fn group(name: &'static str, about: &'static str) -> Command {
    Command::new(name).about(about).subcommand_required(true).arg_required_else_help(true)
}

/// Returns a flag without a value.
pub(super) fn switch(id: &'static str, long: &'static str, help: &'static str) -> Arg {
    Arg::new(id).long(long).action(ArgAction::SetTrue).help(help)
}
