//! Makes the login, the Secrets and the new cluster, and waits until that is ready. The source keeps serving, and does not restart.

use std::time::{Duration, Instant};

use pgherd_core::postgres::quote::{quote_identifier, quote_literal};
use pgherd_crds::v1alpha1::{
    conditions::{READY, READY_TO_TAKE_OVER, STALLED, STANDBY},
    shared::Condition,
};
use serde_json::{Value, json};

use super::{
    Move,
    plan::{self, Plan, SECRETS},
    source,
    stage::Names,
};
use crate::{
    api::{CLUSTERS, Resource, SCHEDULES},
    diagnosis::is_unread,
    error::{Error, Result},
    exec::Server,
    json::Fields,
    objects::Cluster,
    progress::Amount,
    session::update,
    wait::{self, Step},
};

/// A new Secret or rule needs some time to reach the instances. A trouble that lasts longer ends the wait.
const TROUBLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Each step can be repeated. The new cluster comes last, so that it never tries a login that does not work yet.
pub(super) async fn apply(moving: &Move<'_>, plan: &Plan) -> Result<()> {
    let (session, api, names) = (moving.session, &moving.session.api, &moving.names);
    for (secret, _) in &plan.secrets {
        match api.find(SECRETS, secret.name()).await? {
            // Another call has generated a password meanwhile.
            Some(_) if secret.name() == names.login_secret => {
                return Err(Error::Conflict(format!("Somebody has created the Secret {} meanwhile.", secret.name())));
            }
            Some(found) => api.patch_as(SECRETS, &found, json!({"data": secret["data"]})).await?,
            None => api.create(SECRETS, secret).await?,
        };
        session.say_step(&format!("the Secret {} is written", secret.name()))?;
    }
    if plan.needs_login {
        create_login(moving, plan).await?;
    }
    if source::build_admission(&plan.old, &names.role).is_some() || plan.preflight["isAdmitted"] != true {
        admit_login(moving).await?;
    }
    if let Some(patch) = plan.build_failback(names) {
        update(api, &names.new, |_| Ok(Some(patch.clone()))).await?;
    }
    // Once the cluster exists, a later call creates nothing.
    for object in plan.conversion.objects.iter().rev().filter(|_| plan.new.is_none()) {
        let kind = if object["kind"] == "PostgresCluster" { CLUSTERS.kind() } else { SCHEDULES.kind() };
        if api.find(kind, object.name()).await?.is_none() {
            api.create(kind, object).await?;
            session.say_step(&format!("the {} {} is created", object.text("kind"), object.name()))?;
        }
    }
    Ok(())
}

/// The source gets only the password's verifier, and on the standard input of psql.
async fn create_login(moving: &Move<'_>, plan: &Plan) -> Result<()> {
    let Names { role, login_secret, .. } = &moving.names;
    let comment = quote_literal(&plan::render_comment(&moving.session.api.get(SECRETS, login_secret).await?));
    let verifier = quote_literal(&postgres_protocol::password::scram_sha_256(plan.password.as_bytes()));
    let (verb, name) =
        (if plan.preflight["loginComment"].is_null() { "CREATE" } else { "ALTER" }, quote_identifier(role));
    let script = format!(
        "BEGIN;
        {verb} ROLE {name} LOGIN REPLICATION PASSWORD {verifier};
        GRANT pg_read_all_settings, pg_read_all_stats TO {name};
        COMMENT ON ROLE {name} IS {comment};
        COMMIT;
        SELECT 'null'"
    );
    wait::limit(moving.session, moving.reach(source::find_primary(&plan.old)?).query("postgres", &script, &[])).await?;
    moving.session.say_step(&format!("the login {role} is created"))
}

async fn admit_login(moving: &Move<'_>) -> Result<()> {
    let (Names { old, role, .. }, begun) = (&moving.names, Instant::now());
    moving.update_old(|old| Ok(source::build_admission(old, role))).await?;
    let judge = async |cluster: &Value| match plan::preflight(moving, cluster).await?["isAdmitted"] == true {
        true => Ok(Step::Done(format!("{old} admits {role}"))),
        false if begun.elapsed() < TROUBLE_TIMEOUT => Ok(Step::Going(String::new())),
        false => {
            Err(Error::Failed(format!("CloudNativePG has not put the rule for {role} into pg_hba.conf of {old}.")))
        }
    };
    wait::follow(moving.session, source::CLUSTERS, old, judge).await.map(drop)
}

pub(super) async fn await_readiness(moving: &Move<'_>) -> Result<()> {
    let mut since = None;
    let judge = async |new: &Cluster| {
        since = find_trouble(new).map(|_| since.unwrap_or_else(Instant::now));
        judge_readiness(new, since.map_or(Duration::ZERO, |since| since.elapsed()))
    };
    wait::follow(moving.session, CLUSTERS, &moving.names.new, judge).await.map(drop)
}

fn find_trouble(new: &Cluster) -> Option<&Condition> {
    let signs = [(STALLED, "True"), (STANDBY, "False"), (READY_TO_TAKE_OVER, "False")];
    signs.into_iter().find_map(|(type_, status)| new.condition(type_, status))
}

fn judge_readiness(new: &Cluster, troubled_for: Duration) -> Result<Step> {
    let name = new.name();
    if is_unread(new) {
        return Ok(Step::Unanswered);
    }
    if new.condition(READY_TO_TAKE_OVER, "True").is_some() {
        return Ok(Step::Done(format!("{name} has the data, and follows its source")));
    }
    match find_trouble(new).map(|trouble| trouble.message.as_str()) {
        Some(why) if troubled_for >= TROUBLE_TIMEOUT => Err(Error::Refused(format!("{name} can't take over: {why}"))),
        Some(why) => Ok(Step::Going(why.to_owned())),
        None => {
            let waiting = new.condition(READY, "False").or(new.condition(READY_TO_TAKE_OVER, "Unknown"));
            // The rest of that message changes every second.
            let text = waiting.and_then(|it| it.message.split(';').next()).unwrap_or_default().to_owned();
            let copying = new.status.members.iter().find(|member| Amount::of_member(member).is_some());
            Ok(Step::of_member(copying, text))
        }
    }
}
