//! Tests for receiving a malformed snapshot whose checksums are nevertheless valid.

use std::sync::Arc;

use serverv2_machine::{Machine, NanoId, Player, PlayerId, Snapshot, WallTime};

use crate::disk::Disk;
use crate::disk::snapshot_format::{self, OpenSnapshot, SnapshotHeader};
use crate::disk::stores::Stores;
use crate::disk::transfer::{IncomingSnapshot, SnapshotPart};
use crate::types::SnapshotMeta;
use crate::types::codec;

/// Contents from which the test builds snapshot chunks.
struct SnapshotContents {
    machine: Vec<u8>,
    records: Vec<u8>,
}

impl SnapshotContents {
    fn new() -> Self {
        let player = Player {
            id: PlayerId(NanoId::from_entropy(&[7; 32])),
            name: "someone".into(),
            created: WallTime(1),
            last_login: WallTime(1),
            email: None,
            email_bound: None,
        };
        let mut records = Vec::new();
        snapshot_format::push_record(&mut records, b"key", &player.encode());
        Self { machine: Snapshot::without_records(&Machine::new()).encode(), records }
    }

    /// Receives these chunks after a header that declares `machine_bytes` bytes of state machine data.
    async fn receive(
        &self,
        stores: &Arc<Stores>,
        machine_bytes: u64,
        chunks: &[&[u8]],
    ) -> Result<(), String> {
        let header = SnapshotHeader { generation: 1, from: 0, machine_bytes, changes: 0 };
        let meta = codec::encode_snapshot_meta(&SnapshotMeta::default());
        let incoming = IncomingSnapshot::start(Disk::Dir(Arc::clone(stores)), meta, 5, header);
        let mut hash = crc32fast::Hasher::new();
        for chunk in chunks {
            hash.update(chunk);
            if !incoming.add(SnapshotPart::Chunk(chunk.to_vec())).await {
                break;
            }
        }
        let records = u64::from(chunks.iter().any(|chunk| chunk.ends_with(&self.records)));
        incoming.add(SnapshotPart::End { crc: hash.finalize(), records }).await;
        let file = incoming.finish().await?.into_file().unwrap();
        let (header, machine, _) = OpenSnapshot::open(&file)
            .and_then(OpenSnapshot::read)
            .expect("an accepted snapshot can be installed");
        assert_eq!(header.machine_bytes, self.machine.len() as u64);
        assert_eq!(machine.encode(), self.machine);
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_complete_snapshot_is_accepted_however_it_is_chunked() {
    let dir = tempfile::tempdir().unwrap();
    let (stores, _) = Stores::open(dir.path(), 1).unwrap();
    let contents = SnapshotContents::new();
    let (machine, records) = (&contents.machine[..], &contents.records[..]);
    let whole = machine.len() as u64;
    let (front, back) = machine.split_at(machine.len() / 2);
    let good: &[&[&[u8]]] = &[
        &[machine, records],
        &[front, back, records],
        &[&[], machine, records],
        &[front, &[], &[], back, &[], records],
    ];
    for (case, chunks) in good.iter().enumerate() {
        contents
            .receive(&stores, whole, chunks)
            .await
            .unwrap_or_else(|error| panic!("{case}: {error}"));
    }
    let joined = [machine, records].concat();
    let bad: &[(u64, &[&[u8]])] = &[
        (whole, &[]),
        (whole, &[&[]]),
        (whole, &[&[], &[], records]),
        (whole, &[front]),
        (whole, &[front, &[]]),
        (whole, &[front, records]),
        (whole, &[&joined]),
        (whole, &[records, machine]),
        (whole, &[machine, &records[..records.len() - 1]]),
        (0, &[machine, records]),
        (whole - 1, &[machine, records]),
        (whole + 1, &[machine, records]),
        (u64::MAX, &[machine, records]),
        (u64::MAX, &[&[]]),
    ];
    for (case, (declared, chunks)) in bad.iter().enumerate() {
        let received = contents.receive(&stores, *declared, chunks).await;
        assert!(received.is_err(), "{case}: the header declared {declared} bytes");
    }
    contents
        .receive(&stores, whole, &[machine, records])
        .await
        .expect("a valid snapshot is still accepted");
}
