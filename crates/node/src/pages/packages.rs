//! Packs and serves the npm packages that match this server, as tarballs for `npm install`.

use std::fmt::Display;
use std::io;
use std::sync::OnceLock;

use axum::body::Bytes;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse as _, Response};
use flate2::Compression;
use flate2::write::GzEncoder;

use super::web;

/// The packages' directories in `web/`. A package's name is its directory's, after `serverv2-`.
pub const WEB_DIRS: [&str; 2] = ["client", "boardgame-io"];
/// The time that npm itself gives each file, so that equal files make equal tarballs.
const MODIFIED_AT: u64 = 499_162_500;
/// A tool for the client's developers.
const UNPUBLISHED: &str = "client/types.mjs";

/// Returns the response for `serverv2-NAME.tgz`.
pub(super) fn tarball(name: &str) -> Option<Response> {
    static TARBALLS: [OnceLock<Option<Bytes>>; WEB_DIRS.len()] = [const { OnceLock::new() }; _];
    let dir = name.strip_prefix("serverv2-")?.strip_suffix(".tgz")?;
    let tarball = &TARBALLS[WEB_DIRS.iter().position(|it| *it == dir)?];
    let bytes = tarball.get_or_init(|| pack_web(dir).ok().map(Bytes::from)).clone()?;
    Some(([(CONTENT_TYPE, "application/gzip"), (CACHE_CONTROL, "no-cache")], bytes).into_response())
}

/// Returns the tarball of one of [`WEB_DIRS`].
pub fn pack_web(dir: &str) -> io::Result<Vec<u8>> {
    pack(web_files(dir)?)
}

/// Returns the names and contents of the files in one of [`WEB_DIRS`].
pub fn web_files(dir: &str) -> io::Result<Vec<(String, Bytes)>> {
    let mut files = Vec::new();
    for path in web::paths().iter().filter(|path| *path != UNPUBLISHED) {
        if let Some((_, name)) = path.split_once('/').filter(|(first, _)| *first == dir) {
            files.push((name.to_owned(), web::read(path).ok_or(io::ErrorKind::NotFound)?));
        }
    }
    Ok(files)
}

/// Returns the tarball of a package with these names and contents. Scripts and ELF files are executable.
pub fn pack(
    files: impl IntoIterator<Item = (impl Display, impl AsRef<[u8]>)>,
) -> io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
    for (name, bytes) in files {
        let bytes = bytes.as_ref();
        let is_program = bytes.starts_with(b"#!") || bytes.starts_with(b"\x7fELF");
        let mut header = tar::Header::new_ustar();
        header.set_size(bytes.len() as u64);
        header.set_mode(if is_program { 0o755 } else { 0o644 });
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(MODIFIED_AT);
        archive.append_data(&mut header, format!("package/{name}"), bytes)?;
    }
    archive.into_inner()?.finish()
}
