//! `look --before`, `--at` and `--end`: makes and deletes the temporary copies. It deletes no cluster but an expiring copy of NAME.

use std::time::{Duration, Instant};

use jiff::{SignedDuration, Timestamp};
use pgherd_crds::{
    Reason,
    names::keys,
    v1alpha1::{conditions::STALLED, postgres_cluster::ScriptRun},
};
use pgherd_loader::{
    protocol::{IS_BEING_READ, NAME_PREFIX, READERS_PREFIX},
    server::ask,
    words::count,
};
use serde_json::{Value, json};
use uuid::Uuid;

use super::{
    copies::{find_readers, require_same, shows_same_moment},
    dialog::confirm,
    load,
    runner::Runner,
};
use crate::{
    api::CLUSTERS,
    cli::Look,
    error::{DONE, Error, Result},
    exec::{EXEC, Instance, Psql, Server},
    json::Fields,
    objects::{Cluster, Text},
    request::Goal,
    session::Session,
    terminal, time,
    verbs::{require_store, restore::beside},
    wait::{self, Step},
};

const KEEP_FOR: &str = "2h";
/// The most rules that `postgresql.pgHba` may have.
const MAX_RULES: usize = 100;
/// pg_dump locks all tables of a database at once, so a copy has room for at least so many locks.
const LOCKS: u64 = 65_536;
/// How often the deletion is tried while the look's status keeps changing.
const TRIES: usize = 8;

/// How long a new copy may fail to create its objects, while Kubernetes deletes those of its predecessor.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(60);

/// Which of a cluster's two temporary copies is meant.
#[derive(Clone, Copy)]
pub(super) enum Moment {
    Before,
    /// Only an undo makes this one, to see which values the accident has written.
    After,
}

impl Moment {
    /// A cluster's name has at most 40 characters.
    pub(super) fn name_copy(self, source: &str) -> String {
        match self {
            Self::Before => format!("{source:.35}-look"),
            Self::After => format!("{source:.29}-look-after"),
        }
    }
}

/// Restores the copies at the same time, and returns them once they are ready. A copy of the same moment is used again.
pub(super) async fn open(
    session: &Session,
    call: &Look,
    source: &Cluster,
    before: Goal,
    after: Option<Goal>,
) -> Result<(Cluster, Option<Cluster>)> {
    require_store(source)?;
    let look = begin(session, call, source, Moment::Before, before).await?;
    let Some(after) = after else { return Ok((await_ready(session, source, &look).await?, None)) };
    let later = begin(session, call, source, Moment::After, after).await?;
    Ok((await_ready(session, source, &look).await?, Some(await_ready(session, source, &later).await?)))
}

/// Returns the copy that shows the `goal`.
async fn begin(session: &Session, call: &Look, source: &Cluster, moment: Moment, goal: Goal) -> Result<Cluster> {
    let name = moment.name_copy(source.name());
    let mut unmasked = source.clone();
    unmasked.spec.scripts = None;
    let mut wanted = build_look(beside::prepare(session, &unmasked, &name, goal).await?);
    beside::use_scratch_class(session, source, &mut wanted).await?;
    let wanted = Cluster::read(wanted)?;
    if source.spec.scripts.iter().flatten().any(|script| script.run == Some(ScriptRun::EachCopy)) {
        terminal::warn(&format!("{name} is not masked: the scripts with run: EachCopy don't run in a temporary copy."));
    }
    let existing = find(session, source.name(), moment).await?;
    if let Some(look) = existing.as_ref().filter(|it| shows_same_moment(it, &wanted) && find_readers(it).is_some()) {
        return Ok(look.clone());
    }
    session.api.require("create", CLUSTERS, "").await?;
    if let Some(look) = &existing {
        refuse_if_read(session, source, look).await?;
        confirm(call, &format!("{name} shows another moment, and will be replaced.")).await?;
        // The answer may have taken long enough for a load to begin.
        refuse_if_read(session, source, look).await?;
        delete(session, source.name(), moment, Some(look)).await?;
    }
    create(session, &wanted).await
}

/// Replacing the copy would end a load that may have run for hours. Nobody can be reading a copy that does not answer.
async fn refuse_if_read(session: &Session, source: &Cluster, look: &Cluster) -> Result<()> {
    let Some(pod) = look.primary() else { return Ok(()) };
    if let Ok(true) =
        ask(&Psql(&Instance { session, pod }), "postgres", &format!("SELECT to_jsonb(({IS_BEING_READ}))"), &[]).await
    {
        let end = session.style().command(&format!("kubectl pgherd look {} --end", source.name()));
        return Err(Error::Refused(format!(
            "{} shows another moment, and {} is loading rows from it. Wait for that, or end it: {end}",
            look.name(),
            source.name()
        )));
    }
    Ok(())
}

