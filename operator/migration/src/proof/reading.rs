//! Compares tables for the proof, one at a time.

use pgherd_core::postgres::comparison::TableVerdict;
use pgherd_sessions::sql::Session;
use tokio::time::Instant;

use crate::{
    MigrationError,
    compare::{
        digest::{are_equal, read_aligned},
        table::{compare_table, describe_counts},
    },
    memory::proofs::{ComparisonOutcome, Proofs, Stamp, TableName},
    servers::{
        link::Link,
        table::{Rows, Table, list_tables},
    },
};

/// It runs beside the operator's calls, while clients write. `admin` is a further session with the leader.
pub(super) async fn prove_all(
    admin: Session,
    links: Vec<Link>,
    due: Vec<(TableName, Stamp)>,
    proofs: Proofs,
) -> Result<(), MigrationError> {
    for link in &links {
        let [led, followed] = list_tables(link, Rows::Replicated).await?;
        for (name, stamp) in &due {
            // A table that has just been dropped gets another stamp.
            let Some(tables) = led.get(&name.1).zip(followed.get(&name.1)).filter(|_| name.0 == link.database) else {
                continue;
            };
            let began = Instant::now();
            let outcome = match prove(&admin, link, tables.into()).await {
                Err(MigrationError::Sql(error)) if error.refusal().is_some() => {
                    ComparisonOutcome::Unfit(error.refusal().unwrap_or_default().to_owned())
                }
                outcome => outcome?,
            };
            proofs.note(name.clone(), stamp.clone(), outcome, began.elapsed());
        }
    }
    Ok(())
}

async fn prove(admin: &Session, link: &Link, tables: [&Table<'_>; 2]) -> Result<ComparisonOutcome, MigrationError> {
    if tables[0].columns != tables[1].columns {
        return Ok(ComparisonOutcome::Unfit("its columns differ".to_owned()));
    }
    let began = Instant::now();
    if are_equal(link, tables).await? {
        return Ok(ComparisonOutcome::Equal);
    }
    let reading = began.elapsed();
    Ok(match read_aligned(admin, link, tables).await? {
        Some([led, followed]) if led == followed => ComparisonOutcome::Equal,
        Some([led, followed]) => ComparisonOutcome::Differs(describe_counts(link, [led.rows, followed.rows])),
        None => match compare_table(link, tables).await? {
            (TableVerdict::Equal, _) => ComparisonOutcome::Equal,
            (TableVerdict::Differs, how) => ComparisonOutcome::Differs(how),
            (TableVerdict::Unchecked, why) => ComparisonOutcome::Unfit(why),
            (TableVerdict::Changing, _) => ComparisonOutcome::Busy(reading),
        },
    })
}

/// The first of the `busy` tables that differs. Nobody may write, and the follower must have caught up.
pub(super) async fn find_differing(links: &[Link], busy: &[TableName]) -> Result<Option<TableName>, MigrationError> {
    for link in links {
        if busy.iter().all(|name| name.0 != link.database) {
            continue;
        }
        let [led, followed] = list_tables(link, Rows::Replicated).await?;
        for name in busy {
            match led.get(&name.1).zip(followed.get(&name.1)) {
                _ if name.0 != link.database => {}
                Some(tables) if are_equal(link, tables.into()).await? => {}
                _ => return Ok(Some(name.clone())),
            }
        }
    }
    Ok(None)
}
