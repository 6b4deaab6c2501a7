//! The modules that all controllers share must not depend on any of them.

use std::{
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

#[test]
fn the_shared_modules_import_no_controller() {
    for module in ["src/context.rs", "src/context", "src/kubernetes", "src/pod"] {
        for file in list_files(Path::new(module)).unwrap() {
            let source = fs::read_to_string(&file).unwrap();
            assert!(!source.contains("controllers::"), "{} imports a controller", file.display());
        }
    }
}
