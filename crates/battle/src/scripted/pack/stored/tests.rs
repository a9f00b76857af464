//! Tests that packs with embedded assets are read, and keep the digest that version 0.4.0 gave them.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use sha2::{Digest as _, Sha256};

use super::*;
use crate::scripted::pack::{LocalPack, read_local};

const PART_BYTES: usize = 4096;

fn assets() -> BTreeMap<&'static str, Vec<u8>> {
    let mut film = vec![0; 300_001];
    ChaCha8Rng::from_seed([1; 32]).fill_bytes(&mut film);
    [("a \"♥\".svg", b"<svg/>".to_vec()), ("empty.png", Vec::new()), ("film.webm", film)].into()
}

fn pack(assets: &BTreeMap<&str, Vec<u8>>) -> (tempfile::TempDir, LocalPack) {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, bytes: &[u8]| std::fs::write(dir.path().join(name), bytes).unwrap();
    std::fs::create_dir(dir.path().join("art")).unwrap();
    write("pack.json", br#"{"id": "a", "rules": "rules.js", "look": "look.js", "assets": "art"}"#);
    write("rules.js", br#"x = {"a":1,"assets":{"b":"c"}}"#);
    write("look.js", b"look");
    assets.iter().for_each(|(name, bytes)| write(&format!("art/{name}"), bytes));
    let local = read_local(dir.path()).unwrap().unwrap();
    (dir, local)
}

fn texts<'a>(assets: &BTreeMap<&'a str, Vec<u8>>) -> BTreeMap<&'a str, String> {
    assets.iter().map(|(name, bytes)| (*name, BASE64_STANDARD.encode(bytes))).collect()
}

/// Encodes a pack as version 0.4.0 did.
fn encoded(local: &LocalPack, assets: &BTreeMap<&str, Vec<u8>>) -> Vec<u8> {
    #[derive(serde::Serialize)]
    struct Released<'a> {
        #[serde(flatten)]
        bundle: &'a Bundle,
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        assets: BTreeMap<&'a str, String>,
    }
    let json = serde_json::to_vec(&Released { bundle: &local.bundle, assets: texts(assets) });
    let mut released = DeflateEncoder::new(Vec::new(), Compression::best());
    released.write_all(&json.unwrap()).unwrap();
    released.finish().unwrap()
}

fn part_of(bytes: &[u8], part: u16) -> Option<Vec<u8>> {
    bytes.chunks(PART_BYTES).nth(part.into()).map(<[u8]>::to_vec)
}

#[test]
fn digest_is_that_of_the_whole_base64() {
    let texts = texts(&assets());
    let all: String = texts.iter().map(|(name, text)| format!("{name}\0{text}\0")).collect();
    let hash: String = Sha256::digest(all).iter().map(|byte| format!("{byte:02x}")).collect();
    let (_dir, local) = pack(&assets());
    assert!(local.bundle.source.ends_with(&format!("\n// assets {hash}")));
}

#[test]
fn rules_are_decoded_without_reading_the_assets() {
    let (_dir, local) = pack(&assets());
    let (bytes, last_read) = (encoded(&local, &assets()), Cell::new(0));
    let bundle = decode(|part| part_of(&bytes, part).inspect(|_| last_read.set(part)));
    assert_eq!(bundle.as_ref(), Some(&*local.bundle));
    assert!(usize::from(last_read.get()) * PART_BYTES < bytes.len() / 4);
}

#[test]
fn embedded_assets_are_extracted() {
    for assets in [assets(), BTreeMap::new()] {
        let (_dir, local) = pack(&assets);
        assert_eq!(local.bundle.has_assets(), !assets.is_empty());
        let (bytes, mut file) = (encoded(&local, &assets), Vec::new());
        let found = extract_assets(|part| part_of(&bytes, part), &mut file).unwrap();
        let contents = |at: &Range<u64>| file[at.start as usize..at.end as usize].to_vec();
        assert!(found.iter().map(|(name, at)| (&**name, contents(at))).eq(assets));
    }
}

#[test]
fn truncated_assets_are_an_error() {
    let bytes = encoded(&pack(&assets()).1, &assets());
    assert!(extract_assets(|part| part_of(&bytes[..100_000], part), io::sink()).is_err());
}

#[test]
fn asset_that_changed_after_it_was_hashed_is_not_read() {
    let (dir, local) = pack(&assets());
    std::fs::write(dir.path().join("art/film.webm"), vec![0; 300_001]).unwrap();
    let error = local.assets["film.webm"].chunk(0).unwrap_err().to_string();
    assert!(error.ends_with("film.webm: it has changed since the pack was read"), "{error}");
}
