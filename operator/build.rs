//! Finds the commit for `--version`. It is the build script of the operator and of the plugin, and must work without git.
//!
//! It does not watch `.git`. It runs again only when sources have changed, which means that the package is compiled anyway. So a commit
//! alone compiles nothing and changes no image: the program keeps the name of the commit at which its sources were last compiled.
#![forbid(unsafe_code)]

use std::{env, path::Path, process::Command};

/// Overrides git. A release sets it, and so does a build that has no `.git`.
const GIVEN: &str = "PGHERD_COMMIT";

fn main() {
    let (root, sources): (_, &[&str]) = match env!("CARGO_PKG_NAME") {
        "pgherd-plugin" => ("../..", &["crds/src", "operator/plugin/src"]),
        _ => (
            "..",
            &[
                "crds/src",
                "operator/agent/src",
                "operator/backup/src",
                "operator/controllers/src",
                "operator/core/src",
                "operator/encryption/src",
                "operator/loader/src",
                "operator/migration/src",
                "operator/protocol/src",
                "operator/sessions/src",
                "operator/src",
            ],
        ),
    };
    println!("cargo::rerun-if-env-changed={GIVEN}");
    for source in sources.iter().chain(&["Cargo.lock"]) {
        println!("cargo::rerun-if-changed={root}/{source}");
    }
    let given = env::var(GIVEN).ok().filter(|commit| !commit.is_empty());
    let commit = given.or_else(|| ask_git(Path::new(root), sources)).unwrap_or_else(|| "unknown".to_owned());
    assert!(
        commit.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c)),
        "{GIVEN}={commit:?} is not a commit: use only letters, digits, '-', '.' and '_'"
    );
    println!("cargo::rustc-env=PGHERD_BUILD_COMMIT={commit}");
    println!("cargo::rustc-env=PGHERD_BUILD={} (commit {commit})", env!("CARGO_PKG_VERSION"));
}

/// The checkout's commit, with `-modified` if the sources differ from it.
fn ask_git(root: &Path, sources: &[&str]) -> Option<String> {
    // Sources that were unpacked inside another repository must not get that repository's commit.
    if !root.join(".git").exists() {
        return None;
    }
    let git = |arguments: &[&str]| {
        let output = Command::new("git").current_dir(root).arg("--no-optional-locks").args(arguments).output().ok()?;
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    let commit = git(&["rev-parse", "--short=8", "HEAD"])?;
    let changes = git(&[&["status", "--porcelain", "--", "Cargo.lock"], sources].concat())?;
    Some(if changes.is_empty() { commit } else { format!("{commit}-modified") })
}
