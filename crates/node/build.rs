//! Build script: writes the `Source` of `src/pages/web.rs`, which embeds `web/` unless this is a debug build.

#[path = "src/pages/web/list.rs"]
mod list;

use std::path::Path;
use std::{env, fs, io};

fn main() -> io::Result<()> {
    let dir = Path::new("../../web").canonicalize()?;
    let source = if env::var_os("CARGO_CFG_DEBUG_ASSERTIONS").is_some() {
        println!("cargo::rerun-if-changed=build.rs");
        r#"Source::Directory(concat!(env!("CARGO_MANIFEST_DIR"), "/../../web"))"#.to_owned()
    } else {
        println!("cargo::rerun-if-changed={}", dir.display());
        let row = |path: &String| format!("({path:?}, include_bytes!({:?})),", dir.join(path));
        format!("Source::Embedded(&[{}])", list::list(&dir)?.iter().map(row).collect::<String>())
    };
    let out = env::var_os("OUT_DIR").expect("cargo sets OUT_DIR");
    fs::write(Path::new(&out).join("web.rs"), source)
}
