//! Lists and hashes the assets of a pack's look.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _, Write};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use base64::prelude::BASE64_STANDARD;
use base64::write::EncoderWriter;
pub use serverv2_machine::limits::{ASSET_FILES_MAX, ASSETS_BYTES_MAX};
use serverv2_machine::{ASSET_CHUNK_BYTES, Asset, Digest};
use sha2::{Digest as _, Sha256};
use unicode_normalization::UnicodeNormalization as _;

/// What Windows and macOS leave in a directory, besides hidden files.
const SYSTEM_FILES: [&str; 4] = ["Thumbs.db", "desktop.ini", "__MACOSX", "Icon\r"];
/// The start of the text that a clone without Git LFS has in place of a file.
pub(super) const LFS_POINTER: &str = "version https://git-lfs.github.com/spec/";
pub(super) const IS_LFS_POINTER: &str = "it is only a placeholder of Git LFS; run `git lfs pull`";

/// The assets in a pack's directory, by their path below the asset directory.
pub type AssetFiles = BTreeMap<String, AssetFile>;

/// An asset in a pack's directory. Its bytes stay on disk.
#[derive(Debug)]
pub struct AssetFile {
    path: PathBuf,
    /// Its contents when the pack was read.
    pub asset: Asset,
    /// The checksum of each chunk at that time.
    checksums: Vec<u32>,
}

impl AssetFile {
    /// Reads a chunk. Fails if it has changed since the pack was read, because it would not match the asset's hash.
    pub fn chunk(&self, chunk: u16) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; self.asset.chunk_bytes(chunk)];
        let offset = u64::from(chunk) * ASSET_CHUNK_BYTES as u64;
        let read = File::open(&self.path).and_then(|file| file.read_exact_at(&mut bytes, offset));
        let reason = match read {
            Ok(()) if self.checksums.get(usize::from(chunk)) == Some(&checksum(&bytes)) => {
                return Ok(bytes);
            }
            Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => error.to_string(),
            _ => "it has changed since the pack was read".to_owned(),
        };
        Err(io::Error::other(format!("cannot read {}: {reason}", self.path.display())))
    }

    /// Hashes a file, and adds its base64 to `all`.
    fn read(path: PathBuf, all: &mut Sha256) -> io::Result<Self> {
        // The file may have grown since its size was checked.
        let mut file = File::open(&path)?.take(ASSETS_BYTES_MAX + 1);
        let mut text = EncoderWriter::new(HashWriter(all), &BASE64_STANDARD);
        let (mut hash, mut checksums, mut chunk) = (Sha256::new(), Vec::new(), Vec::new());
        while file.by_ref().take(ASSET_CHUNK_BYTES as u64).read_to_end(&mut chunk)? > 0 {
            hash.update(&chunk);
            text.write_all(&chunk)?;
            checksums.push(checksum(&chunk));
            chunk.clear();
        }
        text.finish()?;
        let bytes = u32::try_from(ASSETS_BYTES_MAX + 1 - file.limit()).map_err(io::Error::other)?;
        Ok(Self { path, asset: Asset { hash: Digest(hash.finalize().into()), bytes }, checksums })
    }
}

fn checksum(bytes: &[u8]) -> u32 {
    let mut crc = flate2::Crc::new();
    crc.update(bytes);
    crc.sum()
}

struct HashWriter<'a>(&'a mut Sha256);

impl Write for HashWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns the media type of a file that is served as an asset. No such type can run a script in a page.
pub fn media_type(name: &str) -> Option<&'static str> {
    Some(match &*name.rsplit_once('.')?.1.to_ascii_lowercase() {
        "png" => "image/png",
        "jpg" | "jpeg" => "image/jpeg",
        "gif" => "image/gif",
        "webp" => "image/webp",
        "avif" => "image/avif",
        "svg" => "image/svg+xml",
        "woff" => "font/woff",
        "woff2" => "font/woff2",
        "ttf" => "font/ttf",
        "otf" => "font/otf",
        "mp3" => "audio/mpeg",
        "ogg" | "opus" | "oga" => "audio/ogg",
        "wav" => "audio/wav",
        "m4a" => "audio/mp4",
        "mp4" | "m4v" | "mov" => "video/mp4",
        "webm" => "video/webm",
        "apng" => "image/apng",
        "bmp" => "image/bmp",
        "ico" => "image/x-icon",
        "aac" => "audio/aac",
        "flac" => "audio/flac",
        "weba" => "audio/webm",
        "mid" | "midi" => "audio/midi",
        "ogv" => "video/ogg",
        "css" => "text/css; charset=utf-8",
        "vtt" => "text/vtt",
        "json" | "gltf" | "tmj" | "tsj" | "ldtk" => "application/json",
        "xml" | "tmx" | "plist" => "application/xml",
        "txt" | "csv" | "tsv" | "md" | "yaml" | "yml" | "fnt" | "atlas" | "glsl" | "vert"
        | "frag" | "wgsl" | "obj" | "mtl" => "text/plain; charset=utf-8",
        "wasm" => "application/wasm",
        "bin" | "dat" | "glb" | "skel" | "riv" | "lottie" | "ktx" | "ktx2" | "basis" | "dds"
        | "hdr" | "cur" | "eot" => "application/octet-stream",
        _ => return None,
    })
}

