//! Reads, checks and uploads the packs of a deployment.

use std::cell::Cell;
use std::path::{Path, PathBuf};

use serverv2_battle::arcadia::pack::Pack;
use serverv2_battle::engines::Engines;
use serverv2_battle::scripted::pack::{self, LocalPack};
use serverv2_battle::scripted::reference;
use serverv2_machine::{GameId, PackRef};
use serverv2_node::deploy::Upload;
use serverv2_rules::nodejs::major_of;

use super::link::{Exit, Failure, Link};
use crate::cli::progress::Progress;

/// Number of times that an upload starts again after others have displaced it.
const RESTARTS_MAX: usize = 2;

/// A pack in a directory.
pub(super) struct Source {
    pub(super) dir: PathBuf,
    pub(super) game: GameId,
    pub(super) pack: PackRef,
    /// Its rules for the engine on this host, and for that of the cluster. A data pack has none, and is not uploaded.
    rules: Option<[LocalPack; 2]>,
}

fn unusable(dir: &Path, error: &dyn std::fmt::Display) -> Failure {
    Exit::Refused.because(format!("{}: {error}", dir.display()))
}

impl Source {
    pub(super) fn read(dir: PathBuf) -> Result<Self, Failure> {
        let (id, pack, rules) = match pack::read_local(&dir).map_err(|it| unusable(&dir, &it))? {
            Some(it) => (it.bundle.id.clone(), reference(&it.bundle), Some([it.clone(), it])),
            None => {
                let data = Pack::from_dir(&dir).map_err(|it| unusable(&dir, &it))?;
                (data.id.clone(), data.reference(), None)
            }
        };
        Ok(Self { dir, game: GameId::of_pack(&id), pack, rules })
    }

    /// Returns whether its assets are a boardgame.io game's site.
    pub(super) fn has_site(&self) -> bool {
        self.rules.as_ref().is_some_and(|[own, _]| own.has_site)
    }

    /// Selects the cluster's build of Node.js, whose results may differ from those of the same major version here.
    pub(super) fn adapt(&mut self, engines: &[String]) -> Result<(), Failure> {
        let (Some(major), Some([_, theirs])) = (major_of(&self.pack.engine), &mut self.rules)
        else {
            return Ok(());
        };
        if engines.iter().any(|it| **it == *self.pack.engine) {
            return Ok(());
        }
        let Some(engine) = engines.iter().find(|it| major_of(it) == Some(major)) else {
            let text = format!("needs Node.js {major}: add it to NODEJS_PATHS on every node");
            return Err(unusable(&self.dir, &text));
        };
        *theirs = read_for(&self.dir, engine)?;
        self.pack = reference(&theirs.bundle);
        Ok(())
    }

    /// Returns the upload, with its size, unless the cluster has the pack. A new pack has to pass its trial.
    pub(super) async fn prepare(&self, link: &Link<'_>) -> Result<Option<(Upload, u64)>, Failure> {
        let Some([own, theirs]) = &self.rules else { return Ok(None) };
        // A file that is left out does not make it another version.
        pack::check_complete(&self.dir).map_err(|it| unusable(&self.dir, &it))?;
        let mut upload = Upload::new(self.pack.clone(), theirs.clone());
        let Some(bytes) = upload.missing_bytes(link).await? else { return Ok(None) };
        let engines = Engines::load(None).map_err(|it| unusable(&self.dir, &it))?;
        let checked = reference(&own.bundle);
        engines.set_local([(checked.clone(), own.clone())]);
        for warning in engines.check_new(&checked).map_err(|it| unusable(&self.dir, &it))? {
            link.warn(&format!("{}: {warning}", self.dir.display()));
        }
        Ok(Some((upload, bytes)))
    }
}

/// Reads scripted rules as a node with this engine does.
fn read_for(dir: &Path, engine: &str) -> Result<LocalPack, Failure> {
    let read = pack::read_for_engine(dir, engine).map_err(|it| unusable(dir, &it))?;
    read.ok_or_else(|| unusable(dir, &"it has no rules any more: repeat the command"))
}

/// Uploads a pack that a node on this host has found in a directory, and has checked.
pub(in crate::cli) async fn upload_found(
    link: &Link<'_>,
    dir: &Path,
    pack: &PackRef,
) -> Result<(), Failure> {
    let local = read_for(dir, &pack.engine)?;
    if reference(&local.bundle) != *pack {
        return Err(unusable(dir, &"it has changed since it was checked: repeat the command"));
    }
    let mut upload = Upload::new(pack.clone(), local);
    let bytes = upload.missing_bytes(link).await?.unwrap_or_default();
    upload_all(link, vec![(upload, bytes)]).await.map(drop)
}

/// Runs uploads of these sizes with one progress bar, and returns the number of bytes that were sent.
pub(super) async fn upload_all(
    link: &Link<'_>,
    uploads: Vec<(Upload, u64)>,
) -> Result<u64, Failure> {
    let progress = link.is_talkative.then(|| Progress::with_lines("upload"));
    let (sent, total) = (Cell::new(0), uploads.iter().map(|(_, bytes)| bytes).sum());
    let on_stored = |bytes: u64| {
        sent.set(sent.get() + bytes);
        if let Some(progress) = &progress {
            progress.update(sent.get(), Some(total));
        }
    };
    for (mut upload, _) in uploads {
        let mut restarts = 0..RESTARTS_MAX;
        while let Err(failure) = upload.run(link, &on_stored).await {
            if !failure.is_displaced || restarts.next().is_none() {
                return Err(failure);
            }
        }
    }
    Ok(sent.get())
}
