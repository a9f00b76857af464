//! Fixtures for feature level 12: assets that are stored by their hash.

use serverv2_machine::{
    Asset, AssetChunk, AssetList, Blob, Command, Digest, Entry, EvictPack, Machine, MemoryRecords,
    NodeUp, RaiseLevel, StartUpload, StoreAssets, StoreRules, UploadedAssets,
};

use crate::{proposal, scripted_pack, scripted_state_with, store_pack};

/// Stores a pack with an asset, and starts another upload with the same one.
fn uploads() -> [(&'static str, Command); 4] {
    let (pack, hash) = (scripted_pack(20), Digest([5; 32]));
    let list: AssetList = [("cards/♥.png", Asset { hash, bytes: 3 })].into_iter().collect();
    let again =
        StartUpload { pack: scripted_pack(21), assets: UploadedAssets::Stored(list.digest()) };
    let start = StartUpload { pack: pack.clone(), assets: UploadedAssets::Listed(list) };
    let chunks = vec![AssetChunk { hash, number: 0, bytes: Blob(b"png"[..].into()) }];
    [
        ("start-upload", start.into()),
        ("store-assets", StoreAssets { pack, chunks }.into()),
        ("store-rules", StoreRules(store_pack(20, 0, 1)).into()),
        ("start-upload-of-stored-assets", again.into()),
    ]
}

/// Returns an entry for every command.
pub(crate) fn entries_with_assets() -> Vec<(&'static str, Entry)> {
    let to_named_entry = |(number, (name, command))| {
        let proposals = vec![proposal(number, None, command)];
        (name, Entry { floors: Vec::new(), proposals })
    };
    let commands = uploads().into_iter().chain([("evict-pack", EvictPack.into())]);
    (1200..).zip(commands).map(to_named_entry).collect()
}

/// Returns a state with a pack that has an asset, and with an unfinished upload.
pub(crate) fn state_with_assets() -> (Machine, MemoryRecords) {
    let up = NodeUp { packs: Vec::new(), level: 12, grace_ms: 0 };
    scripted_state_with([up.into(), RaiseLevel { level: 12 }.into()], |_| {
        uploads().map(|(_, command)| command).into()
    })
}
