//! Every link to a file or a heading of this repository leads somewhere: in the pages, and in the code, scripts and charts that name a
//! page. Links to other sites are not followed.
#![allow(clippy::unwrap_used, clippy::panic, reason = "a test that can't go on fails")]

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};
use walkdir::WalkDir;

/// Folders and files that are not part of the product. This file has broken links on purpose.
const LEFT_OUT: [&str; 4] = [".git", "target", "node_modules", "links.rs"];

/// What a Markdown page offers and uses.
#[derive(Default)]
struct Page {
    anchors: BTreeSet<String>,
    links: Vec<String>,
}

impl Page {
    fn parse(text: &str) -> Self {
        let (mut page, mut heading) = (Self::default(), None::<String>);
        for event in Parser::new_ext(text, Options::ENABLE_TABLES) {
            match event {
                Event::Start(Tag::Heading { .. }) => heading = Some(String::new()),
                Event::End(TagEnd::Heading(_)) => page.add_heading(&heading.take().unwrap()),
                Event::Text(text) | Event::Code(text) => heading.iter_mut().for_each(|heading| heading.push_str(&text)),
                Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
                    page.links.push(dest_url.into_string());
                }
                Event::Html(html) | Event::InlineHtml(html) => {
                    page.anchors.extend(find_attributes(&html, " id=\""));
                    page.links.extend(find_attributes(&html, " href=\"").chain(find_attributes(&html, " src=\"")));
                }
                _ => {}
            }
        }
        page
    }

    /// Makes the anchor as GitHub does. A repeated heading gets a number.
    fn add_heading(&mut self, heading: &str) {
        let kept = |c: &char| c.is_alphanumeric() || "-_".contains(*c);
        let anchor: String = heading.to_lowercase().replace(' ', "-").chars().filter(kept).collect();
        let numbered = (1..).map(|n| format!("{anchor}-{n}"));
        let free = [anchor.clone()].into_iter().chain(numbered).find(|anchor| !self.anchors.contains(anchor));
        self.anchors.extend(free);
    }
}

fn find_attributes(html: &str, opening: &str) -> impl Iterator<Item = String> {
    html.split(opening).skip(1).filter_map(|rest| Some(rest.split_once('"')?.0.to_owned()))
}

/// The pages and examples that a text names, such as `docs/backup.md#schedule` or `examples/eks.yaml`.
fn find_mentions(text: &str) -> Vec<&str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"-_./#:".contains(c));
    let is_mention = |word: &&str| {
        let file = word.split('#').next().unwrap();
        let name = file.rsplit('/').next().unwrap();
        let is_placeholder = name.starts_with(|c: char| !c.is_lowercase())
            && !["README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"].contains(&name);
        !is_placeholder && (file.ends_with(".md") || file.starts_with("examples/") && file.ends_with(".yaml"))
    };
    words.map(|word| word.trim_end_matches(['.', ':'])).filter(is_mention).collect()
}

/// The text files of a tree, by their canonical paths.
struct Tree {
    root: PathBuf,
    pages: BTreeMap<PathBuf, Page>,
    others: BTreeMap<PathBuf, String>,
}

impl Tree {
    fn read(root: &Path) -> Self {
        let mut tree = Self { root: root.canonicalize().unwrap(), pages: BTreeMap::new(), others: BTreeMap::new() };
        let entries = WalkDir::new(&tree.root).into_iter();
        for entry in entries.filter_entry(|entry| !LEFT_OUT.iter().any(|name| entry.file_name() == *name)) {
            let path = entry.unwrap().into_path();
            if !path.is_file() {
                continue;
            }
            let Ok(text) = String::from_utf8(fs::read(&path).unwrap()) else { continue };
            if path.extension().is_some_and(|extension| extension == "md") {
                tree.pages.insert(path, Page::parse(&text));
            } else {
                tree.others.insert(path, text);
            }
        }
        tree
    }

    /// Whether a link that stands in the file `from` leads somewhere.
    fn resolves(&self, from: &Path, link: &str) -> bool {
        if link.contains("://") {
            return true;
        }
        let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
        let target = if file.is_empty() { from.to_owned() } else { from.with_file_name(file) };
        let Ok(target) = target.canonicalize() else { return false };
        anchor.is_empty() || self.pages.get(&target).is_some_and(|page| page.anchors.contains(anchor))
    }

    fn find_broken(&self) -> Vec<String> {
        let describe =
            |path: &Path, link: &str| format!("{}: {link}", path.strip_prefix(&self.root).unwrap().display());
        let mut broken = Vec::new();
        for (path, page) in &self.pages {
            broken.extend(page.links.iter().filter(|link| !self.resolves(path, link)).map(|link| describe(path, link)));
        }
        for (path, text) in &self.others {
            // Code names a page as seen from itself, from the repository's root, or from the manual.
            let places = [path.clone(), self.root.join("README.md"), self.root.join("docs/api.md")];
            let is_broken = |link: &&str| !places.iter().any(|from| self.resolves(from, link));
            broken.extend(find_mentions(text).into_iter().filter(is_broken).map(|link| describe(path, link)));
        }
        broken
    }
}

#[test]
fn every_link_leads_to_a_file_and_a_heading_that_exist() {
    let tree = Tree::read(Path::new(".."));
    assert!(tree.pages.len() > 20, "only {} pages were found", tree.pages.len());
    let broken = tree.find_broken();
    assert!(broken.is_empty(), "broken links:\n{}", broken.join("\n"));
}

#[test]
fn the_index_links_to_every_page_of_the_manual() {
    let tree = Tree::read(Path::new(".."));
    let (docs, index) = (tree.root.join("docs"), tree.root.join("docs/README.md"));
    let links = &tree.pages[&index].links;
    let linked: Vec<PathBuf> = links.iter().map(|link| docs.join(link.split('#').next().unwrap())).collect();
    let manual = tree.pages.keys().filter(|path| path.starts_with(&docs) && **path != index);
    assert_eq!(manual.filter(|path| !linked.contains(path)).collect::<Vec<_>>(), Vec::<&PathBuf>::new());
}

#[test]
fn a_missing_file_or_heading_is_found_in_pages_and_in_code() {
    let root = Path::new(env!("CARGO_TARGET_TMPDIR")).join("links");
    fs::create_dir_all(root.join("docs")).unwrap();
    let page = "# What it can't do\n## `pg_hba`\n## `pg_hba`\n<a id=\"row\"></a>\n\n```\n# comment\n```\n";
    let readme = "[a](docs/a.md#what-it-cant-do) [b](docs/a.md#pg_hba-1) [c](docs/a.md#row) [d](docs/a.md#comment) \
                  [e](#nothing) ![f](docs/f.svg) `[g](code.md)` [h](https://example.com/h.md)";
    let code = r#"["a.md#pg_hba", "a.md#gone", "docs/b.md.", "REFERENCE.md", "examples/c.yaml"]"#;
    for (name, text) in [("docs/a.md", page), ("README.md", readme), ("table.rs", code)] {
        fs::write(root.join(name), text).unwrap();
    }
    let expected = [
        "README.md: docs/a.md#comment",
        "README.md: #nothing",
        "README.md: docs/f.svg",
        "table.rs: a.md#gone",
        "table.rs: docs/b.md",
        "table.rs: examples/c.yaml",
    ];
    assert_eq!(Tree::read(&root).find_broken(), expected);
}
