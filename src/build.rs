//! Build script: passes the commit to `serverv2 --version`. Set `SERVERV2_COMMIT` when building without a Git checkout.

use std::path::Path;
use std::process::Command;

fn git(args: &[&str]) -> Option<String> {
    let output = Command::new("git").args(args).output().ok().filter(|it| it.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}

fn checked_out_commit() -> Option<String> {
    // Without this check, sources unpacked inside another repository would get its commit.
    if !Path::new(".git").exists() {
        return None;
    }
    for file in ["HEAD", "logs/HEAD"] {
        let path = git(&["rev-parse", "--git-path", file])?;
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "--short=7", "HEAD"])
}

fn main() {
    println!("cargo::rerun-if-env-changed=SERVERV2_COMMIT");
    let given = std::env::var("SERVERV2_COMMIT").ok().filter(|commit| !commit.is_empty());
    let commit = given.or_else(checked_out_commit).unwrap_or_else(|| "unknown commit".into());
    println!("cargo::rustc-env=SERVERV2_COMMIT={commit}");
}