/// The files of an asset directory, by their path below it.
#[derive(Default)]
pub(super) struct Listing {
    pub(super) assets: BTreeMap<String, PathBuf>,
    /// The others, each with the reason. Hidden files are not among them.
    pub(super) left_out: BTreeMap<String, &'static str>,
}

impl Listing {
    /// Leaves out the placeholders of Git LFS, which takes a read of each file.
    pub(super) fn without_lfs_pointers(mut self) -> Self {
        let is_pointer = |path: &Path| {
            let mut start = [0; LFS_POINTER.len()];
            File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok()
                && start == LFS_POINTER.as_bytes()
        };
        for (name, _) in self.assets.extract_if(.., |_, path| is_pointer(path)) {
            self.left_out.insert(name, IS_LFS_POINTER);
        }
        self
    }
}

/// Lists an asset directory. A site has files of every type.
pub(super) fn list(dir: &Path, is_site: bool) -> Result<Listing, String> {
    let (mut found, mut dirs, mut seen) =
        (Listing::default(), vec![(String::new(), dir.to_owned())], 0);
    while let Some((prefix, dir)) = dirs.pop() {
        let unreadable = |error: std::io::Error| format!("cannot read {}: {error}", dir.display());
        for entry in std::fs::read_dir(&dir).map_err(unreadable)? {
            let entry = entry.map_err(unreadable)?;
            let kind = entry.file_type().map_err(unreadable)?;
            // macOS may store `ä` as two code points.
            let name: String = entry.file_name().to_string_lossy().nfc().collect();
            let path = format!("{prefix}{name}");
            seen += 1;
            if seen > ASSET_FILES_MAX {
                return Err(format!("has more than {ASSET_FILES_MAX} files"));
            } else if name.starts_with('.') || SYSTEM_FILES.contains(&&*name) {
            } else if name == "node_modules" {
                found.left_out.insert(
                    path,
                    "it holds installed packages; keep the assets in a directory of their own",
                );
            } else if kind.is_dir() {
                dirs.push((path + "/", entry.path()));
            } else if !kind.is_file() {
                found
                    .left_out
                    .insert(path, "it is a link or a special file; copy the file instead");
            } else if !is_site && media_type(&name).is_none() {
                found.left_out.insert(
                    path,
                    "its type is not served; bundle it, rename it to .bin, or move it elsewhere",
                );
            } else if found.assets.insert(path.clone(), entry.path()).is_some() {
                return Err(format!(
                    "has two files named {path}, in different forms of Unicode: delete one"
                ));
            }
        }
    }
    Ok(found)
}

fn size_of_all(paths: &BTreeMap<String, PathBuf>) -> u64 {
    paths.values().filter_map(|path| Some(path.metadata().ok()?.len())).sum()
}

/// Hashes the assets of a listing. Also returns the hash of all of them, which is part of the pack's digest and so
/// never changes: it covers each name and the contents in base64.
pub(super) fn read(paths: BTreeMap<String, PathBuf>) -> Result<(AssetFiles, Sha256), String> {
    check_size(size_of_all(&paths))?;
    let (mut files, mut all) = (AssetFiles::new(), Sha256::new());
    for (name, path) in paths {
        all.update(&name);
        all.update([0]);
        let file = AssetFile::read(path, &mut all);
        let file = file.map_err(|error| format!("cannot read {name}: {error}"))?;
        all.update([0]);
        files.insert(name, file);
    }
    check_size(files.values().map(|file| u64::from(file.asset.bytes)).sum())?;
    Ok((files, all))
}

fn check_size(bytes: u64) -> Result<(), String> {
    if bytes > ASSETS_BYTES_MAX {
        let (mib, max) = (bytes.div_ceil(1 << 20), ASSETS_BYTES_MAX >> 20);
        return Err(format!("has {mib} MiB of assets, but the limit is {max} MiB"));
    }
    Ok(())
}
