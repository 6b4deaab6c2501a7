//! PostgreSQL leaves a symbolic link out of a base backup, with only a warning. Where the link leads to data, the backup would be useless.

/// The folders of a data directory that a restored server needs whole.
const DATA_FOLDERS: [&str; 4] = ["base", "global", "pg_xact", "pg_multixact"];

/// What the user can do about it.
pub(crate) const ADVICE: &str =
    "a backup would lack the data behind this link: move the data back, or use a tablespace or a mount point instead";

/// Whether this path below the data directory holds data. Whatever follows the path in the text is ignored.
pub(crate) fn holds_data(path: &str) -> bool {
    let first = path.split(|letter: char| !letter.is_ascii_alphanumeric() && !"_.-".contains(letter)).next();
    first.is_some_and(|first| DATA_FOLDERS.contains(&first))
}
