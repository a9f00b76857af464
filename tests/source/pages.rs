//! Checks that the Markdown pages' links, heading anchors and file references all resolve.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Component, Path, PathBuf};

use crate::root;

/// Directories that contain none of the project's pages.
const IGNORED_DIRS: [&str; 4] = ["node_modules", "target", ".git", ".venv"];
/// Extensions that mark a code span as a file reference.
const FILE_EXTENSIONS: [&str; 8] = [".rs", ".md", ".sh", ".mjs", ".toml", ".yml", ".cfg", ".c"];
/// Prefixes of paths that belong to the user or are generated, and so need not exist.
const IGNORED_PREFIXES: [&str; 3] = ["packs/", "target/", "../"];

/// A Markdown page without its code blocks.
struct Page {
    path: PathBuf,
    text: String,
}

impl Page {
    /// Returns the page's anchors, generated from its headings in the way that common Markdown hosts do.
    fn headings(&self) -> Vec<String> {
        let mut seen = BTreeMap::new();
        let headings = self.text.lines().filter_map(|line| {
            let (signs, heading) = line.split_once(' ')?;
            (!signs.is_empty() && signs.bytes().all(|byte| byte == b'#')).then_some(heading)
        });
        let mut all = Vec::new();
        for heading in headings {
            let slug = heading.to_lowercase().replace(' ', "-");
            let is_allowed = |c: &char| c.is_alphanumeric() || matches!(c, '-' | '_');
            let name: String = slug.chars().filter(is_allowed).collect();
            let times = seen.entry(name.clone()).and_modify(|times| *times += 1).or_insert(0);
            all.push(if *times == 0 { name } else { format!("{name}-{times}") });
        }
        let marks = self.text.split("<a id=\"").skip(1).filter_map(|rest| rest.split('"').next());
        all.extend(marks.map(str::to_owned));
        all
    }
}

fn pages(dir: &Path, found: &mut Vec<Page>) {
    for entry in fs::read_dir(dir).expect("list the directory").flatten() {
        let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
        if path.is_dir() && !IGNORED_DIRS.contains(&&*name) {
            pages(&path, found);
        } else if name.ends_with(".md") {
            let text = fs::read_to_string(&path).expect("a page is valid UTF-8");
            let parts = text.split("\n```").step_by(2).map(|part| format!("{part}\n"));
            found.push(Page { text: parts.collect(), path });
        }
    }
}

/// Resolves a link against a directory. Returns the normalised path if it exists.
fn resolve(dir: &Path, link: &str) -> Option<PathBuf> {
    let mut path = PathBuf::new();
    for part in dir.join(link).components() {
        match part {
            Component::ParentDir => drop(path.pop()),
            part => path.push(part),
        }
    }
    path.exists().then_some(path)
}

#[test]
fn all_links_and_file_references_resolve() {
    let root = root();
    let mut all = Vec::new();
    pages(root, &mut all);
    assert!(all.len() > 20, "too few pages found: have they moved?");
    let headings: BTreeMap<_, _> =
        all.iter().map(|page| (page.path.clone(), page.headings())).collect();
    let mut broken = Vec::new();
    for page in &all {
        let dir = page.path.parent().expect("a page has a parent directory");
        let links = page.text.split("](").skip(1).filter_map(|rest| rest.split([')', ' ']).next());
        for link in links.filter(|link| !link.contains(':')) {
            let (file, heading) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { Some(page.path.clone()) } else { resolve(dir, file) };
            let resolves = target.is_some_and(|target| {
                let known = headings.get(&target);
                heading.is_empty() || known.is_none_or(|known| known.iter().any(|it| it == heading))
            });
            if !resolves {
                broken.push(format!("{}: the link {link}", page.path.display()));
            }
        }
        for name in page.text.split('`').skip(1).step_by(2) {
            let is_path = name.contains('/')
                && FILE_EXTENSIONS.iter().any(|end| name.ends_with(end))
                && !name.contains([' ', '*', '{', '<', ':'])
                && !IGNORED_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
            if is_path && resolve(root, name).or_else(|| resolve(dir, name)).is_none() {
                broken.push(format!("{}: the file {name}", page.path.display()));
            }
        }
    }
    assert!(broken.is_empty(), "broken references:\n  {}", broken.join("\n  "));
}
