//! Serves the npm packages that match this server, as tarballs for `npm install`.

use std::io;
use std::sync::OnceLock;

use axum::body::Bytes;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse as _, Response};
use flate2::Compression;
use flate2::write::GzEncoder;

use super::web;

/// The packages' directories in `web/`. A package's name is its directory's, after `serverv2-`.
const DIRS: [&str; 2] = ["client", "boardgame-io"];
/// The time that npm itself gives each file, so that equal files make equal tarballs.
const MODIFIED_AT: u64 = 499_162_500;
/// A tool for the client's developers.
const UNPUBLISHED: &str = "client/types.mjs";

/// Returns the response for `serverv2-NAME.tgz`.
pub(super) fn tarball(name: &str) -> Option<Response> {
    static TARBALLS: [OnceLock<Option<Bytes>>; DIRS.len()] = [const { OnceLock::new() }; _];
    let dir = name.strip_prefix("serverv2-")?.strip_suffix(".tgz")?;
    let tarball = &TARBALLS[DIRS.iter().position(|it| *it == dir)?];
    let bytes = tarball.get_or_init(|| pack(dir).ok().map(Bytes::from)).clone()?;
    Some(([(CONTENT_TYPE, "application/gzip"), (CACHE_CONTROL, "no-cache")], bytes).into_response())
}

fn pack(dir: &str) -> io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
    for path in web::paths().iter().filter(|path| *path != UNPUBLISHED) {
        let Some((_, name)) = path.split_once('/').filter(|(first, _)| *first == dir) else {
            continue;
        };
        let bytes = web::read(path).ok_or(io::ErrorKind::NotFound)?;
        let mut header = tar::Header::new_ustar();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o644);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(MODIFIED_AT);
        archive.append_data(&mut header, format!("package/{name}"), &*bytes)?;
    }
    archive.into_inner()?.finish()
}
