//! Serves the assets of packs that have them [embedded](serverv2_battle::scripted::pack::stored). Deflated data cannot
//! be read from the middle, so they are first extracted into a file without a name in the data directory.

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::sync::{Arc, Weak};
use std::time::Duration;

use axum::http::StatusCode;
use parking_lot::Mutex;
use serverv2_battle::scripted::pack::stored;
use serverv2_machine::PackRef;
use serverv2_raft::log_limited;
use tokio::time::timeout;

use super::{CHUNK_BYTES, Source};
use crate::app::App;
use crate::packs;

/// Number of packs whose assets stay extracted while nothing downloads them.
const RECENT_MAX: usize = 4;
/// Time for which a request waits for the extraction of other packs.
const WAIT_TIMEOUT: Duration = Duration::from_secs(15);

/// The assets of one pack.
struct Extracted {
    file: File,
    positions: BTreeMap<String, Range<u64>>,
}

/// The extracted assets of all packs.
#[derive(Default)]
pub(in crate::pages) struct EmbeddedAssets {
    cache: Mutex<Cache>,
    /// Anyone can request assets, so one pack is extracted at a time.
    extracting: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Default)]
struct Cache {
    /// Every open file, so that no pack has two.
    open: BTreeMap<PackRef, Weak<Extracted>>,
    /// The files that were used last, the latest first.
    recent: VecDeque<Arc<Extracted>>,
}

impl Cache {
    fn get(&mut self, pack: &PackRef) -> Option<Arc<Extracted>> {
        let extracted = self.open.get(pack)?.upgrade()?;
        self.keep(&extracted);
        Some(extracted)
    }

    fn keep(&mut self, extracted: &Arc<Extracted>) {
        // A pack without assets takes no file's place.
        if !extracted.positions.is_empty() {
            self.recent.retain(|other| !Arc::ptr_eq(other, extracted));
            self.recent.push_front(extracted.clone());
            self.recent.truncate(RECENT_MAX);
        }
    }
}

impl EmbeddedAssets {
    /// Finds an asset of a pack that is fully stored.
    pub(super) async fn find(
        self: &Arc<Self>,
        app: &Arc<App>,
        pack: &PackRef,
        name: &str,
    ) -> Result<Source, StatusCode> {
        if app.engines.bundle(pack).is_some_and(|bundle| !bundle.has_assets()) {
            return Err(StatusCode::NOT_FOUND);
        }
        let extracted = self.get(app, pack).await.ok_or(StatusCode::SERVICE_UNAVAILABLE)?;
        let Range { start, end } = *extracted.positions.get(name).ok_or(StatusCode::NOT_FOUND)?;
        let chunk = move |number: u16| {
            let offset = start + u64::from(number) * CHUNK_BYTES;
            let mut bytes = vec![0; end.saturating_sub(offset).min(CHUNK_BYTES) as usize];
            extracted.file.read_exact_at(&mut bytes, offset).map(|()| bytes)
        };
        Ok(Source { bytes: end - start, chunk: Box::new(chunk) })
    }

    async fn get(self: &Arc<Self>, app: &Arc<App>, pack: &PackRef) -> Option<Arc<Extracted>> {
        let cached = self.cache.lock().get(pack);
        if cached.is_some() {
            return cached;
        }
        let turn = timeout(WAIT_TIMEOUT, self.extracting.clone().lock_owned()).await.ok()?;
        let (this, app, pack) = (self.clone(), app.clone(), pack.clone());
        // The task continues if the client leaves, so that its work is not lost.
        let extracting = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            let cached = this.cache.lock().get(&pack);
            let extracted = cached.map_or_else(|| this.extract(&app, &pack), Ok);
            let log = |error: &io::Error| {
                log_limited!(warn, error; %pack, %error, "cannot extract the assets of a pack");
            };
            extracted.inspect_err(log).ok()
        });
        extracting.await.ok()?
    }

    fn extract(&self, app: &App, pack: &PackRef) -> io::Result<Arc<Extracted>> {
        let file = tempfile::tempfile_in(&app.settings.data_dir)?;
        let part = |part| packs::stored_part(&app.cluster, pack, part);
        let positions = stored::extract_assets(part, &file)?;
        let (extracted, mut cache) = (Arc::new(Extracted { file, positions }), self.cache.lock());
        cache.keep(&extracted);
        cache.open.retain(|_, other| other.strong_count() > 0);
        cache.open.insert(pack.clone(), Arc::downgrade(&extracted));
        Ok(extracted)
    }
}
