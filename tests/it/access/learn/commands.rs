//! Runs every command that talks to a running node, about the players and battles of the scene.

use super::COMMAND;
use super::findings::Findings;
use super::scene::{BANNED_NETWORK, Scene};
use crate::control::{run_cli, success_output};
use crate::harness::process::run_to_exit;

/// `drain` stops the node, and a backup contains the whole state.
const SKIPPED: [&str; 3] = ["help", "drain", "backup"];
/// The last words of the commands that change nothing.
const READ_ONLY_VERBS: [&str; 5] = ["list", "show", "explain", "status", "export"];

/// A command, as its help describes it.
pub(super) struct Command {
    words: Vec<String>,
    /// The names of the required arguments, such as `<ID>`.
    arguments: Vec<String>,
    writes_file: bool,
}

impl Command {
    fn only_reads(&self) -> bool {
        self.words.last().is_some_and(|verb| READ_ONLY_VERBS.contains(&verb.as_str()))
    }

    /// Runs the command about a player or the running battle, and searches all that it writes.
    async fn run(&self, scene: &Scene, player: &str, flags: &[&str], findings: &mut Findings) {
        let dir = tempfile::tempdir().expect("create a temporary directory");
        let file = dir.path().join("output");
        let file = file.to_str().expect("the temporary path is valid UTF-8");
        let mut args: Vec<&str> = self.words.iter().map(String::as_str).collect();
        let is_about_battle = matches!(args[0], "room" | "battle");
        args.extend(self.arguments.iter().map(|name| match name.as_str() {
            "<NETWORK>" => BANNED_NETWORK,
            "<FILE>" => file,
            _ if is_about_battle => scene.battle.room.as_str(),
            _ => player,
        }));
        if self.writes_file {
            args.extend(["--output", file]);
        }
        args.extend_from_slice(flags);
        let output = run_cli(&scene.server, &args).await;
        let written =
            [output.stdout, output.stderr, std::fs::read(file).unwrap_or_default()].concat();
        let source = format!("serverv2 {}", self.words.join(" "));
        findings.read(COMMAND, &source, &String::from_utf8_lossy(&written));
    }
}

/// Finds the commands by following `--help`.
pub(super) async fn discover() -> Vec<Command> {
    let mut found = Vec::new();
    let mut pending: Vec<Vec<String>> = vec![Vec::new()];
    while let Some(words) = pending.pop() {
        let args: Vec<&str> = words.iter().map(String::as_str).chain(["--help"]).collect();
        let help = success_output(&run_to_exit(&args, &[]).await);
        let section = help.lines().skip_while(|line| *line != "Commands:").skip(1);
        for line in section.take_while(|line| line.starts_with("  ")) {
            // A wrapped description is indented further, which gives an empty name.
            let name = line[2..].split(' ').next().unwrap_or_default();
            if !name.is_empty() && !SKIPPED.contains(&name) {
                pending.push(words.iter().cloned().chain([name.to_owned()]).collect());
            }
        }
        // Only the commands that wait for a running node have both flags.
        if help.contains(" --timeout <") && help.contains(" --data-dir <") {
            let usage = help.lines().find(|line| line.starts_with("Usage:")).unwrap_or_default();
            let arguments = usage.split(' ').filter(|word| word.starts_with('<'));
            let arguments = arguments.map(str::to_owned).collect();
            found.push(Command { words, arguments, writes_file: help.contains(" --output <") });
        }
    }
    found
}

/// Runs the commands that change nothing, with both kinds of output.
pub(super) async fn read(scene: &Scene, commands: &[Command], findings: &mut Findings) {
    for command in commands.iter().filter(|command| command.only_reads()) {
        command.run(scene, &scene.battle.a.id, &[], findings).await;
        command.run(scene, &scene.battle.a.id, &["--json"], findings).await;
        if !command.arguments.is_empty() {
            command.run(scene, &scene.guest.id, &["--json"], findings).await;
        }
    }
}

/// Runs the other commands about the guest, because Ann has been erased by then. They may fail.
pub(super) async fn change(scene: &Scene, commands: &[Command], findings: &mut Findings) {
    for command in commands.iter().filter(|command| !command.only_reads()) {
        command.run(scene, &scene.guest.id, &["--timeout", "5"], findings).await;
    }
}
