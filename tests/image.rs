//! The Dockerfile copies enough for cargo: its build stage is gone through, with a cargo that only reads the manifests.
//!
//! `make compose-test` builds the image for real, which takes minutes; what breaks it most often is noticed here.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Programs that the stage may call, as they are.
const TOOLS: [&str; 7] = ["cat", "cp", "find", "mkdir", "rm", "tee", "touch"];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("read {}: {error}", path.display()))
}

/// What `.dockerignore` lets through, relative to the root.
fn context() -> Vec<PathBuf> {
    let text = read(&root().join(".dockerignore"));
    let mut rules = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    assert_eq!(rules.next(), Some("*"), "nothing reaches the build but what is named");
    let allowed = |rule: &str| PathBuf::from(rule.strip_prefix('!').expect("it is let through"));
    rules.map(allowed).collect()
}

/// The instructions of the first stage, each with its arguments.
fn build_stage() -> Vec<(String, String)> {
    let text = read(&root().join("Dockerfile"));
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let text = lines.collect::<Vec<_>>().join("\n").replace("\\\n", " ");
    let instructions = text.lines().filter_map(|line| line.trim().split_once(' '));
    let mut stages = instructions.skip_while(|(name, _)| *name != "FROM").skip(1);
    let stage = stages.by_ref().take_while(|(name, _)| *name != "FROM");
    stage.map(|(name, rest)| (name.to_owned(), rest.trim().to_owned())).collect()
}

fn copy(from: &Path, to: &Path) {
    if !from.is_dir() {
        fs::create_dir_all(to.parent().expect("it is in a folder")).expect("make a folder");
        fs::copy(from, to).unwrap_or_else(|error| panic!("copy {}: {error}", from.display()));
        return;
    }
    for entry in fs::read_dir(from).expect("read a folder") {
        let entry = entry.expect("read a folder");
        if entry.file_name() != "target" {
            copy(&entry.path(), &to.join(entry.file_name()));
        }
    }
}

/// One `COPY` from the context.
fn copy_step(arguments: &str, context: &[PathBuf], stage: &Path) {
    let mut paths: Vec<&str> = arguments.split_whitespace().collect();
    let to = stage.join(paths.pop().expect("it is copied somewhere"));
    for path in paths {
        if path == "." {
            context.iter().for_each(|path| copy(&root().join(path), &to.join(path)));
            continue;
        }
        let is_there = context.iter().any(|allowed| Path::new(path).starts_with(allowed));
        assert!(is_there, "COPY {path}: .dockerignore leaves it out");
        let from = root().join(path);
        let name = from.file_name().expect("it has a name");
        if from.is_dir() { copy(&from, &to) } else { copy(&from, &to.join(name)) }
    }
}

/// A folder with the programs of the stage. Cargo has a compiler there that compiles nothing: once it is asked to, cargo
/// has read all manifests and the lock file.
fn tools(folder: &Path) {
    for tool in TOOLS {
        let places = ["/usr/bin", "/bin"].map(|place| Path::new(place).join(tool));
        let place = places.iter().find(|place| place.exists()).expect("a usual program is there");
        std::os::unix::fs::symlink(place, folder.join(tool)).expect("make a link");
    }
    let (at, cargo) = (folder.display(), env!("CARGO"));
    let path = std::env::var("PATH").expect("the compiler is found by it");
    let rustc = "#!/bin/sh\ncase \"$*\" in *-vV* | *___*) exec rustc \"$@\" ;; esac\necho COMPILES >&2\nexit 1\n";
    let cargo = format!(
        "#!/bin/sh\necho \"$@\" >>'{at}/calls'\nexport PATH='{path}' RUSTC='{at}/no-compiler'\n\
         said=$('{cargo}' \"$@\" --offline --jobs 1 2>&1)\n\
         case $said in *COMPILES*) exit 0 ;; esac\necho \"$said\" >&2\nexit 1\n"
    );
    let scripts = [("cargo", &*cargo), ("no-compiler", rustc), ("install", "#!/bin/sh\n")];
    for (name, text) in scripts {
        let path = folder.join(name);
        fs::write(&path, text).expect("write a script");
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("let it be run");
    }
}

#[test]
fn what_the_dockerfile_copies_is_enough_for_each_of_its_calls_of_cargo() {
    let work = tempfile::tempdir().expect("make a temporary folder");
    let [stage, bin, out] = ["build", "bin", "out"].map(|name| work.path().join(name));
    for folder in [&stage, &bin, &out] {
        fs::create_dir(folder).expect("make a folder");
    }
    tools(&bin);
    let context = context();
    for (name, arguments) in build_stage() {
        match name.as_str() {
            "COPY" => copy_step(&arguments, &context, &stage),
            "RUN" => {
                let script = arguments.replace("/out", &out.to_string_lossy());
                let mut run = Command::new("/bin/sh");
                run.args(["-c", &script]).current_dir(&stage).env("PATH", &bin);
                let ran = run.output().expect("start a shell");
                let said = String::from_utf8_lossy(&ran.stderr);
                assert!(ran.status.success(), "RUN {arguments}\n{said}");
            }
            _ => {}
        }
    }
    let calls = read(&bin.join("calls"));
    assert!(calls.lines().any(|call| call.starts_with("build --locked --release")), "{calls}");
}

#[test]
fn what_sources_include_reaches_the_build() {
    let context = context();
    let mut folders: Vec<PathBuf> =
        ["src", "crates", "raft/src", "raft/machine/src", "storage/src"].map(PathBuf::from).into();
    let mut seen = 0;
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(root().join(&folder)).expect("read a folder") {
            let path = folder.join(entry.expect("read a folder").file_name());
            if root().join(&path).is_dir() {
                folders.push(path);
                continue;
            }
            let is_source =
                path.extension().is_some_and(|kind| kind == "rs") && !path.ends_with("tests.rs");
            let text = if is_source { read(&root().join(&path)) } else { continue };
            // Folders of files that become a part of the binary stand from the root.
            for folder in text.split("#[folder = \"").skip(1).filter_map(|it| it.split('"').next())
            {
                let is_there = context.iter().any(|allowed| {
                    Path::new(folder.trim_start_matches("../")).starts_with(allowed)
                });
                assert!(is_there, "{} embeds {folder}", path.display());
                seen += 1;
            }
            for included in text.split("include_").skip(1).filter_map(|rest| rest.split('"').nth(1))
            {
                let Ok(included) = root().join(&folder).join(included).canonicalize() else {
                    continue;
                };
                let included = included
                    .strip_prefix(root().canonicalize().expect("it is there"))
                    .expect("it is ours");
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
    assert!(seen > 3, "the sources are where this test looks for them");
}
