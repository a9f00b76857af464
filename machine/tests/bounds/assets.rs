//! Limits of assets and uploads, and that assets are deleted with their last user.

use proptest::prelude::*;
use serverv2_machine::limits::{
    ASSET_FILES_MAX, ASSETS_BYTES_MAX, PACKS_STORED_MAX, REPORT_BYTES_MAX, STORED_ASSETS_BYTES_MAX,
    UPLOAD_IDLE_MS, UPLOADS_MAX,
};
use serverv2_machine::{
    ASSET_CHUNK_BYTES, ActivatePack, Asset, AssetChunk, AssetList, AssetsView, Blob, Digest,
    EvictPack, LATEST_LEVEL, LogTime, PacksView, RaiseLevel, Records, Rejection, StartUpload,
    StoreAssets, StoreRules, Tick, UploadedAssets,
};

use crate::{Fixture, part, scripted_pack, stored};

fn world() -> Fixture {
    let mut world = Fixture::new();
    world.ok(RaiseLevel { level: LATEST_LEVEL });
    world
}

/// Returns an asset of two chunks.
fn asset(number: u8) -> Asset {
    Asset { hash: Digest([number; 32]), bytes: ASSET_CHUNK_BYTES as u32 + 1 }
}

fn start_with(pack: usize, assets: impl IntoIterator<Item = Asset>) -> StartUpload {
    let named: Vec<_> =
        assets.into_iter().enumerate().map(|(at, it)| (at.to_string(), it)).collect();
    let list: AssetList = named.iter().map(|(name, asset)| (&**name, *asset)).collect();
    StartUpload { pack: scripted_pack(pack), assets: UploadedAssets::Listed(list) }
}

fn start(pack: usize, assets: &[u8]) -> StartUpload {
    start_with(pack, assets.iter().copied().map(asset))
}

fn chunk(pack: usize, of: u8, number: u16) -> StoreAssets {
    let bytes = Blob(vec![of; asset(of).chunk_bytes(number)].into());
    let chunks = vec![AssetChunk { hash: asset(of).hash, number, bytes }];
    StoreAssets { pack: scripted_pack(pack), chunks }
}

impl Fixture {
    fn missing(&self, of: u8) -> Vec<u16> {
        AssetsView::new(&self.records).missing_chunks(asset(of))
    }

    /// Uploads a pack, and returns the number of chunks that this needed.
    fn upload(&mut self, pack: usize, assets: &[u8]) -> usize {
        self.ok(start(pack, assets));
        let mut sent = 0;
        for of in assets {
            sent += self.missing(*of).into_iter().map(|it| self.ok(chunk(pack, *of, it))).count();
        }
        self.ok(StoreRules(part(pack, 0, 1)));
        sent
    }

    fn assert_no_assets(&self) {
        let keys = self.records.all().map(|(key, _)| key).filter(|key| key[0].is_ascii_digit());
        assert_eq!(keys.collect::<Vec<_>>(), Vec::<Vec<u8>>::new());
        assert_eq!(AssetsView::new(&self.records).total_bytes(), 0);
    }
}

#[test]
fn asset_is_stored_once_and_deleted_with_its_last_pack() {
    let mut world = world();
    assert_eq!(world.upload(0, &[1, 1, 2]), 4);
    assert_eq!(world.upload(1, &[2, 3]), 2);
    for pack in 2..=PACKS_STORED_MAX {
        assert_eq!(world.upload(pack, &[3]), 0);
    }
    assert_eq!([1, 2, 3].map(|of| world.missing(of).len()), [2, 0, 0], "pack 0 was evicted");
    world.ok(EvictPack);
    assert_eq!([2, 3].map(|of| world.missing(of).len()), [2, 0]);
    world.ok(ActivatePack { pack: scripted_pack(2) });
    while world.apply(EvictPack).outcome.is_ok() {}
    assert_eq!((stored(&world), world.missing(3)), (vec![2], vec![]));
}

#[test]
fn pack_is_complete_only_with_all_its_assets() {
    let mut world = world();
    let invalid = &Rejection::InputInvalid;
    world.assert_rejected(StoreRules(part(1, 0, 1)), invalid);
    // The start of the same pack with its assets inside does not stand in the way.
    world.ok(part(1, 0, 3));
    world.ok(start(1, &[1]));
    world.assert_rejected(part(1, 0, 1), invalid);
    world.ok(StoreRules(part(1, 0, 2)));
    for _repeated in 0..2 {
        world.ok(chunk(1, 1, 1));
    }
    world.assert_rejected(StoreRules(part(1, 1, 2)), invalid);
    let mut short = chunk(1, 1, 1);
    short.chunks[0].number = 0;
    for unexpected in [short, chunk(1, 1, 2), chunk(1, 2, 0), chunk(2, 1, 0)] {
        world.assert_rejected(unexpected, invalid);
    }
    world.ok(start(1, &[1]));
    assert_eq!(world.missing(1), [0], "the upload resumes");
    world.ok(chunk(1, 1, 0));
    world.ok(StoreRules(part(1, 1, 2)));
    let list = PacksView::new(&world.records).assets(&scripted_pack(1)).unwrap();
    assert_eq!(AssetsView::new(&world.records).find(list, "0"), Some(asset(1)));
}

