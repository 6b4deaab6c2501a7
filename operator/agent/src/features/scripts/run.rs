//! Runs one script. Its record is written in the same transaction, so the record and the script's changes survive a failover or a restore
//! together, or not at all.

use std::time::Duration;

use jiff::Timestamp;
use pgherd_core::{
    agent_api::{Script, ScriptPlan, ScriptRepeat},
    postgres::statements::{Statement, split_statements},
};
use pgherd_protocol::scripts::hash_text;
use tokio_util::sync::CancellationToken;

use super::{
    attempt::Attempt,
    error::ScriptError,
    login::{connect_admin, log_in},
    records::{self, Record},
};
use crate::{base::layout::Layout, postgres::sql::Session};

/// pgherd sets no time limit for a script. A `statement_timeout` of the role or the database applies.
const UNLIMITED: Duration = Duration::MAX;

pub(super) enum ScriptOutcome {
    Ran,
    RanBefore,
    /// It runs only once, and its text has changed since then.
    RanWithOtherText,
}

/// Runs the script if it is due. `stop` rolls it back, which does not count as one of its interruptions.
pub(super) async fn run_script(
    layout: &Layout,
    script: &Script,
    stop: &CancellationToken,
) -> Result<ScriptOutcome, ScriptError> {
    let (plan, sha256) = (&script.plan, hash_text(&script.text));
    let admin = connect_admin(layout, &plan.database).await.map_err(|error| {
        ScriptError::of_own_statement(&error, "declare the database in spec.roles, or correct the script's database")
    })?;
    let owner = find_first_owner(&admin, plan).await?;
    let role = plan.role.as_ref().unwrap_or(&owner);
    prepare_records(layout, &admin, plan, role, &owner).await?;
    if let Some(outcome) = decide_skip(plan, records::read(&admin, &plan.name).await?, &sha256) {
        return Ok(outcome);
    }
    let statements = split(script)?;
    let session = log_in(layout, &admin, plan, role).await?;

    let attempt = Attempt::open(&admin, &plan.name, &sha256).await?;
    if let Some(outcome) = decide_skip(plan, records::read(&admin, &plan.name).await?, &sha256) {
        return Ok(outcome);
    }
    records::ensure_schema(&admin).await?;
    let is_erased = plan.repeat == ScriptRepeat::InEachCopy;
    let record =
        Record { sha256, ran_at: Some(Timestamp::now()), owner: Some(owner.clone()), is_erased, is_adopted: false };
    attempt.commit(&plan.name, role, &record, plan.is_secret.then_some(&session)).await?;

    match stop.run_until_cancelled(run_transaction(session, &attempt, plan, &statements)).await {
        Some(Ok(())) => {
            tracing::info!(script = plan.name, database = plan.database, sha256 = record.sha256, "ran a script");
            Ok(ScriptOutcome::Ran)
        }
        Some(Err(error @ ScriptError::Interrupted(_))) => Err(error),
        Some(Err(error @ ScriptError::Failed(_))) => {
            attempt.take_back().await;
            Err(error)
        }
        None => {
            attempt.take_back().await;
            Err(ScriptError::Interrupted("the scripts have changed".to_owned()))
        }
    }
}

/// The role that owned the database when the script first ran. In a copy, the script runs for the first time.
async fn find_first_owner(admin: &Session, plan: &ScriptPlan) -> Result<String, ScriptError> {
    match records::read(admin, &plan.name).await?.and_then(|record| record.owner) {
        Some(owner) if plan.repeat != ScriptRepeat::InEachCopy => Ok(owner),
        _ => Ok(records::observe_owner(admin).await?),
    }
}

/// Makes sure that the records can be trusted by `role`, and have today's form.
async fn prepare_records(
    layout: &Layout,
    admin: &Session,
    plan: &ScriptPlan,
    role: &str,
    owner: &str,
) -> Result<(), ScriptError> {
    let others = records::list_other_owners(admin).await?;
    if let Some(other) = others.first().filter(|_| plan.repeat == ScriptRepeat::InEachCopy) {
        return adopt_records(layout, admin, plan, other, owner).await;
    }
    if let Some(other) = others.iter().find(|other| *other != role) {
        return Err(ScriptError::Failed(format!(
            "the schema pgherd_scripts or something in it belongs to the role \"{other}\", which could use that to act as \
             \"{role}\": make postgres the owner"
        )));
    }
    if !records::has_old_table(admin).await? {
        Ok(())
    } else if others.is_empty() {
        records::convert_old_table(admin, &plan.database, owner).await
    } else {
        records::convert_old_table(&log_in(layout, admin, plan, role).await?, &plan.database, owner).await
    }
}

/// A copy opens only after its scripts, so nobody could correct a schema that the role `other` owns.
async fn adopt_records(
    layout: &Layout,
    admin: &Session,
    plan: &ScriptPlan,
    other: &str,
    owner: &str,
) -> Result<(), ScriptError> {
    if records::has_old_table(admin).await? {
        let convert = async {
            records::convert_old_table(&log_in(layout, admin, plan, other).await?, &plan.database, owner).await
        };
        match convert.await {
            Err(ScriptError::Failed(why)) => {
                tracing::warn!(why, "the table pgherd_scripts.runs holds no usable records")
            }
            converted => converted?,
        }
    }
    Ok(records::adopt(admin).await?)
}

/// None if the script is due.
fn decide_skip(plan: &ScriptPlan, record: Option<Record>, sha256: &str) -> Option<ScriptOutcome> {
    match (plan.repeat, record?.sha256 == sha256) {
        (ScriptRepeat::Never | ScriptRepeat::IfChanged, true) => Some(ScriptOutcome::RanBefore),
        (ScriptRepeat::Never, false) => Some(ScriptOutcome::RanWithOtherText),
        (ScriptRepeat::IfChanged, false) | (ScriptRepeat::InEachCopy, _) => None,
    }
}

fn split(script: &Script) -> Result<Vec<Statement<'_>>, ScriptError> {
    let statements = split_statements(&script.text).map_err(|fault| ScriptError::Failed(fault.to_string()))?;
    // A template gives an empty text for a misspelt file name.
    if statements.is_empty() && script.plan.repeat == ScriptRepeat::InEachCopy {
        return Err(ScriptError::Failed("it has no statement, so it would mask nothing".to_owned()));
    }
    Ok(statements)
}

/// The session ends with this function, and PostgreSQL then rolls back what was not committed.
async fn run_transaction(
    session: Session,
    attempt: &Attempt<'_>,
    plan: &ScriptPlan,
    statements: &[Statement<'_>],
) -> Result<(), ScriptError> {
    session.execute("BEGIN READ WRITE").await?;
    session.execute(&attempt.render_call()).await?;
    for statement in statements {
        let result = session.execute_within(statement.text, UNLIMITED).await;
        result.map_err(|error| ScriptError::of_script(plan, Some(statement), &error))?;
    }
    session.execute_within("COMMIT", UNLIMITED).await.map_err(|error| ScriptError::of_script(plan, None, &error))
}
