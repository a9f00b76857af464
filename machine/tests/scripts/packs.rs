//! Parses pack names and the script commands for stored packs.

use std::fmt::Write as _;

use goldenscript::ArgumentConsumer;
use serverv2_machine::{Blob, Command, Digest, PackRef, PacksView, StorePack};

use crate::world::{ScriptError, World, number, positional};

/// Returns the built-in pack with this name, or a scripted pack for `own-NAME`. `own-node…` runs in Node.js.
pub(crate) fn pack(name: &str) -> PackRef {
    let (engine, name) = match name.strip_prefix("own-") {
        Some(name) if name.starts_with("node") => ("node-24/1", name),
        Some(name) => ("js/1", name),
        None => ("builtin/1", name),
    };
    let mut digest = [0; 32];
    for (slot, byte) in digest.iter_mut().zip(name.bytes()) {
        *slot = byte;
    }
    PackRef { engine: engine.into(), digest: Digest(digest) }
}

/// Parses `store-pack own-NAME 0/2 bytes=9`: the first of two parts, filled with the letter given by `of=x`.
pub(crate) fn store_pack(args: &mut ArgumentConsumer<'_>) -> Result<Command, ScriptError> {
    let pack = pack(positional(args)?);
    let (part, parts) = positional(args)?.split_once('/').ok_or("expected PART/PARTS")?;
    let letter = args.take_key("of").unwrap_or("p").bytes().next().unwrap_or(0);
    let bytes = Blob(vec![letter; args.take_key("bytes").map_or(Ok(1), number)?].into());
    Ok(StorePack { pack, part: number(part)?, parts: number(parts)?, bytes }.into())
}

impl World {
    pub(crate) fn show_packs(&self, out: &mut String) -> Result<(), ScriptError> {
        let view = PacksView::new(&self.records);
        for stored in view.list() {
            let bytes = view.bytes(&stored.pack).map(|bytes| bytes.len());
            assert_eq!(bytes, stored.complete.then_some(stored.bytes as usize));
            assert_eq!(view.is_complete(&stored.pack), stored.complete);
            let whole = if stored.complete { "whole" } else { "unfinished" };
            writeln!(out, "{} {} bytes, {whole}", stored.pack, stored.bytes)?;
        }
        Ok(())
    }
}