#[test]
fn abandoned_upload_is_deleted() {
    let mut world = world();
    world.ok(start(1, &[1]));
    world.ok(StoreRules(part(1, 0, 2)));
    world.now = 5;
    world.ok(chunk(1, 1, 0));
    assert_eq!(world.machine.next_deadline(&world.records), Some(LogTime(5 + UPLOAD_IDLE_MS)));
    world.now += UPLOAD_IDLE_MS - 1;
    world.ok(Tick);
    assert_eq!(world.missing(1), [1]);
    world.now += 1;
    world.ok(Tick);
    world.assert_no_assets();
    assert_eq!((stored(&world), world.machine.next_deadline(&world.records)), (vec![], None));
}

#[test]
fn upload_over_limit_replaces_the_one_that_is_idle_for_longest() {
    let mut world = world();
    for pack in 0..=UPLOADS_MAX {
        world.ok(start(pack, &[pack as u8]));
        world.ok(chunk(pack, pack as u8, 0));
        world.ok(chunk(0, 0, 0));
    }
    assert_eq!([0, 1, 2].map(|of| world.missing(of).len()), [1, 2, 1]);
}

#[test]
fn list_of_assets_is_limited() {
    let mut world = world();
    let sized = |number: usize, bytes: u64| Asset {
        hash: Digest(std::array::from_fn(|at| number.to_le_bytes()[at % 8])),
        bytes: bytes as u32,
    };
    for invalid in [
        start_with(1, []),
        start_with(1, [sized(1, ASSETS_BYTES_MAX), sized(2, 1)]),
        start_with(1, [sized(1, 1), sized(1, 2)]),
        start_with(1, (0..=ASSET_FILES_MAX).map(|number| sized(number, 1))),
        StartUpload { pack: scripted_pack(1), assets: UploadedAssets::Stored(Digest([0; 32])) },
    ] {
        world.assert_rejected(invalid, &Rejection::InputInvalid);
    }
    // These sizes have the longest encoding.
    let large = (ASSETS_BYTES_MAX as usize - 251 * ASSET_FILES_MAX) / ((1 << 16) - 251);
    let size = |number| if number < large { 1 << 16 } else { 251 };
    let longest = start_with(1, (0..ASSET_FILES_MAX).map(|number| sized(number, size(number))));
    let encoded = bincode::serde::encode_to_vec(&longest, bincode::config::standard()).unwrap();
    assert!(encoded.len() <= REPORT_BYTES_MAX);
    world.ok(longest);
    world.assert_rejected(start_with(2, [sized(1, 7)]), &Rejection::InputInvalid);
}

#[test]
fn total_is_limited_until_a_pack_is_evicted() {
    let mut world = world();
    world.upload(1, &[1]);
    let counter = world.records.all().map(|(key, _)| key).find(|key| key[0] == b'c').unwrap();
    // As if other packs had taken all remaining space.
    world.records.set(counter, Some(STORED_ASSETS_BYTES_MAX.to_be_bytes().into()));
    world.assert_rejected(start(2, &[2]), &Rejection::PacksFull);
    assert_eq!(world.upload(3, &[1]), 0, "unchanged assets need no space");
    world.ok(EvictPack);
    world.ok(EvictPack);
    world.upload(2, &[2]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn complete_packs_keep_their_assets_and_nothing_else_stays(
        steps in prop::collection::vec((0..8_u8, 0..7_usize, 0..4_u8, 0..2_u16), 0..150),
    ) {
        let mut world = world();
        let assets_of = |pack: usize| [pack as u8 % 2, pack as u8 % 4];
        for (kind, pack, of, number) in steps {
            match kind {
                0 | 1 => world.apply(start(pack, &assets_of(pack))),
                2 | 3 => world.apply(chunk(pack, of, number)),
                4 | 5 => world.apply(StoreRules(part(pack, number, 2))),
                6 => world.apply(EvictPack),
                _ => {
                    world.now += UPLOAD_IDLE_MS / 3;
                    world.apply(Tick)
                }
            };
            let packs = PacksView::new(&world.records).list();
            for stored in packs.iter().filter(|it| it.complete) {
                let assets = assets_of(stored.pack.digest.0[0].into());
                prop_assert!(assets.iter().all(|of| world.missing(*of).is_empty()));
            }
        }
        world.now += UPLOAD_IDLE_MS;
        world.ok(Tick);
        while world.apply(EvictPack).outcome.is_ok() {}
        world.assert_no_assets();
    }
}
