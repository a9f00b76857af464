//! Tests the manual by running its commands against real servers.
//!
//! The language of a fenced block may be followed by the hosts on which it runs, as in `sh game1 game2`; these are not
//! rendered. Each host is a test server, and [`Deployment::substitutions`] maps the manual's paths and addresses to the
//! test's. The blocks of a page run in order. The output must match what a `console` block shows, ignoring numbers and
//! which node is the leader; `…` matches anything. `ini` blocks are settings. All other command lines must at least be
//! accepted by the program's argument parser.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use hyper::Method;
use tempfile::TempDir;

use crate::harness::jwt::SECRET;
use crate::harness::ports::Port;
use crate::harness::process::{Options, run_to_exit};
use crate::harness::{Http, Server, eventually};
use crate::members::wait_until_listening;

const README: &str = "README.md";
const DEPLOY: &str = "docs/deploy.md";
const CLUSTER: &str = "docs/cluster.md";
const BACKUP: &str = "docs/backup.md";
const UPGRADE: &str = "docs/upgrade.md";

/// The hosts named in the manual.
const HOSTS: [&str; 6] = ["game1", "game2", "game3", "game4", "new1", "new3"];
/// Prefixes of documented commands that these tests do not run, with the reason.
const NOT_RUN: [(&str, &str); 3] = [
    ("make ", "it builds the project and runs the tests"),
    ("npm ", "tests/js/npm-packages.test.mjs runs it"),
    ("npx ", "tests/js/npm-packages.test.mjs runs it"),
];
/// Prefixes that are stripped from commands.
const COMMAND_PREFIXES: [&str; 6] = [
    "until ",
    "npx ",
    "sudo -u serverv2 ",
    "sudo ",
    "docker compose exec game1 ",
    "kubectl exec serverv2-1 -- ",
];
/// Placeholders in the manual, with example values.
const PLACEHOLDERS: [(&str, &str); 3] =
    [("NEW-ADDRESS", "game3:18102"), ("HOST:PORT", "game3:18102"), ("ID", "3")];
/// Environment variable that makes a server emulate an older version.
const PRETEND: &str = "SERVERV2_PRETEND_LEVEL";

/// A fenced block.
struct Block {
    /// Page and line number.
    location: String,
    language: String,
    hosts: Vec<String>,
    text: String,
}

/// A command and its documented output.
struct Step {
    command: String,
    expected: String,
}

fn read(page: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(page);
    fs::read_to_string(path).expect("read the page")
}

/// Returns all pages in a directory, recursively.
fn pages(dir: &str) -> Vec<String> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(dir);
    let items = fs::read_dir(path).expect("list the directory").flatten();
    let pages = items.flat_map(|item| {
        let name = format!("{dir}/{}", item.file_name().to_string_lossy());
        if item.path().is_dir() { pages(&name) } else { vec![name] }
    });
    pages.filter(|page| page.ends_with(".md")).collect()
}

fn blocks(page: &str) -> Vec<Block> {
    let mut blocks = Vec::new();
    let mut open: Option<Block> = None;
    for (line_number, line) in (1..).zip(read(page).lines()) {
        // Blocks inside lists are indented.
        let line = line.trim_start();
        match (line.strip_prefix("```"), open.take()) {
            (Some(info), None) => {
                let mut words = info.split_whitespace().map(str::to_owned);
                open = Some(Block {
                    location: format!("{page}:{line_number}"),
                    language: words.next().unwrap_or_default(),
                    hosts: words.collect(),
                    text: String::new(),
                });
            }
            (Some(_), Some(block)) => blocks.push(block),
            (None, Some(mut block)) => {
                block.text += line;
                block.text.push('\n');
                open = Some(block);
            }
            (None, None) => {}
        }
    }
    assert!(open.is_none(), "{page}: unterminated code block");
    blocks
}

