//! Commands read and write pipes, and file systems that lack POSIX features.

use std::path::Path;
use std::process::Output;

use crate::control::{failure_output, success_output};
use crate::harness::process::binary;
use crate::harness::{DEADLINE, Server, guest, library};

/// Runs a shell script in a directory. `run` is a command for the server's node, and `$S` is the binary.
async fn shell(server: &Server, dir: &Path, script: &str) -> Output {
    let script = format!("run() {{ \"$S\" \"$@\" --data-dir \"$D\"; }}; {script}");
    let mut command = std::process::Command::new("bash");
    command.args(["-e", "-o", "pipefail", "-c", &script]).current_dir(dir);
    command.env("S", binary()).env("D", server.dir());
    let running = tokio::task::spawn_blocking(move || command.output());
    let output = tokio::time::timeout(DEADLINE, running).await.expect("the script ends");
    output.expect("the task does not panic").expect("run bash")
}

#[tokio::test]
async fn dash_is_standard_input_or_output() {
    let server = Server::start().await;
    let id = guest(&server).await;
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let run = async |script: &str| shell(&server, dir.path(), script).await;

    let output = run("run backup --to - --json | gzip > backup.gz").await;
    assert_eq!(success_output(&output), "");
    assert!(String::from_utf8_lossy(&output.stderr).contains("standard output: cluster"));
    let error = failure_output(&run("\"$S\" restore --from backup.gz --data-dir one").await);
    assert!(error.contains("compressed: use `gzip -dc"), "{error}");
    success_output(&run("zcat backup.gz | \"$S\" restore --from - --data-dir one").await);
    success_output(
        &run("\"$S\" restore --from <(run backup --to /dev/stdout) --data-dir two").await,
    );

    let exported = success_output(&run(&format!("run player export {id} --id -o -")).await);
    serde_json::from_str::<serde_json::Value>(&exported).expect("only the export is printed");
    let applied =
        success_output(&run("run erasure export --to - | run erasure apply --from -").await);
    assert!(applied.contains("erased 0 of the 0"), "{applied}");
    let shown = success_output(&run("echo 'node_id = 7' | \"$S\" restore --config - --from <(zcat backup.gz) --data-dir three").await);
    assert!(shown.contains("of node 7"), "{shown}");
    assert_eq!(success_output(&run("ls").await), "backup.gz\none\nthree\ntwo\n");
}

#[tokio::test]
async fn backup_needs_no_links_renames_or_syncs() {
    let server = Server::start().await;
    let library = library::compiled("bucket", include_str!("../../faults/bucket.c"));
    for lacks in ["link", "link,rename,sync"] {
        let dir = tempfile::tempdir().expect("create a temporary directory");
        let script = format!(
            "LACKS={lacks} LD_PRELOAD='{}' run backup --to backup >&2; ls; \
             \"$S\" restore --from backup --data-dir new >&2",
            library.display()
        );
        assert_eq!(success_output(&shell(&server, dir.path(), &script).await), "backup\n");
    }
}

#[tokio::test]
async fn failed_backup_names_the_cause() {
    let server = Server::start().await;
    let dir = tempfile::tempdir().expect("create a temporary directory");
    for (script, cause) in [
        ("run backup --to /dev/full", "free up space"),
        ("run backup --to missing/backup", "create the directory"),
        ("run backup --to .", "add a file name"),
        ("exec 3> >(true); wait $!; run backup --to - >&3", "reads the pipe has exited"),
    ] {
        let error = failure_output(&shell(&server, dir.path(), script).await);
        assert!(error.contains(cause), "{script}: {error}");
    }
    assert_eq!(std::fs::read_dir(dir.path()).expect("list the directory").count(), 0);
}
