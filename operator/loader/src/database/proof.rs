//! Compares the loaded database with the copy. Each function returns a sentence for each difference, and changes nothing.

use std::collections::{BTreeSet, HashSet};

use pgherd_core::postgres::{quote::quote_literal, roles::tenants::LOCAL_GROUP};

use super::{
    large_objects,
    load::{Load, Side},
    rows::{self, Digests},
    sequences,
    sessions::Session,
    tables::{DatabaseInventory, Table},
};
use crate::{
    LoadError,
    schema::{Encoding, Object, normalized_comparison},
};

/// A command line has room for so many names of tables.
const MOST_PATTERNS: u64 = 4000;

/// The copy's event triggers must not fire for the sandbox. The transaction is rolled back.
const SILENCE: &str = "DO $$ BEGIN \
    EXECUTE array_to_string(ARRAY(SELECT format('ALTER EVENT TRIGGER %I DISABLE', evtname) FROM pg_event_trigger), ';'); END $$;";

/// What was read from the copy during the load.
pub(super) struct Evidence<'a> {
    pub digests: &'a Digests,
    pub sequences: Vec<String>,
    pub large_objects: u64,
}

/// Reads all that the new database has stored again.
pub(super) async fn compare_rows(
    load: &Load<'_>,
    inventory: &DatabaseInventory,
    evidence: &Evidence<'_>,
) -> Result<Vec<String>, LoadError> {
    load.begin_step("comparing the rows", inventory.tables.iter().map(|table| table.bytes).sum());
    let stored = rows::read_all(load, &inventory.tables).await?;
    let compare = |(name, digest): (&String, _)| {
        let found = stored.get(name).copied().unwrap_or_default();
        let rows::Digest { rows, .. } = digest;
        (found != digest).then(|| {
            format!("The table {name} has other rows than in the copy. It has {}, and the copy has {rows}.", found.rows)
        })
    };
    let mut differences: Vec<String> =
        evidence.digests.iter().map(|(name, digest)| (name, *digest)).filter_map(compare).collect();
    differences.extend(compare_generated_columns(load, &inventory.tables, evidence.digests).await?);
    let positions: HashSet<String> =
        sequences::read_all(load, Side::Loaded, &inventory.sequences).await?.into_iter().collect();
    let moved = evidence.sequences.iter().filter(|position| !positions.contains(*position));
    differences.extend(
        moved.map(|position| format!("A sequence has another position than in the copy, where it is: {position}")),
    );
    if large_objects::read_all(load, Side::Loaded, None).await? != evidence.large_objects {
        differences.push("The large objects have other numbers, owners or grants than in the copy.".to_owned());
    }
    Ok(differences)
}

/// `COPY` leaves these columns out, and the new database has computed them again. A query can run the owner's code, so it needs the sandbox.
async fn compare_generated_columns(
    load: &Load<'_>,
    tables: &[Table],
    copied: &Digests,
) -> Result<Vec<String>, LoadError> {
    let tables = tables.iter().filter(|table| table.has_generated_columns() && copied.contains_key(&table.name));
    let tables: Vec<&Table> = tables.filter(|table| table.condition.is_none()).collect();
    let mut differences = BTreeSet::new();
    for batch in tables.chunks(load.shares().count_batch(0)) {
        load.await_turn().await;
        let read = async |side| {
            let (session, sandbox) = (load.open_reader(side).await?, load.name_sandbox());
            session.execute(&format!("BEGIN; {SILENCE} {}", sandbox.render_opening())).await?;
            let calls: String = batch.iter().map(|table| render_digest(sandbox.name(), table)).collect();
            session.list(&format!("{calls} ROLLBACK")).await
        };
        let (copy, loaded) = tokio::try_join!(read(Side::Copy), read(Side::Loaded))?;
        let differing = batch.iter().zip(copy.iter().zip(&loaded)).filter(|(_, (copy, loaded))| copy != loaded);
        differences.extend(differing.map(|(table, _)| &table.name));
    }
    let describe = |name| {
        format!("The generated columns of {name} have other values than in the copy, because they were computed again.")
    };
    Ok(differences.into_iter().map(describe).collect())
}

fn render_digest(sandbox: &str, table: &Table) -> String {
    let (name, only) = (&table.name, if table.name == table.origin { "ONLY" } else { "" });
    let columns = table.columns.iter().map(|column| format!("t.{}", column.name)).collect::<Vec<_>>().join(", ");
    let query = format!(
        "SELECT pg_catalog.to_jsonb(ARRAY[pg_catalog.sum(pg_catalog.hashtextextended(ROW({columns})::text COLLATE \"C\", 0))]) FROM {only} {name} t"
    );
    format!("SELECT {sandbox}.run_on({}, NULL, {}, true);", quote_literal(name), quote_literal(&query))
}

/// `dumped` is what the load was made from. `skipped` names the objects that could not be created.
pub(super) async fn compare_schemas(
    load: &Load<'_>,
    inventory: &DatabaseInventory,
    (dumped, encoding): (&[Object], &Encoding),
    skipped: BTreeSet<String>,
) -> Result<Vec<String>, LoadError> {
    // pg_dump locks all of its tables at once, so a large schema is read in parts. Each part is then read in the same way on both sides.
    let size = usize::try_from(load.shares().locks.clamp(1, MOST_PATTERNS)).unwrap_or(1);
    let tables: Vec<String> =
        inventory.relations.iter().map(|relation| format!("--table={}", relation.pattern)).collect();
    let mut differences = compare_properties(load).await?;
    if tables.len() <= size {
        load.begin_step("comparing the schema", 0);
        load.await_turn().await;
        differences.extend(normalized_comparison::list_differences(
            dumped,
            &load.dump(Side::Loaded, encoding, &[]).await?,
            &skipped,
        ));
        return Ok(differences);
    }
    let all_else = ["--exclude-table=*.*".to_owned()];
    load.begin_step("comparing the schema", tables.len() as u64);
    for selection in tables.chunks(size).chain([all_else.as_slice()]) {
        load.await_turn().await;
        let (copy, loaded) =
            tokio::try_join!(load.dump(Side::Copy, encoding, selection), load.dump(Side::Loaded, encoding, selection))?;
        differences.extend(normalized_comparison::list_differences(&copy, &loaded, &skipped));
        load.advance(selection.len() as u64);
    }
    Ok(differences)
}

async fn compare_properties(load: &Load<'_>) -> Result<Vec<String>, LoadError> {
    let (copy, loaded) = tokio::try_join!(load.open_reader(Side::Copy), load.open_reader(Side::Loaded))?;
    // In a cluster with tenants, the agent decides who may connect.
    let has_tenants: bool = loaded.one(&format!("SELECT to_regrole('{LOCAL_GROUP}') IS NOT NULL")).await?.get(0);
    let read = async |session: &Session| -> Result<BTreeSet<(String, Vec<u8>)>, LoadError> {
        let rows = session.query(include_str!("properties.sql"), &[&has_tenants]).await?;
        Ok(rows.iter().map(|row| (row.get(0), row.get(1))).collect())
    };
    let (copy, loaded) = tokio::try_join!(read(&copy), read(&loaded))?;
    let kinds: BTreeSet<&String> = copy.symmetric_difference(&loaded).map(|(kind, _)| kind).collect();
    Ok(kinds.into_iter().map(|kind| format!("The loaded database differs from the copy in its {kind}.")).collect())
}