/// Ends the loads in the primary, and drops their databases.
async fn end_loads(session: &Session, source: &str) -> Result<()> {
    let cluster = session.api.get(CLUSTERS, source).await?;
    let Some(pod) = cluster.primary() else { return Ok(()) };
    session.api.require("create", EXEC, pod).await?;
    let primary = Instance { session, pod };
    let has_database =
        format!("SELECT to_jsonb(EXISTS (SELECT FROM pg_database WHERE starts_with(datname, '{NAME_PREFIX}')))");
    let runner = match Runner::start_if_present(&primary).await? {
        Some(runner) => runner,
        None if ask(&Psql(&primary), "postgres", &has_database, &[]).await? => {
            return Err(Error::Failed(format!(
                "An older plugin has begun a load in {pod}. Use that plugin to end it."
            )));
        }
        None => return Ok(()),
    };
    match load::end(runner, None).await? {
        0 => Ok(()),
        loads => session.say(&format!("This has ended {} in {pod}.", count(loads, "load"))),
    }
}

async fn await_ready(session: &Session, source: &Cluster, named: &Cluster) -> Result<Cluster> {
    let name = named.name();
    session.note_begun(name, &format!("kubectl pgherd status {name}"));
    let end = session.style().command(&format!("kubectl pgherd look {} --end", source.name()));
    let began = Instant::now();
    let judge = async |look: &Cluster| {
        require_same(Some(look), named)?;
        if may_await_cleanup(look) && began.elapsed() < CLEANUP_TIMEOUT {
            return Ok(Step::Going("waiting until the objects of an earlier copy are deleted".to_owned()));
        }
        beside::judge(look, &session.now())
            .map_err(|why| Error::Refused(format!("{why}. {name} keeps trying. To delete it: {end}")))
    };
    let look = wait::follow(session, CLUSTERS, name, judge).await?;
    if let Err(error) = roll_back_prepared(&Instance { session, pod: look.status.primary.text() }).await {
        terminal::warn(&format!("Prepared transactions may still hold locks in {name}. {error}"));
    }
    if let Some(expiry) = find_expiry(&look) {
        session.say(&format!(
            "{name} will be deleted at {}. To delete it earlier: {end}",
            time::minute(expiry, &session.now())
        ))?;
    }
    Ok(look)
}

/// The user may lack the right to see these objects, but the operator reports them, and tries again by itself.
fn may_await_cleanup(look: &Cluster) -> bool {
    let reason = look.condition(STALLED, "True").and_then(|stalled| Reason::parse(&stalled.reason));
    matches!(reason, Some(Reason::ApplyFailed | Reason::ForeignObject))
}

/// They were not committed at the copy's moment, so this changes none of its data.
pub(super) async fn roll_back_prepared(look: &impl Server) -> Result<()> {
    let script = include_str!("prepared.sql");
    for database in ask::<Vec<String>>(&Psql(look), "postgres", script, &[]).await? {
        look.query(&database, script, &[]).await?;
    }
    Ok(())
}

pub(super) async fn end(session: &Session, source: &str) -> Result<i32> {
    match end_loads(session, source).await {
        Ok(()) | Err(Error::NotFound(_) | Error::Forbidden(_)) => {}
        Err(error) => terminal::warn(&format!("A loaded database may stay for a day. {error}")),
    }
    match delete(session, source, Moment::After, None).await {
        Ok(true) => session.say(&format!("{} is deleted with its volume.", Moment::After.name_copy(source)))?,
        // Somebody else's cluster may have that name.
        Ok(false) | Err(Error::Refused(_)) => {}
        Err(error) => return Err(error),
    }
    let (name, was_there) = (Moment::Before.name_copy(source), delete(session, source, Moment::Before, None).await?);
    session.say(&if was_there {
        format!("{name} is deleted with its volume.")
    } else {
        format!("There is no {name}.")
    })?;
    if session.wants_json { session.print_object(&json!({"name": name, "deleted": was_there})) } else { Ok(DONE) }
}

pub(super) fn summarize(look: &Cluster) -> Value {
    json!({"name": look.name(), "expiresAt": find_expiry(look).map(|expiry| expiry.to_string())})
}

