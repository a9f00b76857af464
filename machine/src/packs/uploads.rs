//! Unfinished uploads of packs with assets. An upload holds a reference to the pack's [list](crate::packs::assets) of assets,
//! which the pack takes over once it is complete. An abandoned upload expires, with all that only it has stored.

use serde::{Deserialize, Serialize};

use super::assets::AssetsWriter;
use super::{PacksView, PacksWriter};
use crate::battles::input::{Digest, PackRef};
use crate::clock::LogTime;
use crate::codec;
use crate::limits::{UPLOAD_IDLE_MS, UPLOADS_MAX};
use crate::records::{KeyKind, Records};

/// Format version of the record of uploads.
const FORMAT: u8 = 1;

/// An unfinished upload. Fields never change once released.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Upload {
    pack: PackRef,
    /// The digest of the list of its assets.
    list: Digest,
    expires: LogTime,
}

/// Returns the digest of the list of assets that is being uploaded with a pack.
pub(crate) fn list_of(records: &dyn Records, pack: &PackRef) -> Option<Digest> {
    read(records).into_iter().find(|upload| upload.pack == *pack).map(|upload| upload.list)
}

/// Returns the log time at which the next upload expires.
pub(crate) fn next_expiry(records: &dyn Records) -> Option<LogTime> {
    read(records).first().map(|upload| upload.expires)
}

/// Starts the upload of a pack that is not complete, with a stored list. At the limit, abandons the upload that has been
/// idle for longest.
pub(crate) fn start(records: &mut dyn Records, pack: &PackRef, list: Digest, now: LogTime) {
    AssetsWriter(records).retain(list);
    abandon(records, |upload| upload.pack == *pack);
    // Parts from below this feature level have the assets inside, and cannot be continued.
    remove_parts(records, pack);
    if let uploads @ [oldest, ..] = &read(records)[..]
        && uploads.len() >= UPLOADS_MAX
    {
        abandon(records, |upload| upload.pack == oldest.pack);
    }
    let mut uploads = read(records);
    uploads.push(Upload { pack: pack.clone(), list, expires: now.plus_ms(UPLOAD_IDLE_MS) });
    write(records, &uploads);
}

/// Postpones the expiry of a pack's upload.
pub(crate) fn renew(records: &mut dyn Records, pack: &PackRef, now: LogTime) {
    let (own, mut uploads): (Vec<_>, _) =
        read(records).into_iter().partition(|upload| upload.pack == *pack);
    let expires = now.plus_ms(UPLOAD_IDLE_MS);
    uploads.extend(own.into_iter().map(|upload| Upload { expires, ..upload }));
    write(records, &uploads);
}

/// Ends the upload of a pack that has become complete, and hands its list to the pack.
pub(crate) fn finish(records: &mut dyn Records, pack: &PackRef) {
    for upload in take(records, |upload| upload.pack == *pack) {
        PacksWriter(records).set_assets(pack, upload.list);
    }
}

/// Abandons the uploads that have been idle for too long.
pub(crate) fn expire(records: &mut dyn Records, now: LogTime) {
    abandon(records, |upload| upload.expires <= now);
}

fn abandon(records: &mut dyn Records, is_abandoned: impl Fn(&Upload) -> bool) {
    for upload in take(records, is_abandoned) {
        remove_parts(records, &upload.pack);
        AssetsWriter(records).release(upload.list);
    }
}

fn remove_parts(records: &mut dyn Records, pack: &PackRef) {
    if let Some(row) = PacksView::new(records).row(pack) {
        PacksWriter(records).remove(&row);
    }
}

fn take(records: &mut dyn Records, is_taken: impl Fn(&Upload) -> bool) -> Vec<Upload> {
    let (taken, kept): (Vec<_>, Vec<_>) = read(records).into_iter().partition(is_taken);
    if !taken.is_empty() {
        write(records, &kept);
    }
    taken
}

/// Returns all uploads, in the order in which they expire.
fn read(records: &dyn Records) -> Vec<Upload> {
    let Some(value) = records.get(&KeyKind::UPLOADS.key(&[])) else { return Vec::new() };
    codec::decode_record(FORMAT, &value).unwrap_or_else(|error| records.unreadable(&error))
}

fn write(records: &mut dyn Records, uploads: &[Upload]) {
    let value = (!uploads.is_empty()).then(|| codec::encode(FORMAT, &uploads).into());
    records.set(KeyKind::UPLOADS.key(&[]), value);
}