impl Block {
    fn steps(&self) -> Vec<Step> {
        let text = self.text.replace("\\\n", " ");
        let mut steps: Vec<Step> = Vec::new();
        for line in text.lines() {
            let command = match &*self.language {
                "console" => line.strip_prefix("$ "),
                "sh" => (!line.is_empty() && !line.starts_with('#')).then_some(line),
                _ => None,
            };
            match (command, steps.last_mut()) {
                (Some(command), _) => {
                    steps.push(Step { command: command.to_owned(), expected: String::new() });
                }
                (None, Some(step)) => step.expected += &format!("{line}\n"),
                (None, None) => {}
            }
        }
        steps
    }
}

/// Splits a command into words, without prefixes, variable assignments, pipes or redirections.
fn words(command: &str) -> Vec<String> {
    let mut command = command.replace("cargo run --release -- ", "serverv2 ");
    for before in COMMAND_PREFIXES {
        command = command.strip_prefix(before).unwrap_or(&command).to_owned();
    }
    let own = command.split([';', '|', '>', '#']).next().unwrap_or_default();
    let is_setting = |word: &&str| word.contains('=') && word.starts_with(char::is_uppercase);
    let words = own.split_whitespace().skip_while(is_setting);
    words.map(|word| word.trim_matches(['"', '\'']).to_owned()).collect()
}

/// Normalises output for comparison, ignoring numbers, whitespace and which node is the leader.
fn normalised(text: &str) -> String {
    let text: String = text.chars().map(|it| if it.is_ascii_digit() { '0' } else { it }).collect();
    let words = text.replace("leader", "voter");
    let words: Vec<&str> = words.split_whitespace().collect();
    let mut normalised = words.join(" ");
    while normalised.contains("00") {
        normalised = normalised.replace("00", "0");
    }
    normalised
}

/// Returns whether the actual output contains all documented parts in order.
fn output_matches(expected: &str, actual: &str) -> bool {
    let (expected, actual) = (normalised(expected), normalised(actual));
    let mut rest = &*actual;
    expected.split('…').map(str::trim).all(|part| {
        let found = rest.split_once(part);
        rest = found.map_or(rest, |(_, rest)| rest);
        found.is_some()
    })
}

struct Host {
    server: Server,
    /// The peer port.
    port: Port,
}

/// The hosts that the manual refers to.
struct Deployment {
    hosts: BTreeMap<&'static str, Host>,
    /// Temporary directory for the data directories and backups.
    temp_dir: TempDir,
}

impl Deployment {
    fn new() -> Self {
        let temp_dir = tempfile::tempdir().expect("create a temporary directory");
        let hosts = HOSTS.map(|name| {
            let port = Port::reserve();
            let options = Options::default()
                .production()
                .env("BIND_HOST", "127.0.0.1")
                .env("PEER_BIND", &format!("127.0.0.1:{}", port.number))
                .env("LOG_FORMAT", "pretty")
                .env("JWT_SECRET", SECRET)
                .env("CLUSTER_SECRET", "a secret of the manual")
                // Prevent nodes from being marked dead because the test host is busy. Nodes that stop announce it
                // themselves.
                .env("NODE_GONE_AFTER_MS", "600000");
            let dir = tempfile::tempdir_in(temp_dir.path()).expect("create a temporary directory");
            (name, Host { server: options.with_dir(dir), port })
        });
        Self { hosts: hosts.into(), temp_dir }
    }

    /// Forms a three-node cluster as documented, optionally emulating an older feature level.
    async fn formed(level: &str) -> Self {
        let mut deployment = Self::new();
        for host in deployment.hosts.values_mut() {
            host.server.set_env(PRETEND, level);
        }
        let blocks = blocks(CLUSTER);
        let forming = blocks.iter().take_while(|block| block.language != "console");
        for block in forming {
            deployment.run(block).await;
        }
        for name in ["game1", "game2", "game3"] {
            deployment.server(name).until_ready().await;
        }
        deployment
    }

    fn server(&mut self, name: &str) -> &mut Server {
        &mut self.hosts.get_mut(name).expect("the host is one of the manual's").server
    }

