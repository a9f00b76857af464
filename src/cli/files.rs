//! The files that commands read and write. The path `-` means standard input or standard output.
//!
//! Output may go to a pipe, a removable disk, a network share or a mounted bucket, so no step depends on hard links,
//! renames, permissions or syncs being supported.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, IsTerminal as _, Write};
use std::os::fd::AsFd as _;
use std::os::unix::fs::{FileTypeExt as _, OpenOptionsExt as _};
use std::path::{Display, Path, PathBuf};

use clap::{Arg, ArgMatches, value_parser};
use serverv2_base::text::file::is_standard_stream;
use serverv2_node::control::client::ControlError;

use super::operate::print_success_to;

/// Defines a required flag that takes a file.
pub(super) fn file_arg(id: &'static str, flag: &'static str, help: &'static str) -> Arg {
    Arg::new(id)
        .long(flag)
        .value_name("FILE")
        .required(true)
        .value_parser(value_parser!(PathBuf))
        .help(help)
}

/// Opens a file, or standard input, that contains binary data.
pub(super) fn open(path: &Path) -> Result<File, String> {
    let file = if is_standard_stream(path) {
        io::stdin().as_fd().try_clone_to_owned().map(File::from)
    } else {
        File::open(path)
    };
    match file {
        Ok(file) if file.is_terminal() => Err("it is a terminal: use a pipe or a file".to_owned()),
        file => file.map_err(|error| error.to_string()),
    }
}

/// What happens to a file that already has the output's name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Existing {
    Keep,
    Replace,
}

/// A command's output. A regular file gets its name in [`OutputFile::finish`], so a partial one is never mistaken for a
/// complete one. Errors name the file and say what to do.
pub(super) struct OutputFile {
    path: PathBuf,
    file: File,
    /// `None` for a pipe or a device.
    unfinished: Option<TempFile>,
    existing: Existing,
    bytes: u64,
}

impl OutputFile {
    pub(super) fn create(path: &Path, existing: Existing) -> Result<Self, ControlError> {
        let (file, unfinished) =
            open_output(path, existing).map_err(|error| explain(path, &error))?;
        Ok(Self { path: path.into(), file, unfinished, existing, bytes: 0 })
    }

    pub(super) fn is_terminal(&self) -> bool {
        self.file.is_terminal()
    }

    /// Returns the number of bytes written.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Writes text and finishes the file.
    pub(super) fn finish_with(
        mut self,
        text: &str,
        flags: &ArgMatches,
        message: &str,
    ) -> Result<(), ControlError> {
        self.write_all(text.as_bytes()).map_err(|error| ControlError::Failed(error.to_string()))?;
        self.finish(flags, message)
    }

    /// Makes the file durable under its name, and prints the message. The message goes to standard error if the output
    /// is a stream, because that stream may be standard output.
    pub(super) fn finish(self, flags: &ArgMatches, message: &str) -> Result<(), ControlError> {
        let Self { path, file, unfinished, existing, bytes } = self;
        let synced = sync(&file);
        // A mounted bucket uploads a file when it is closed.
        drop(file);
        let published = synced.and_then(|()| match &unfinished {
            Some(unfinished) => publish(&unfinished.0, &path, existing, bytes),
            None => Ok(()),
        });
        published.map_err(|error| explain(&path, &error))?;
        print_success_to(flags, message, unfinished.is_none());
        Ok(())
    }
}

impl Write for OutputFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.write(bytes);
        let written =
            written.map_err(|error| io::Error::new(error.kind(), explain(&self.path, &error)))?;
        self.bytes += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns the name of an output for messages.
pub(super) fn output_name(path: &Path) -> Display<'_> {
    if is_standard_stream(path) { Path::new("standard output") } else { path }.display()
}

fn open_output(path: &Path, existing: Existing) -> io::Result<(File, Option<TempFile>)> {
    if is_standard_stream(path) {
        return Ok((io::stdout().as_fd().try_clone_to_owned()?.into(), None));
    }
    match fs::metadata(path).map(|found| found.file_type()) {
        Ok(kind) if kind.is_fifo() || kind.is_char_device() => {
            return Ok((OpenOptions::new().write(true).open(path)?, None));
        }
        Ok(kind) if kind.is_dir() => return Err(ErrorKind::IsADirectory.into()),
        Ok(_) if existing == Existing::Keep => return Err(ErrorKind::AlreadyExists.into()),
        _ => {}
    }
    // The pid keeps concurrent commands apart.
    let mut unfinished = path.as_os_str().to_owned();
    unfinished.push(format!(".{}.unfinished", std::process::id()));
    let unfinished = PathBuf::from(unfinished);
    Ok((create_new(&unfinished)?, Some(TempFile(unfinished))))
}

fn create_new(path: &Path) -> io::Result<File> {
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)
}

/// Gives a closed file of this size its final name, in the safest way that the file system supports.
fn publish(from: &Path, to: &Path, existing: Existing, bytes: u64) -> io::Result<()> {
    // Unlike a rename, a link fails if the name was taken in the meantime.
    if fs::hard_link(from, to).is_err() {
        if existing == Existing::Keep && to.symlink_metadata().is_ok() {
            return Err(ErrorKind::AlreadyExists.into());
        }
        fs::rename(from, to).or_else(|_| copy(from, to))?;
    }
    // An error that the file system reported only on closing shows in the size.
    let stored = fs::metadata(to)?.len();
    if stored != bytes {
        let _ = fs::remove_file(to);
        return Err(io::Error::other(format!("only {stored} of {bytes} bytes were stored")));
    }
    let dir =
        to.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."));
    // A directory may be writable without being readable.
    File::open(dir).map_or(Ok(()), |dir| sync(&dir))
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let (mut source, mut target) = (File::open(from)?, create_new(to)?);
    let copied = io::copy(&mut source, &mut target).and_then(|_| sync(&target));
    copied.inspect_err(|_| drop(fs::remove_file(to)))
}

/// Syncs a file, unless its kind or its file system does not support that.
fn sync(file: &File) -> io::Result<()> {
    file.sync_all().or_else(|error| match error.kind() {
        ErrorKind::InvalidInput | ErrorKind::Unsupported => Ok(()),
        _ => Err(error),
    })
}

fn explain(path: &Path, error: &io::Error) -> ControlError {
    let name = output_name(path);
    let advice = match error.kind() {
        ErrorKind::AlreadyExists => {
            return ControlError::Failed(format!(
                "write {name}: the file already exists and was left unchanged: choose another file"
            ));
        }
        ErrorKind::BrokenPipe => "the program that reads the pipe has exited: check its output",
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
            "free up space, or choose another disk"
        }
        ErrorKind::FileTooLarge => {
            "write to `-` and pipe the output into `split`, or choose another disk"
        }
        ErrorKind::NotFound | ErrorKind::NotADirectory => {
            "create the directory, or correct the path"
        }
        ErrorKind::IsADirectory => "add a file name to the path",
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => {
            "choose a directory to which this user can write"
        }
        _ => "check the disk, or choose another one",
    };
    ControlError::Failed(format!("write {name}: {error}; {advice}"))
}

/// A file that is deleted on drop.
struct TempFile(PathBuf);

impl Drop for TempFile {
    fn drop(&mut self) {
        // If this fails, the `.unfinished` suffix shows that the file is safe to delete.
        let _ = fs::remove_file(&self.0);
    }
}
