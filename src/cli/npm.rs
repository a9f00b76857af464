//! Packs the npm packages that `serverv2 rules new` gives a project, so that they match this binary.

use std::path::Path;
use std::{env, fs, io};

use serverv2_node::pages::packages::{self, WEB_DIRS};
use serverv2_rules::author::{Package, Packages};

/// The package `serverv2`. It names no platform's package, because the project does.
const LAUNCHER: [(&str, &[u8]); 7] = [
    ("LICENSE", include_bytes!("../../LICENSE")),
    ("README.md", include_bytes!("../../packaging/npm/README.md")),
    ("binary.js", include_bytes!("../../packaging/npm/binary.js")),
    ("dev.js", include_bytes!("../../packaging/npm/dev.js")),
    ("package.json", include_bytes!("../../packaging/npm/package.json")),
    ("rules.d.ts", include_bytes!("../../rules/rules.d.ts")),
    ("serverv2.js", include_bytes!("../../packaging/npm/serverv2.js")),
];

pub(super) fn packages() -> io::Result<Packages> {
    let mut portable =
        vec![Package { name: "serverv2".into(), tarball: packages::pack(LAUNCHER)? }];
    for dir in WEB_DIRS {
        portable
            .push(Package { name: format!("serverv2-{dir}"), tarball: packages::pack_web(dir)? });
    }
    let binary = env::current_exe()?;
    let platform = binary.parent().and_then(|dir| Some((dir, platform_package(dir)?)));
    let platform = platform.map(|(dir, name)| repack(dir, name)).transpose()?;
    Ok(Packages { portable, platform })
}

/// Returns the name of the platform's package that npm has installed in this directory, if it has.
fn platform_package(dir: &Path) -> Option<String> {
    let manifest = fs::read(dir.join("package.json")).ok()?;
    let manifest: serde_json::Value = serde_json::from_slice(&manifest).ok()?;
    let name = dir.file_name()?.to_str()?;
    let is_ours = name.starts_with("serverv2-linux-") && manifest["name"] == name;
    is_ours.then(|| name.to_owned())
}

fn repack(dir: &Path, name: String) -> io::Result<Package> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        files.push((entry.file_name().to_string_lossy().into_owned(), fs::read(entry.path())?));
    }
    files.sort();
    Ok(Package { name, tarball: packages::pack(files)? })
}
