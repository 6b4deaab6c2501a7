//! Checks that the stores have the backups and dumps that retention should keep, and no further ones.

use std::collections::BTreeSet;

use pgherd_backup::dumps::DumpRecord;
use pgherd_e2e::{Result, store};

use crate::{
    history::{Dump, History},
    scene::{KEEP_LAST, PREFIXES, Scene},
};

pub(crate) async fn observe(scene: &Scene) -> Result<Vec<String>> {
    let [first, mirror] = PREFIXES.map(|prefix| format!("{prefix}/"));
    let (first, mirror) = (store::keys(&first).await?, store::keys(&mirror).await?);
    scene.record().await?;
    // An evicted Job can still finish its dump, which the status then never names.
    for key in first.iter().filter(|key| key.ends_with("/dump.json")) {
        let text = store::mc(&["cat", &format!("local/{}/{key}", store::BUCKET)]).await?;
        let DumpRecord { id, backup_id, .. } = serde_json::from_str(&text)?;
        let mut history = scene.history.borrow_mut();
        let backup = history.backups.get(&backup_id).ok_or_else(|| format!("{key} names an unknown backup"))?.clone();
        history.add_dump(Dump { id, backup });
    }
    Ok(judge(&scene.history.borrow(), &first, &mirror))
}

/// `first` and `mirror` are the keys in the two stores.
fn judge(history: &History, first: &[String], mirror: &[String]) -> Vec<String> {
    let mut problems = Vec::new();
    let (backups, dumps) = (list_complete(first, "backup.json"), list_complete(first, "dump.json"));
    let newest: BTreeSet<&str> = history.backups.keys().rev().take(KEEP_LAST).map(String::as_str).collect();
    problems.extend(newest.difference(&backups).map(|id| format!("the backup {id} is gone")));
    // A backup that is being read stays until a later run.
    let is_locked = |id: &str| first.iter().any(|key| key.contains(&format!("/locks/{id}.")));
    let surplus = backups.difference(&newest).filter(|id| !is_locked(id));
    problems.extend(surplus.map(|id| format!("the backup {id} is beyond keepLast, and was not deleted")));

    // The last dump of each backup counts.
    let mut sources = BTreeSet::new();
    let different = history.dumps.iter().rev().filter(|dump| sources.insert(&dump.backup));
    for dump in different.take(KEEP_LAST).filter(|dump| !dumps.contains(dump.id.as_str())) {
        problems.push(format!("the dump {} is gone, which was the last one of the Backup {}", dump.id, dump.backup));
    }
    let kept = history.dumps.iter().filter(|dump| dumps.contains(dump.id.as_str()));
    let kept_sources = kept.map(|dump| &dump.backup).collect::<BTreeSet<_>>().len();
    if kept_sources > KEEP_LAST {
        problems.push(format!("the store has dumps of {kept_sources} backups, and keepLast is {KEEP_LAST}"));
    }

    // The mirror is up to one run behind, so its backups may be older ones.
    let mirrored = list_complete(mirror, "backup.json").len();
    if !(KEEP_LAST.min(history.backups.len().saturating_sub(1))..=KEEP_LAST).contains(&mirrored) {
        problems.push(format!("the mirror has {mirrored} backups, and keepLast is {KEEP_LAST}"));
    }
    problems
}

/// The names of the folders that have this record.
fn list_complete<'a>(keys: &'a [String], record: &str) -> BTreeSet<&'a str> {
    let folders = keys.iter().filter_map(|key| key.strip_suffix(record)?.strip_suffix('/'));
    folders.filter_map(|folder| folder.rsplit('/').next()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The dump `a` is of the backup 1, `b` is of 2, and both `c` and `d` are of 3.
    fn list_problems(backups: &str, dumps: &str, mirrored: &str, more: &[&str]) -> Vec<String> {
        let made = [("a", "1"), ("b", "2"), ("c", "3"), ("d", "3")];
        let history = History {
            backups: ["1", "2", "3"].map(|id| (id.to_owned(), id.to_owned())).into(),
            dumps: made.map(|(id, backup)| Dump { id: id.to_owned(), backup: backup.to_owned() }).into(),
            ..History::default()
        };
        let base = |ids: &str| ids.chars().map(|id| format!("p/base/{id}/backup.json")).collect::<Vec<_>>();
        let mut first = base(backups);
        first.extend(dumps.chars().map(|id| format!("p/dumps/{id}/dump.json")));
        first.extend(more.iter().map(ToString::to_string));
        judge(&history, &first, &base(mirrored))
    }

    #[test]
    fn the_newest_backups_and_the_dumps_of_different_backups_pass() {
        assert!(list_problems("23", "bd", "12", &[]).is_empty());
        assert!(list_problems("123", "bcd", "23", &["p/locks/1.x.json"]).is_empty());
    }

    #[test]
    fn two_dumps_of_one_backup_must_not_replace_an_older_one() {
        assert_eq!(
            list_problems("23", "cd", "23", &[]),
            ["the dump b is gone, which was the last one of the Backup 2"]
        );
    }

    #[test]
    fn what_is_missing_and_what_is_too_much_are_both_found() {
        assert_eq!(list_problems("3", "bd", "23", &["p/base/2/index.json.zst"]), ["the backup 2 is gone"]);
        for (backups, dumps, mirrored) in
            [("123", "bd", "23"), ("23", "abd", "23"), ("23", "bd", "3"), ("23", "bd", "123")]
        {
            assert_eq!(list_problems(backups, dumps, mirrored, &[]).len(), 1, "{backups} {dumps} {mirrored}");
        }
    }
}
