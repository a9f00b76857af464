//! `serverv2 completions` and `serverv2 man`: what a package puts beside the program.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Arg, ArgMatches, Command, value_parser};
use clap_complete::Shell;
use serverv2_base::system::output::{complain, say_styled};

use super::FAILED;

const SHELL: &str = "SHELL";
const TO: &str = "TO";

pub(super) fn commands() -> [Command; 2] {
    [
        Command::new("completions")
            .about("Print what makes a shell complete this program's commands and flags")
            .arg(
                Arg::new(SHELL)
                    .value_name("SHELL")
                    .required(true)
                    .value_parser(value_parser!(Shell))
                    .help(
                        "For bash, for instance: serverv2 completions bash > \
                         ~/.local/share/bash-completion/completions/serverv2",
                    ),
            ),
        Command::new("man").about("Write the manual's pages, one for each command").arg(
            Arg::new(TO)
                .long("to")
                .value_name("FOLDER")
                .required(true)
                .value_parser(value_parser!(PathBuf))
                .help("Where to; it is made if it is missing. `man -l FOLDER/serverv2.1` shows the first page."),
        ),
    ]
}

pub(super) fn completions(flags: &ArgMatches, mut program: Command) -> ExitCode {
    let Some(shell) = flags.get_one::<Shell>(SHELL) else { unreachable!("it is required") };
    let mut script = Vec::new();
    clap_complete::generate(*shell, &mut program, "serverv2", &mut script);
    say_styled(&String::from_utf8_lossy(&script), false);
    ExitCode::SUCCESS
}

pub(super) fn man(flags: &ArgMatches, program: Command) -> ExitCode {
    let folder = flags.get_one::<PathBuf>(TO).cloned().unwrap_or_default();
    let written = std::fs::create_dir_all(&folder)
        .and_then(|()| clap_mangen::generate_to(program.disable_help_subcommand(true), &folder));
    match written {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let folder = folder.display();
            complain(&format!(
                "serverv2 man: write {folder}: {error}; name another folder with --to"
            ));
            ExitCode::from(FAILED)
        }
    }
}