    /// Returns the substitutions for a host, as (text in the manual, value in the test).
    fn substitutions(&self, name: &str) -> Vec<(String, String)> {
        let path =
            |path: &Path| path.to_str().expect("the temporary path is valid UTF-8").to_owned();
        let mut mapping = vec![
            ("/var/lib/serverv2".to_owned(), path(self.hosts[name].server.dir())),
            ("/var/backups/serverv2".to_owned(), path(&self.temp_dir.path().join("backups"))),
            ("activate-pack spring".to_owned(), "activate-pack starter".to_owned()),
        ];
        mapping.extend(self.hosts.iter().map(|(name, host)| {
            (format!("{name}:18102"), format!("127.0.0.1:{}", host.port.number))
        }));
        mapping
    }

    async fn run_all(&mut self, blocks: &[Block]) {
        assert!(
            blocks.iter().any(|block| !block.hosts.is_empty()),
            "the page has no runnable block"
        );
        for block in blocks {
            self.run(block).await;
        }
    }

    async fn run(&mut self, block: &Block) {
        for name in &block.hosts {
            if block.language == "ini" {
                self.apply_settings(name, block);
            }
            for step in block.steps() {
                eprintln!("{} on {name}: {}", block.location, step.command);
                self.run_step(name, &step).await;
            }
        }
    }

    /// Applies an `ini` block to a host. A block for several hosts shows the settings of the first.
    fn apply_settings(&mut self, name: &str, block: &Block) {
        let mapping = self.substitutions(name);
        let lines = block.text.lines().filter(|line| !line.starts_with('#'));
        for (key, value) in lines.filter_map(|line| line.split_once('=')) {
            let value = match key {
                "NODE_ID" if block.hosts.len() > 1 => name.trim_start_matches(char::is_alphabetic),
                "CLUSTER_INSTANCE_HOST" => name,
                _ => value,
            };
            if value != "…" {
                let value =
                    mapping.iter().fold(value.to_owned(), |it, (from, to)| it.replace(from, to));
                self.server(name).set_env(key, &value);
            }
        }
    }

    async fn run_step(&mut self, name: &str, step: &Step) {
        let mapping = self.substitutions(name);
        let command =
            mapping.iter().fold(step.command.clone(), |text, (from, to)| text.replace(from, to));
        let words = words(&command);
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let actual = match &words[..] {
            ["serverv2", "dev", flags @ ..] => {
                let options =
                    flags.iter().fold(Options::default(), |options, flag| options.arg(flag));
                *self.server(name) = options.start().await;
                return;
            }
            ["serverv2", args @ ..] => self.operate(name, args, &mapping, &step.expected).await,
            ["curl", args @ ..] => self.run_curl(name, args).await,
            ["systemctl", "start", "serverv2"] => {
                self.server(name).start_again();
                return wait_until_listening(&format!(
                    "it=127.0.0.1:{}",
                    self.hosts[name].port.number
                ))
                .await;
            }
            ["systemctl", "stop", "serverv2"] => {
                assert!(self.server(name).terminate().await.success());
                return;
            }
            ["install", "-d", .., dir] => {
                return fs::create_dir_all(dir).expect("create the directory");
            }
            // Installing the new binary ends the emulation.
            ["install", .., "/usr/local/bin/serverv2"] => {
                return self.server(name).set_env(PRETEND, "");
            }
            ["rsync", .., to] => {
                let (to, _) = to.split_once(':').expect("the destination is on another host");
                let mut host = self.hosts.remove(to).expect("the host is one of the manual's");
                host.server.swap_dirs(self.server(name));
                let to = HOSTS.into_iter().find(|name| *name == to).expect("the host is known");
                self.hosts.insert(to, host);
                return;
            }
            _ => panic!("unsupported command `{}`", step.command),
        };
        assert!(
            output_matches(&step.expected, &actual),
            "`{}` printed\n{actual}\ninstead of\n{}",
            step.command,
            step.expected
        );
    }

