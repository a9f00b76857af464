//! Gives a new project the server's npm packages, as tarballs in `vendor/`, and tells when a project's are too old.
//!
//! The packages are not published, so a project must never look for their names in a registry.

use std::io;

/// An npm package.
pub struct Package {
    /// Its name.
    pub name: String,
    /// Its files, as `npm pack` would write them.
    pub tarball: Vec<u8>,
}

/// The npm packages that match this server.
#[derive(Default)]
pub struct Packages {
    /// Those for any platform. A project gets the ones that it depends on.
    pub portable: Vec<Package>,
    /// The one with the binary, if this server came from npm.
    pub platform: Option<Package>,
}

/// Packs them. That takes seconds, so it is called only once a project's directory is known to be usable.
pub type Packer = fn() -> io::Result<Packages>;

/// Without it, `npx serverv2` before `npm install` would install whatever the registry has under that name.
const NPMRC: &str = "# npx runs only installed packages, unless it gets --yes: serverv2 in the registry would be a stranger's.
yes=false
";

/// Texts that a build with any boardgame.io adapter has one of.
const ADAPTER_MARKS: [&str; 2] = ["serverv2Inspect", "A list in JSON, such as [3, "];
/// `STAMP` of web/boardgame-io/version.js.
const ADAPTER_STAMP: &str = "serverv2-boardgame-io safeguards 1";
const ADAPTER_STEP: &str = "it was built with an earlier boardgame.io adapter, with which players can cheat. In the pack's \
    directory, run `serverv2 rules new ../new-adapter --template boardgame-io`, `rm -r vendor/serverv2-boardgame-io*`, \
    `cp ../new-adapter/vendor/serverv2-boardgame-io-*.tgz vendor`, `npm install ./vendor/serverv2-boardgame-io-*.tgz` and \
    `npm run build`";

/// Fails with the step that replaces the boardgame.io adapter, if these rules were built with one that is no longer safe.
pub(super) fn check_adapter(source: &str) -> Result<(), &'static str> {
    let is_outdated =
        ADAPTER_MARKS.iter().any(|it| source.contains(it)) && !source.contains(ADAPTER_STAMP);
    if is_outdated { Err(ADAPTER_STEP) } else { Ok(()) }
}

impl Package {
    fn path(&self) -> String {
        format!("vendor/{}-{}.tgz", self.name, env!("CARGO_PKG_VERSION"))
    }
}

impl Packages {
    /// Returns a project's `package.json`, with tarballs in place of its `file:` dependencies, and the files that it needs.
    pub(super) fn vendor(self, manifest: &str) -> Vec<(String, Vec<u8>)> {
        let (mut manifest, mut files) = (manifest.to_owned(), Vec::new());
        for package in self.portable {
            let key = format!("\"{}\": \"file:", package.name);
            let Some((before, rest)) = manifest.split_once(&key) else { continue };
            let (_, after) = rest.split_once('"').unwrap_or_default();
            manifest = format!("{before}{key}{}\"{after}", package.path());
            files.push((package.path(), package.tarball));
        }
        if let Some(package) = self.platform {
            let start = manifest.trim_end().trim_end_matches('}').trim_end();
            let entry = format!("\"{}\": \"file:{}\"", package.name, package.path());
            manifest = format!("{start},\n  \"optionalDependencies\": {{\n    {entry}\n  }}\n}}\n");
            files.push((package.path(), package.tarball));
        }
        files.extend([("package.json".into(), manifest.into()), (".npmrc".into(), NPMRC.into())]);
        files
    }
}
