//! Restores a whole database. `CREATE DATABASE` can't be rolled back, so the new database has the rescue's own name and admits only
//! superusers until it is complete. The watchdog drops a database that still has that name, and never another one.

use std::process::Stdio;

use super::drops::describe_lost_rows;
use crate::{
    error::{Error, Result},
    exec::{Server, describe_failure, failed_to_run},
    verbs::look::rescue::{
        Rescue,
        archive::Entry,
        catalog::Catalog,
        sql::{Renaming, quote_name},
        transaction::Transaction,
        transfer::Transfer,
    },
};

/// PostgreSQL cuts a longer name.
const NAME_BYTES: usize = 63;

pub(super) struct NewDatabase {
    pub name: String,
    /// Why it does not get the former name, as a sentence.
    pub explanation: Option<String>,
    /// These statements swap it with the damaged database.
    pub renames: Vec<String>,
    /// As the definitions write it.
    former_name: String,
    creation: Entry,
    /// Its grants, settings and comment.
    properties: String,
    has_large_objects: bool,
}

impl NewDatabase {
    pub(super) fn new(past: &Catalog, name: &str) -> Result<Self> {
        let (creation, properties) = past
            .own_entries
            .split_first()
            .ok_or_else(|| Error::Failed("The output of pg_dump lacks the database.".to_owned()))?;
        Ok(Self {
            name: name.to_owned(),
            explanation: None,
            renames: Vec::new(),
            former_name: past.database.name.clone(),
            creation: creation.clone(),
            properties: properties.iter().map(|entry| entry.definition.as_str()).collect(),
            has_large_objects: past.database.has_large_objects,
        })
    }

    /// It gets the `wanted` name, unless that is `in_use`. `obstacle` begins the explanation then.
    pub(super) fn plan(past: &Catalog, wanted: &str, in_use: &[&str], obstacle: &str) -> Result<Self> {
        let mut database = Self::new(past, wanted)?;
        if in_use.contains(&wanted) {
            let (restored, damaged) = (name_beside(wanted, "restored", in_use), name_beside(wanted, "damaged", in_use));
            let rename =
                |old: &str, new: &str| format!("ALTER DATABASE {} RENAME TO {};", quote_name(old), quote_name(new));
            database.renames = vec![rename(wanted, &damaged), rename(&restored, wanted)];
            database.explanation = Some(format!(
                "{obstacle}, so the whole database is restored beside {wanted}. What was written since the accident is only in {wanted}, which stays as it is."
            ));
            database.name = restored;
        }
        Ok(database)
    }

    pub(super) fn build_cleanup(rescue: &Rescue<'_, impl Server>) -> String {
        format!("DROP DATABASE IF EXISTS {} WITH (FORCE)", rescue.name)
    }

    /// Creates the database without any object.
    pub(super) async fn begin<'a>(&self, rescue: &Rescue<'a, impl Server>, origin: &str) -> Result<Transfer<'a>> {
        let (name, owner) = (&rescue.name, quote_name(&self.creation.owner));
        let create = self.rename(self.creation.definition.trim_end().trim_end_matches(';'), name)?;
        let script =
            format!("SET application_name = {name}; {create} OWNER {owner} CONNECTION LIMIT 0; SELECT 'null';");
        rescue.into.query("postgres", &script, &[]).await?;
        let mut transfer = Transfer::begin(rescue, origin, name).await?;
        transfer.into.execute("DROP SCHEMA public").await?;
        Ok(transfer)
    }

    /// Commits the `content`. The returned transaction gives the database its name, and opens it.
    pub(super) async fn finish(
        &self,
        rescue: &Rescue<'_, impl Server>,
        origin: &str,
        content: Transaction,
    ) -> Result<Transaction> {
        self.complete(rescue, origin, content).await?;
        let name = quote_name(&self.name);
        let opening = self.build_opening(&name)?;
        let mut naming = Transaction::begin(rescue.into, &rescue.name_connection("postgres")).await?;
        naming.execute(&format!("ALTER DATABASE {} RENAME TO {name}; {opening}", rescue.name)).await?;
        Ok(naming)
    }

    /// Commits the `content`, and adds the large objects. The database stays closed.
    pub(super) async fn complete(
        &self,
        rescue: &Rescue<'_, impl Server>,
        origin: &str,
        content: Transaction,
    ) -> Result<()> {
        content.commit().await?;
        if self.has_large_objects {
            (rescue.progress)("copying the large objects")?;
            copy_large_objects(rescue, origin).await?;
        }
        Ok(())
    }

    /// The statements that open the database, and give it its grants and settings. `name` is as SQL writes it.
    pub(super) fn build_opening(&self, name: &str) -> Result<String> {
        Ok(format!("ALTER DATABASE {name} CONNECTION LIMIT -1; {}", self.rename(&self.properties, name)?))
    }

    fn rename(&self, sql: &str, name: &str) -> Result<String> {
        Ok(Renaming::new([(format!("DATABASE {}", self.former_name), format!("DATABASE {name}"))].into())?.apply(sql))
    }
}

/// Sentences about what the new database will lack.
pub(super) fn list_lost_parts(past: &Catalog) -> Vec<String> {
    let subscriptions =
        past.database.subscriptions.iter().map(|name| format!("The subscription {name} does not come back."));
    past.database.tables.iter().filter_map(describe_lost_rows).chain(subscriptions).collect()
}

/// Such as `app_restored`, or `app_restored_2` if that is in use.
pub(super) fn name_beside(name: &str, word: &str, in_use: &[&str]) -> String {
    let build = |number: usize| {
        let suffix = if number == 1 { format!("_{word}") } else { format!("_{word}_{number}") };
        format!("{}{suffix}", &name[..name.floor_char_boundary(NAME_BYTES - suffix.len())])
    };
    (1..=in_use.len() + 1).map(build).find(|name| !in_use.contains(&name.as_str())).unwrap_or_default()
}

async fn copy_large_objects(rescue: &Rescue<'_, impl Server>, origin: &str) -> Result<()> {
    let (from, into) = (rescue.name_connection(origin), rescue.name_connection(&rescue.name));
    let dump =
        ["pg_dump", "--format=custom", "--compress=1", "--data-only", "--blobs", "--exclude-schema=*", "-d", &from];
    let mut dump = rescue.from.start(&dump, None)?;
    let objects: Option<Stdio> = dump.stdout.take().map(TryInto::try_into).transpose().map_err(failed_to_run)?;
    let restore = rescue.into.start(&["pg_restore", "--exit-on-error", "-d", &into], objects)?;
    let (dumped, restored) =
        tokio::try_join!(dump.wait_with_output(), restore.wait_with_output()).map_err(failed_to_run)?;
    // When one of the two fails, so does the other. Either can be the cause.
    let failures: Vec<String> =
        [dumped, restored].iter().filter(|output| !output.status.success()).map(describe_failure).collect();
    if failures.is_empty() {
        Ok(())
    } else {
        Err(Error::Failed(format!("The large objects can't be copied: {}", failures.join(" "))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_beside_another_is_free_and_short_enough() {
        assert_eq!(name_beside("app", "restored", &["app", "app_restored"]), "app_restored_2");
        assert_eq!(name_beside(&"ä".repeat(31), "damaged", &[]), "ä".repeat(27) + "_damaged");
    }
}
