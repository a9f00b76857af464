//! `serverv2 completions` and `serverv2 man`: generate the shell completions and man pages that packages install.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Arg, ArgMatches, Command, value_parser};
use clap_complete::Shell;
use serverv2_base::system::output::{print_error, print_styled};

use super::FAILED;

const SHELL: &str = "SHELL";
const TO: &str = "TO";

pub(super) fn commands() -> [Command; 2] {
    [
        Command::new("completions")
            .about("Print a shell completion script")
            .arg(
                Arg::new(SHELL)
                    .value_name("SHELL")
                    .required(true)
                    .value_parser(value_parser!(Shell))
                    .help(
                        "Shell to generate the script for. For example: serverv2 completions bash > \
                         ~/.local/share/bash-completion/completions/serverv2",
                    ),
            ),
        Command::new("man").about("Write the man pages, one per command").arg(
            Arg::new(TO)
                .long("to")
                .value_name("DIR")
                .required(true)
                .value_parser(value_parser!(PathBuf))
                .help("Output directory, created if it does not exist. View the main page with `man -l` on its serverv2.1."),
        ),
    ]
}

pub(super) fn completions(flags: &ArgMatches, mut program: Command) -> ExitCode {
    let Some(shell) = flags.get_one::<Shell>(SHELL) else {
        unreachable!("the argument is required")
    };
    let mut script = Vec::new();
    clap_complete::generate(*shell, &mut program, "serverv2", &mut script);
    print_styled(&String::from_utf8_lossy(&script), false);
    ExitCode::SUCCESS
}

pub(super) fn man(flags: &ArgMatches, program: Command) -> ExitCode {
    let dir = flags.get_one::<PathBuf>(TO).cloned().unwrap_or_default();
    let written = std::fs::create_dir_all(&dir)
        .and_then(|()| clap_mangen::generate_to(program.disable_help_subcommand(true), &dir));
    match written {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let dir = dir.display();
            print_error(&format!(
                "serverv2 man: write {dir}: {error}; choose another directory with --to"
            ));
            ExitCode::from(FAILED)
        }
    }
}
