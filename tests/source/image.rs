//! Checks that the Dockerfile copies everything that cargo needs, by running its build stage with a cargo that only
//! reads the manifests.
//!
//! `make compose-test` builds the real image, which takes minutes. This test catches its most common failures.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{TempDir, read, root};

/// Programs that the stage may call unmodified.
const TOOLS: [&str; 7] = ["cat", "cp", "find", "mkdir", "rm", "tee", "touch"];

/// Returns the paths that `.dockerignore` allows, relative to the root.
fn context() -> Vec<PathBuf> {
    let text = read(".dockerignore");
    let mut rules = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    assert_eq!(rules.next(), Some("*"), ".dockerignore must exclude everything by default");
    let allowed = |rule: &str| {
        PathBuf::from(rule.strip_prefix('!').expect("every other rule is an exception"))
    };
    rules.map(allowed).collect()
}

/// Returns the instructions of the first stage, with their arguments.
fn build_stage() -> Vec<(String, String)> {
    let text = read("Dockerfile");
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let text = lines.collect::<Vec<_>>().join("\n").replace("\\\n", " ");
    let instructions = text.lines().filter_map(|line| line.trim().split_once(' '));
    let mut stages = instructions.skip_while(|(name, _)| *name != "FROM").skip(1);
    let stage = stages.by_ref().take_while(|(name, _)| *name != "FROM");
    stage.map(|(name, rest)| (name.to_owned(), rest.trim().to_owned())).collect()
}

fn copy(from: &Path, to: &Path) {
    if !from.is_dir() {
        fs::create_dir_all(to.parent().expect("the path has a parent"))
            .expect("create a directory");
        fs::copy(from, to).unwrap_or_else(|error| panic!("copy {}: {error}", from.display()));
        return;
    }
    for entry in fs::read_dir(from).expect("read a directory") {
        let entry = entry.expect("read a directory");
        if entry.file_name() != "target" {
            copy(&entry.path(), &to.join(entry.file_name()));
        }
    }
}

/// Emulates one `TEMP_FILE` from the build context.
fn copy_step(arguments: &str, context: &[PathBuf], stage: &Path) {
    let mut paths: Vec<&str> = arguments.split_whitespace().collect();
    let to = stage.join(paths.pop().expect("COPY has a destination"));
    for path in paths {
        if path == "." {
            context.iter().for_each(|path| copy(&root().join(path), &to.join(path)));
            continue;
        }
        let is_allowed = context.iter().any(|allowed| Path::new(path).starts_with(allowed));
        assert!(is_allowed, "COPY {path}: excluded by .dockerignore");
        let from = root().join(path);
        let name = from.file_name().expect("the path has a file name");
        if from.is_dir() { copy(&from, &to) } else { copy(&from, &to.join(name)) }
    }
}

/// Fills a directory with the stage's programs. Cargo gets a stub compiler: by the time that it is invoked, cargo has
/// read all manifests and the lock file.
fn install_tools(dir: &Path) {
    for tool in TOOLS {
        let candidates = ["/usr/bin", "/bin"].map(|candidate| Path::new(candidate).join(tool));
        let candidate = candidates
            .iter()
            .find(|candidate| candidate.exists())
            .expect("the standard tool is installed");
        std::os::unix::fs::symlink(candidate, dir.join(tool)).expect("create a symlink");
    }
    let (at, cargo) = (dir.display(), env!("CARGO"));
    let path = std::env::var("PATH").expect("PATH is set");
    let rustc = "#!/bin/sh\ncase \"$*\" in *-vV* | *___*) exec rustc \"$@\" ;; esac\necho COMPILES >&2\nexit 1\n";
    let cargo = format!(
        "#!/bin/sh\necho \"$@\" >>'{at}/calls'\nexport PATH='{path}' RUSTC='{at}/no-compiler'\n\
         said=$('{cargo}' \"$@\" --offline --jobs 1 2>&1)\n\
         case $said in *COMPILES*) exit 0 ;; esac\necho \"$said\" >&2\nexit 1\n"
    );
    let scripts = [("cargo", &*cargo), ("no-compiler", rustc), ("install", "#!/bin/sh\n")];
    for (name, text) in scripts {
        let path = dir.join(name);
        fs::write(&path, text).expect("write a script");
        fs::set_permissions(path, fs::Permissions::from_mode(0o755))
            .expect("make the script executable");
    }
}

#[test]
fn dockerfile_copies_enough_for_every_cargo_call() {
    let work = TempDir::new("image");
    let [stage, bin, out] = ["build", "bin", "out"].map(|name| work.path().join(name));
    for dir in [&stage, &bin, &out] {
        fs::create_dir(dir).expect("create a directory");
    }
    install_tools(&bin);
    let context = context();
    for (name, arguments) in build_stage() {
        match name.as_str() {
            "COPY" => copy_step(&arguments, &context, &stage),
            "RUN" => {
                let script = arguments.replace("/out", &out.to_string_lossy());
                let mut run = Command::new("/bin/sh");
                run.args(["-c", &script]).current_dir(&stage).env("PATH", &bin);
                run.env_remove("RUSTC_WORKSPACE_WRAPPER");
                let ran = run.output().expect("start a shell");
                let stderr = String::from_utf8_lossy(&ran.stderr);
                assert!(ran.status.success(), "RUN {arguments}\n{stderr}");
            }
            _ => {}
        }
    }
    let calls = read(bin.join("calls"));
    assert!(calls.lines().any(|call| call.starts_with("build --locked --release")), "{calls}");
}

#[test]
fn included_files_are_in_the_build_context() {
    let context = context();
    let mut dirs: Vec<PathBuf> =
        ["src", "crates", "raft/src", "machine/src", "platform/src", "storage/src"]
            .map(PathBuf::from)
            .into();
    assert!(context.iter().any(|it| Path::new("web").starts_with(it)), "`node` embeds web/");
    let mut seen = 0;
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(root().join(&dir)).expect("read a directory") {
            let path = dir.join(entry.expect("read a directory").file_name());
            if root().join(&path).is_dir() {
                dirs.push(path);
                continue;
            }
            let is_source =
                path.extension().is_some_and(|kind| kind == "rs") && !path.ends_with("tests.rs");
            let text = if is_source { read(&path) } else { continue };
            for included in text.split("include_").skip(1).filter_map(|rest| rest.split('"').nth(1))
            {
                let Ok(included) = root().join(&dir).join(included).canonicalize() else {
                    continue;
                };
                let included = included
                    .strip_prefix(root().canonicalize().expect("the root exists"))
                    .expect("the included file is in the repository");
                assert!(
                    context.iter().any(|allowed| included.starts_with(allowed)),
                    "{} includes {}",
                    path.display(),
                    included.display()
                );
                seen += 1;
            }
        }
    }
    assert!(seen > 3, "too few includes found: have the sources moved?");
}