/// The temporary copy of `source`. Another cluster with that name is refused.
pub(super) async fn find(session: &Session, source: &str, moment: Moment) -> Result<Option<Cluster>> {
    match session.api.get(CLUSTERS, &moment.name_copy(source)).await {
        Ok(look) if is_look_at(&look, source) => Ok(Some(look)),
        Ok(other) => Err(Error::Refused(format!(
            "{} is no copy of {source} that expires, so look leaves it alone. Delete it yourself, or use restore and --take with --from.",
            other.name()
        ))),
        Err(Error::NotFound(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

async fn create(session: &Session, look: &Cluster) -> Result<Cluster> {
    let name = look.name();
    if !wait::limit(session, beside::refuse_old_claims(session, name, "Use restore with --into")).await? {
        return Err(Error::Forbidden(format!("list persistentvolumeclaims, which shows that {name} gets new volumes")));
    }
    Cluster::read(session.api.create(CLUSTERS, &look.json).await?)
}

/// False if there was no look. If the user has agreed to delete `only` one copy, another one with that name is refused.
async fn delete(session: &Session, source: &str, moment: Moment, only: Option<&Cluster>) -> Result<bool> {
    for _ in 0..TRIES {
        let Some(look) = find(session, source, moment).await? else { return Ok(false) };
        only.map_or(Ok(()), |only| require_same(Some(&look), only))?;
        match session.api.delete(CLUSTERS.0, &look.json).await {
            Err(Error::Conflict(_)) => {}
            outcome => return outcome.map(|()| true),
        }
    }
    Err(Error::Conflict(format!("{} keeps changing. Try again.", moment.name_copy(source))))
}

/// Makes a copy expire, and keeps it from clients and from changing by itself or by mistake.
fn build_look(mut copy: Value) -> Value {
    refuse_clients(&mut copy["spec"]);
    copy["spec"]["deletionPolicy"] = json!("Delete");
    copy["spec"]["bootstrap"]["recovery"]["keepFor"] = json!(KEEP_FOR);
    let mut parameters = copy["spec"]["postgresql"]["parameters"].as_object().cloned().unwrap_or_default();
    let read = |name: &str| {
        let (_, value) = parameters.iter().find(|(key, _)| key.eq_ignore_ascii_case(name))?;
        value.as_u64().or_else(|| value.as_str()?.parse().ok())
    };
    let locks = (LOCKS / read("max_connections").unwrap_or(100).max(1))
        .max(read("max_locks_per_transaction").unwrap_or(128))
        .to_string();
    // A vacuum could erase the marks by which an undo finds the rows that the accident has changed.
    for (parameter, value) in
        [("default_transaction_read_only", "on"), ("autovacuum", "off"), ("max_locks_per_transaction", &locks)]
    {
        parameters.retain(|name, _| !name.eq_ignore_ascii_case(parameter));
        parameters.insert(parameter.to_owned(), json!(value));
    }
    copy["spec"]["postgresql"]["parameters"] = Value::Object(parameters);
    beside::remove_cron(&mut copy["spec"]["postgresql"]);
    copy
}

/// The copy is not masked, and accepts passwords that its source has withdrawn since. The plugin reaches it from inside its pod,
/// and the source's instances by a role that the plugin makes for them.
fn refuse_clients(spec: &mut Value) {
    let readers = format!("+{READERS_PREFIX}{}", Uuid::new_v4().simple());
    let admit = json!({"database": "all", "user": readers, "address": "all", "method": "scram-sha-256"});
    let instances = json!({keys::CLUSTER: spec.text("bootstrap.recovery.from.cluster"), keys::NAME: "postgresql"});
    let reject = json!({"database": "all", "user": "all", "address": "all", "method": "reject"});
    // The source's rules never apply. Without them, the copy would report that it has lost them.
    let rules = &mut spec["postgresql"]["pgHba"];
    *rules =
        [admit, reject].into_iter().chain(rules.as_array().into_iter().flatten().cloned()).take(MAX_RULES).collect();
    if spec["networkPolicy"]["enabled"] != false {
        spec["networkPolicy"] = json!({"clients": [{"podSelector": {"matchLabels": instances}}]});
    }
}

fn is_look_at(cluster: &Cluster, source: &str) -> bool {
    cluster.spec.keep_for().is_some() && cluster.source() == source
}

fn find_expiry(look: &Cluster) -> Option<Timestamp> {
    let keep_for: SignedDuration = look.spec.keep_for()?.parse().ok()?;
    look.status.recovery.as_ref()?.completed_at.time()?.checked_add(keep_for).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::tests::typed;

    fn copy(lsn: &str) -> Value {
        json!({"spec": {"bootstrap": {"recovery": {"from": {"cluster": "shop"}, "timeline": 1, "target": {"lsn": lsn}}}}})
    }

    #[test]
    fn a_look_is_read_only_and_runs_no_cron_jobs() {
        let mut copy = copy("0/8");
        copy["spec"]["postgresql"]["parameters"] = json!({"shared_preload_libraries": "vector, pg_cron.so", "Default_Transaction_Read_Only": "off", "work_mem": "8MB"});
        let expected = json!({"shared_preload_libraries": "vector", "default_transaction_read_only": "on", "autovacuum": "off", "work_mem": "8MB", "max_locks_per_transaction": "655"});
        assert_eq!(build_look(copy).at("spec.postgresql.parameters"), &expected);
    }

    #[test]
    fn a_look_rejects_every_login_but_that_of_its_own_readers_whatever_its_source_admits() {
        let reject = json!({"database": "all", "user": "all", "address": "all", "method": "reject"});
        let [one, other] = [(); 2].map(|()| build_look(copy("0/8")));
        assert_eq!(one.items("spec.postgresql.pgHba")[1..], *std::slice::from_ref(&reject));
        assert_ne!(find_readers(typed(&one)).unwrap(), find_readers(typed(&other)).unwrap());
        let (mut open, admit) =
            (copy("0/8"), json!({"database": "all", "user": "app", "address": "all", "method": "md5"}));
        open["spec"]["postgresql"]["pgHba"] = json!(vec![&admit; 100]);
        let look = build_look(open);
        let rules = look.items("spec.postgresql.pgHba");
        assert_eq!((&rules[1], &rules[2], rules.len()), (&reject, &admit, 100));
    }

    #[test]
    fn a_look_admits_only_its_sources_instances_and_gets_no_policy_that_its_source_has_turned_off() {
        let labels = json!({"pgherd.dev/cluster": "shop", "app.kubernetes.io/name": "postgresql"});
        let instances = json!({"clients": [{"podSelector": {"matchLabels": labels}}]});
        for (of_source, expected) in [
            (Value::Null, instances.clone()),
            (json!({"clients": [{"podSelector": {}}]}), instances),
            (json!({"enabled": false}), json!({"enabled": false})),
        ] {
            let mut copy = copy("0/8");
            copy["spec"]["networkPolicy"] = of_source;
            assert_eq!(build_look(copy).at("spec.networkPolicy"), &expected);
        }
    }

    #[test]
    fn a_look_at_a_lost_cluster_is_deleted_with_its_volume_too() {
        let mut copy = copy("0/8");
        copy["spec"]["deletionPolicy"] = json!("Retain");
        assert_eq!(build_look(copy).text("spec.deletionPolicy"), "Delete");
    }

    #[test]
    fn a_copy_with_the_same_name_but_another_uid_or_moment_is_not_the_one_that_was_named() {
        let look = |uid: &str, lsn: &str| {
            let mut look = copy(lsn);
            look["metadata"] = json!({"name": "shop-look", "uid": uid});
            Cluster::read(look).unwrap()
        };
        let (named, refusal) = (look("a", "0/8"), |outcome: Result<()>| outcome.unwrap_err().to_string());
        require_same(Some(&look("a", "0/8")), &named).unwrap();
        for other in [look("b", "0/10"), look("b", "0/8"), look("a", "0/10")] {
            assert!(refusal(require_same(Some(&other), &named)).contains("has replaced shop-look"));
        }
        assert!(refusal(require_same(None, &named)).contains("has deleted shop-look"));
    }

    #[test]
    fn only_a_stall_that_a_predecessor_can_cause_is_waited_out() {
        let stalled =
            |reason: &str| json!({"status": {"conditions": [{"type": "Stalled", "status": "True", "reason": reason}]}});
        assert_eq!(
            ["ApplyFailed", "ForeignObject", "InstanceFailed"].map(|reason| may_await_cleanup(typed(&stalled(reason)))),
            [true, true, false]
        );
    }

    #[test]
    fn only_an_expiring_copy_of_the_same_cluster_counts_as_its_look() {
        let mut look = build_look(copy("0/8"));
        assert!(
            is_look_at(typed(&look), "shop")
                && !is_look_at(typed(&look), "blog")
                && !is_look_at(typed(&copy("0/8")), "shop")
        );
        assert!(
            shows_same_moment(typed(&look), typed(&copy("0/8")))
                && !shows_same_moment(typed(&look), typed(&copy("0/10")))
        );
        look["status"]["recovery"]["completedAt"] = json!("2026-12-18T01:50:00Z");
        assert_eq!(summarize(typed(&look))["expiresAt"], "2026-12-18T03:50:00Z");
    }
}
