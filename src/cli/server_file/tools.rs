//! Puts the builder and the npm packages that it needs into the user's cache, so that a project needs none of them.

use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs, io};

use serverv2_base::system::output::print_error;
use serverv2_node::pages::packages;

const PACKAGES: [(&str, &str); 2] = [("esbuild", "0.28.2"), ("@babel/parser", "8.1.10")];
const NODE_MAJOR_MIN: u32 = 26;

/// Returns this program's directory in the user's cache.
pub(super) fn cache() -> Result<PathBuf, String> {
    let named = |name| env::var_os(name).map(PathBuf::from).filter(|it| it.is_absolute());
    let dir = named("XDG_CACHE_HOME").or_else(|| Some(named("HOME")?.join(".cache")));
    Ok(dir.ok_or("set XDG_CACHE_HOME to a directory for the built games")?.join("serverv2"))
}

/// Returns a file name that changes with the value.
pub(super) fn name_of(value: &impl Hash) -> String {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    format!("{:016x}", hasher.finish())
}

/// Returns the command that runs the builder.
pub(super) fn builder() -> Result<Command, String> {
    let version = Command::new("node").arg("--version").output().map(|it| it.stdout);
    let version = String::from_utf8_lossy(&version.unwrap_or_default()).into_owned();
    let major = version.trim_start_matches('v').split('.').next().and_then(|it| it.parse().ok());
    if major.is_none_or(|major: u32| major < NODE_MAJOR_MIN) {
        return Err(format!("the build needs Node.js {NODE_MAJOR_MIN} or newer on the PATH"));
    }
    let tools = cache()?.join(format!("tools-{}", name_of(&PACKAGES)));
    let has_all = |dir: PathBuf| PACKAGES.iter().all(|(name, _)| dir.join(name).is_dir());
    if !env::split_paths(&env::var_os("NODE_PATH").unwrap_or_default()).any(has_all) {
        create_once(&tools.join("node_modules"), install)?;
    }
    let files = packages::web_files("boardgame-io").map_err(|it| it.to_string())?;
    let dir = tools.join(format!("builder-{}", name_of(&files)));
    create_once(&dir, |draft| {
        files.iter().try_for_each(|(name, bytes)| fs::write(draft.join(name), bytes))?;
        Ok(draft.to_owned())
    })?;
    let mut command = Command::new("node");
    command.arg(dir.join("server.js"));
    Ok(command)
}

fn install(draft: &Path) -> io::Result<PathBuf> {
    let specs = PACKAGES.map(|(name, version)| format!("{name}@{version}"));
    print_error(&format!("installing {} with npm, once", specs.join(" and ")));
    fs::write(draft.join("package.json"), "{}")?;
    let mut npm = Command::new("npm");
    npm.args(["install", "--ignore-scripts", "--no-audit", "--no-fund", "--include=optional"]);
    // Under npx, the environment names the project.
    npm.arg("--prefix").arg(draft).args(specs).current_dir(draft);
    let status = npm.stdin(Stdio::null()).stdout(Stdio::null()).status();
    if !status.is_ok_and(|it| it.success()) {
        return Err(io::Error::other("`npm install` has failed"));
    }
    Ok(draft.join("node_modules"))
}

/// Creates a directory whole or not at all. `fill` gets an empty one, and returns what to keep of it.
fn create_once(dir: &Path, fill: impl FnOnce(&Path) -> io::Result<PathBuf>) -> Result<(), String> {
    if dir.exists() {
        return Ok(());
    }
    let draft = dir.with_extension(std::process::id().to_string());
    let filled = fs::create_dir_all(&draft).and_then(|()| fill(&draft));
    let moved = filled.and_then(|kept| fs::rename(kept, dir));
    // Nothing may be left of it.
    let _ = fs::remove_dir_all(&draft);
    match moved {
        // Another process may have been quicker.
        Err(error) if !dir.exists() => Err(format!("create {}: {error}", dir.display())),
        _ => Ok(()),
    }
}
