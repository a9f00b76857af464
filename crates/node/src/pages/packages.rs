//! Serves the npm packages that match this server, as tarballs for `npm install`.

use std::io;
use std::sync::OnceLock;

use axum::body::Bytes;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse as _, Response};
use flate2::Compression;
use flate2::write::GzEncoder;
use rust_embed::RustEmbed;

/// The packages' directories in `web/`. A package's name is its directory's, after `serverv2-`.
const DIRS: [&str; 2] = ["client", "boardgame-io"];
/// The time that npm itself gives each file, so that equal files make equal tarballs.
const MODIFIED_AT: u64 = 499_162_500;

#[derive(RustEmbed)]
#[folder = "../../web"]
#[include = "client/*"]
#[include = "boardgame-io/*"]
#[exclude = "*node_modules/*"]
#[exclude = "client/types.mjs"]
struct PackageFiles;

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
    let mut paths: Vec<_> = PackageFiles::iter().collect();
    paths.sort();
    for path in paths {
        let Some((name, file)) = path.strip_prefix(dir).zip(PackageFiles::get(&path)) else {
            continue;
        };
        let mut header = tar::Header::new_ustar();
        header.set_size(file.data.len() as u64);
        header.set_mode(0o644);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(MODIFIED_AT);
        archive.append_data(&mut header, format!("package{name}"), &*file.data)?;
    }
    archive.into_inner()?.finish()
}
