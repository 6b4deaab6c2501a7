//! Reads the files of `-f` as kubectl does.

use std::{
    fs,
    io::{self, Read},
    path::{Path, PathBuf},
};

use serde_json::Value;
use walkdir::WalkDir;

use crate::{
    error::{Error, Result},
    json::Fields,
};

/// In a folder, only files with these extensions count.
const EXTENSIONS: [&str; 3] = ["json", "yaml", "yml"];
/// A YAML file may have so many keys and values.
const MAX_NODES: usize = 5_000_000;

/// The files that one value of `-f` stands for.
pub(super) fn list_files(given: &Path, is_recursive: bool) -> Result<Vec<PathBuf>> {
    let text = given.to_string_lossy();
    if text.starts_with("http://") || text.starts_with("https://") {
        return Err(Error::WrongCall("-f takes no URL. Download the file, or pipe it into -f -.".to_owned()));
    }
    if text.contains(',') && !given.exists() {
        let lists: Result<Vec<_>> = text.split(',').map(|part| list_files(Path::new(part), is_recursive)).collect();
        return Ok(lists?.concat());
    }
    if !given.is_dir() {
        return Ok(vec![given.to_owned()]);
    }
    let mut files = Vec::new();
    for entry in WalkDir::new(given).max_depth(if is_recursive { usize::MAX } else { 1 }).sort_by_file_name() {
        let path = entry.map_err(|error| Error::Io(format!("read {text}"), error.into()))?.into_path();
        if !path.is_dir() && path.extension().is_some_and(|found| EXTENSIONS.iter().any(|known| found == *known)) {
            files.push(path);
        }
    }
    Ok(files)
}

/// The file's text. Windows PowerShell writes UTF-16.
pub(super) fn read_text(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    match path == Path::new("-") {
        true => io::stdin().read_to_end(&mut bytes),
        false => fs::File::open(path)?.read_to_end(&mut bytes),
    }?;
    let (rest, read_unit): (_, fn([u8; 2]) -> u16) = match bytes.as_slice() {
        [0xff, 0xfe, rest @ ..] => (rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => (rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => return String::from_utf8(rest.to_vec()).map_err(io::Error::other),
    };
    char::decode_utf16(rest.as_chunks().0.iter().copied().map(read_unit))
        .map(|letter| letter.map_err(io::Error::other))
        .collect()
}

/// The objects of YAML documents, or of JSON values that follow each other. Lists are unpacked.
pub(super) fn parse_objects(text: &str) -> std::result::Result<Vec<Value>, String> {
    let as_json: serde_json::Result<Vec<Value>> = serde_json::Deserializer::from_str(text).into_iter().collect();
    Ok(as_json.or_else(|_| parse_yaml(text))?.into_iter().flat_map(unpack).collect())
}

/// The library's own budget is too small for the manifests of a whole Kubernetes. What aliases may expand to stays limited.
fn parse_yaml(text: &str) -> std::result::Result<Vec<Value>, String> {
    let budget = serde_saphyr::budget! {
        max_documents: MAX_NODES,
        max_nodes: MAX_NODES,
        max_events: 4 * MAX_NODES,
        max_merge_keys: MAX_NODES,
        enforce_alias_anchor_ratio: false,
    };
    let options = serde_saphyr::options! { budget: budget };
    serde_saphyr::from_multiple_with_options(text, options).map_err(|error| match error.without_snippet() {
        serde_saphyr::Error::Budget { .. } => format!("it is too large or too deeply nested, so split it: {error}"),
        _ => error.to_string(),
    })
}

fn unpack(document: Value) -> Vec<Value> {
    match document["items"].as_array() {
        Some(items) if document.text("kind").ends_with("List") => items.iter().cloned().flat_map(unpack).collect(),
        _ if document.is_null() => Vec::new(),
        _ => vec![document],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_documents_and_aliases_are_read_but_aliases_that_multiply_are_refused() {
        assert_eq!(parse_objects(&"---\nkind: A\n".repeat(2_000)).unwrap().len(), 2_000);
        assert_eq!(parse_objects(&format!("a: &a x\nb: [{}]", "*a, ".repeat(500))).unwrap()[0].items("b").len(), 500);
        let level = |number: u32| format!("a{}: &a{0} [{}]\n", number + 1, format!("*a{number}, ").repeat(9));
        assert!(parse_objects(&format!("a0: &a0 x\n{}", (0..9).map(level).collect::<String>())).is_err());
    }

    #[test]
    fn a_folder_stands_for_its_manifests_in_any_encoding() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, bytes: &[u8]| fs::write(folder.path().join(name), bytes).unwrap();
        fs::create_dir(folder.path().join("more")).unwrap();
        write("a.yaml", &"\u{feff}kind: A\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>());
        write("b.json", "\u{feff}{\"kind\": \"B\"}\n{\"kind\": \"CList\", \"items\": [{\"kind\": \"C\"}]}".as_bytes());
        write("README.md", b"kind: No");
        write("more/d.yml", b"kind: D");
        let list_kinds = |given: &Path, is_recursive| -> String {
            let files = list_files(given, is_recursive).unwrap();
            let objects = files.iter().flat_map(|path| parse_objects(&read_text(path).unwrap()).unwrap());
            objects.map(|object| object.text("kind").to_owned()).collect()
        };
        assert_eq!((list_kinds(folder.path(), false), list_kinds(folder.path(), true)), ("ABC".into(), "ABCD".into()));
        assert_eq!(list_kinds(Path::new(&format!("{0}/more,{0}/a.yaml", folder.path().display())), false), "DA");
    }
}
