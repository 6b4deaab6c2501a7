//! The crates, and the folders of the agent and of the controllers, import each other in one direction only.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

fn list_files(path: &Path) -> io::Result<Vec<PathBuf>> {
    if path.is_file() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = Vec::new();
    for entry in fs::read_dir(path)? {
        files.extend(list_files(&entry?.path())?);
    }
    Ok(files)
}

/// The first names of all paths that begin at the crate's root, outside of comments.
fn find_imports(source: &str) -> BTreeSet<String> {
    let code: String = source.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
    let first_name = |path: &str| path.trim_start().chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect();
    let mut names = BTreeSet::new();
    for path in code.split("crate::").skip(1) {
        names.insert(first_name(path));
        let mut depth = 0;
        for (at, letter) in path.char_indices() {
            depth += i32::from(letter == '{') - i32::from(letter == '}');
            if depth == 0 {
                break;
            }
            if depth == 1 && matches!(letter, '{' | ',') {
                names.insert(first_name(&path[at + 1..]));
            }
        }
    }
    names.remove("");
    names
}

/// A sentence for each import of a `forbidden` module by the module `name` of the crate in `root`.
fn find_violations(root: &str, name: &str, forbidden: &[&str]) -> io::Result<Vec<String>> {
    let (folder, mut found) = (Path::new(root).join(name), Vec::new());
    let mut files = list_files(&folder)?;
    files.extend(Some(folder.with_extension("rs")).filter(|file| file.exists()));
    for file in files {
        let imports = find_imports(&fs::read_to_string(&file)?);
        let wrong = forbidden.iter().filter(|name| imports.contains(**name));
        found.extend(wrong.map(|name| format!("{} imports {name}", file.display())));
    }
    Ok(found)
}

#[test]
fn imports_are_found_in_lists_and_in_code_but_not_in_comments() {
    let source = "//! [`crate::doc`]\nuse crate::{a::{b, c}, d,\n e::F};\nfn g() { crate::h::i(j, k); }";
    assert_eq!(Vec::from_iter(find_imports(source)), ["a", "d", "e", "h"]);
}

#[test]
fn each_crate_depends_only_on_those_above_it_in_the_table_of_the_architecture() {
    let page = fs::read_to_string("../docs/developers/architecture.md").unwrap();
    let named = page.lines().filter_map(|line| Some(line.strip_prefix("| `operator/")?.split_once('`')?.0));
    let order: Vec<_> = named.filter(|folder| *folder != "src").collect();
    let folders = fs::read_dir(".").unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let crates: BTreeSet<_> = folders.filter(|folder| Path::new(folder).join("Cargo.toml").is_file()).collect();
    assert_eq!(BTreeSet::from_iter(order.iter().map(ToString::to_string)), crates, "the table must name every crate");
    for (index, name) in order.iter().enumerate() {
        let manifest = fs::read_to_string(format!("{name}/Cargo.toml")).unwrap();
        let used = manifest.split("[dev-dependencies]").next().unwrap();
        let wrong = order[index + 1..].iter().find(|later| used.contains(&format!("\npgherd-{later}")));
        assert_eq!(wrong, None, "{name} depends on a crate below it");
    }
}

#[test]
fn each_folder_of_the_agent_imports_only_those_above_it_in_its_table() {
    let text = fs::read_to_string("agent/src/lib.rs").unwrap();
    let order: Vec<_> =
        text.lines().filter_map(|line| Some(line.strip_prefix("//! | [`")?.split_once('`')?.0)).collect();
    let declared: BTreeSet<_> =
        text.lines().filter_map(|line| line.strip_prefix("pub mod ")?.strip_suffix(';')).collect();
    assert_eq!(BTreeSet::from_iter(order.iter().copied()), declared, "the table in lib.rs must name every folder");
    assert!(!order.is_empty());
    for (index, folder) in order.iter().enumerate() {
        assert_eq!(find_violations("agent/src", folder, &order[index + 1..]).unwrap(), [""; 0]);
    }
}

#[test]
fn the_shared_modules_and_the_controller_of_clusters_import_no_other_controller() {
    let others = [
        "automatic_schedule",
        "backup",
        "backup_schedule",
        "maintenance",
        "migration",
        "mirror",
        "missing_backup",
        "roles",
        "scripts",
        "source_server",
    ];
    assert_eq!(find_violations("controllers/src", "postgres_cluster", &others).unwrap(), [""; 0]);
    let all = [others.as_slice(), &["postgres_cluster"]].concat();
    for module in ["context", "job_api", "kubernetes", "pod", "telemetry"] {
        assert_eq!(find_violations("controllers/src", module, &all).unwrap(), [""; 0]);
    }
}