    /// Runs a `serverv2` command, retrying until it succeeds, because nodes may still be starting.
    async fn operate(
        &mut self,
        name: &str,
        args: &[&str],
        mapping: &[(String, String)],
        expected: &str,
    ) -> String {
        // Without this flag, `recover` is a dry run and exits with code 2.
        let is_dry_run = args.contains(&"recover") && !args.contains(&"--lose-the-others");
        let code = if is_dry_run { 2 } else { 0 };
        let run = || async {
            let output = run_to_exit(args, &[]).await;
            let [out, err] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
            let actual = mapping
                .iter()
                .fold(out + err, |it, (documented, local)| it.replace(local, documented).into());
            (output.status.code(), actual.into_owned())
        };
        let may_change = args.contains(&"status");
        let wanted = |(status, actual): &(Option<i32>, String)| {
            *status == Some(code) && (!may_change || output_matches(expected, actual))
        };
        let (_, actual) = eventually(&args.join(" "), run, wanted).await;
        if args[0] == "drain" {
            assert!(self.server(name).wait_for_exit().await.success());
        }
        actual
    }

    async fn run_curl(&mut self, name: &str, args: &[&str]) -> String {
        let (method, url) = match args {
            [url] => (Method::GET, url),
            ["-X", "POST", url] => (Method::POST, url),
            _ => panic!("unsupported arguments for curl: {args:?}"),
        };
        let path: Vec<&str> = url.splitn(4, '/').collect();
        let response = Http::new(self.server(name), method, &format!("/{}", path[3])).send().await;
        assert!(response.status.is_success(), "{url}: {response:?}");
        String::from_utf8_lossy(&response.body).into_owned()
    }
}

#[tokio::test]
async fn readme_quick_start_works() {
    Deployment::new().run_all(&blocks(README)).await;
}

#[tokio::test]
async fn deployment_page_matches_actual_output() {
    Deployment::formed("").await.run_all(&blocks(DEPLOY)).await;
}

#[tokio::test]
async fn cluster_page_commands_work() {
    Deployment::new().run_all(&blocks(CLUSTER)).await;
}

#[tokio::test]
async fn backup_page_commands_work() {
    let mut deployment = Deployment::formed("").await;
    let mut all = blocks(BACKUP);
    let stop = all.iter().position(|block| block.text.contains("systemctl stop"));
    let recovery = all.split_off(stop.expect("the recovery section starts by stopping all nodes"));
    deployment.run_all(&all).await;
    // Lose the quorum.
    for name in ["game2", "game3"] {
        deployment.server(name).kill9();
    }
    deployment.run_all(&recovery).await;
    deployment.server("game1").until_ready().await;
}

#[tokio::test]
async fn upgrade_page_commands_work() {
    Deployment::formed("15").await.run_all(&blocks(UPGRADE)).await;
}

#[tokio::test]
async fn every_documented_command_parses() {
    let (mut commands, mut errors) = (BTreeSet::new(), Vec::new());
    for page in pages("docs").into_iter().chain([README.to_owned()]) {
        for block in blocks(&page) {
            let is_run = !block.hosts.is_empty();
            for Step { command, .. } in block.steps() {
                let has_reason = NOT_RUN.iter().any(|(prefix, _)| command.starts_with(prefix));
                let must_run = [README, CLUSTER, BACKUP, UPGRADE].contains(&&*page);
                if !is_run && !has_reason && must_run {
                    errors.push(format!("{}: {command}: no test runs it", block.location));
                }
                commands.insert((words(&command), block.location.clone()));
            }
        }
        // Also check inline commands, except abbreviated ones.
        let text = read(&page);
        let inline = text.split('`').filter(|it| it.starts_with("serverv2 ") && !it.contains('…'));
        let filled = inline.map(|text| {
            PLACEHOLDERS
                .iter()
                .fold(text.to_owned(), |it, (placeholder, with)| it.replace(placeholder, with))
        });
        commands.extend(filled.map(|command| (words(&command), page.clone())));
    }
    for (words, location) in commands {
        let [program, args @ ..] = &words[..] else { continue };
        if program == "serverv2" {
            let args: Vec<&str> = args.iter().map(String::as_str).chain(["--help"]).collect();
            let output = run_to_exit(&args, &[]).await;
            if !output.status.success() {
                let stderr = String::from_utf8_lossy(&output.stderr);
                errors.push(format!("{location}: {}: {stderr}", words.join(" ")));
            }
        }
    }
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}
