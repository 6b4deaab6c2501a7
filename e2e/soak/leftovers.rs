//! Finds volume claims, replication slots, uploads and folders that nobody needs any more.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use pgherd_core::agent_api::paths;
use pgherd_crds::names;
use pgherd_e2e::{Result, cluster::Cluster, jobs::JobRun, kubectl::kubectl, postgres::psql, store};

use crate::scene::{INSTANCES, PREFIXES, Scene};

/// A Job that has ended keeps its pod, and with it its claim, for 30 minutes. The rest is for their deletion.
const JOB_LIFETIME: SignedDuration = SignedDuration::from_mins(32);
/// The markers and locks of a killed Job expire after 15 minutes. The rest is for the next run of retention.
const MARKER_LIFETIME: SignedDuration = SignedDuration::from_mins(20);

pub(crate) async fn observe(scene: &Scene) -> Result<Vec<String>> {
    let mut problems = Vec::new();
    for cluster in scene.clusters() {
        let claims = kubectl(&cluster.namespace, &["get", "pvc", "-o", "jsonpath={.items[*].metadata.name}"]).await?;
        problems.extend(judge_claims(&cluster.name, &claims, &scene.history.borrow().jobs, Timestamp::now()));
        problems.extend(observe_instances(cluster).await?);
    }
    for prefix in PREFIXES {
        problems.extend(judge_store(&store::objects(&format!("{prefix}/")).await?, Timestamp::now()));
    }
    let uploads = store::open_uploads().await?;
    problems.extend(uploads.difference(&scene.earlier_uploads).map(|upload| format!("the upload {upload} is open")));
    Ok(problems)
}

async fn observe_instances(cluster: &Cluster) -> Result<Vec<String>> {
    let (primary, mut problems) = (cluster.primary().await?, Vec::new());
    let load_history = format!("{}/{}", paths::VOLUME, paths::LOAD_HISTORY);
    for pod in cluster.pods().await?.iter().map(ResourceExt::name_any) {
        let sql = "SELECT slot_name, active FROM pg_replication_slots";
        let slots = psql(&cluster.namespace, &pod, "postgres", sql).await?;
        problems.extend(judge_slots(&pod, &slots, if pod == primary { INSTANCES - 1 } else { 0 }));
        let find = ["find", paths::VOLUME, "-mindepth", "1", "-maxdepth", "1", "-type", "d"];
        let folders =
            kubectl(&cluster.namespace, &[&["exec", &pod, "-c", "postgres", "--"], &find[..]].concat()).await?;
        let others = folders.lines().filter(|&it| it != paths::PGDATA && it != load_history);
        problems.extend(others.map(|folder| format!("{pod} has the folder {folder}")));
    }
    Ok(problems)
}

/// `claims` has their names, with spaces between them. The claim of a Job begins with the Job's name.
fn judge_claims(cluster: &str, claims: &str, jobs: &[JobRun], now: Timestamp) -> Vec<String> {
    let is_of_instance = |claim: &str| (0..INSTANCES).any(|n| claim == format!("data-{}", names::pod(cluster, n)));
    let is_recent = |job: &&JobRun| job.ended().is_none_or(|ended| now.duration_since(ended) < JOB_LIFETIME);
    let is_of_job = |claim: &str| jobs.iter().filter(is_recent).any(|job| claim.starts_with(&job.name));
    let left = claims.split_whitespace().filter(|claim| !is_of_instance(claim) && !is_of_job(claim));
    left.map(|claim| format!("the claim {claim} belongs to no instance and to no recent Job")).collect()
}

/// `slots` has a line `name|t` for each active slot, and `name|f` for each other one.
fn judge_slots(pod: &str, slots: &str, replicas: u32) -> Option<String> {
    let slots: Vec<&str> = slots.lines().collect();
    let fits = slots.len() <= replicas as usize && slots.iter().all(|slot| slot.ends_with("|t"));
    (!fits).then(|| format!("{pod} has the slots {slots:?}, and may have only {replicas} active ones"))
}

/// `objects` has the keys of a store, and when each was written.
fn judge_store(objects: &BTreeMap<String, Timestamp>, now: Timestamp) -> Vec<String> {
    let is_fresh = |key: &str| objects.get(key).is_some_and(|at| now.duration_since(*at) < MARKER_LIFETIME);
    let mut problems = BTreeSet::new();
    for key in objects.keys() {
        let (folder, file) = key.rsplit_once('/').unwrap_or_default();
        let has = |file: &str| objects.contains_key(&format!("{folder}/{file}"));
        let is_incomplete =
            (key.contains("/base/") && !has("backup.json") && !is_fresh(&format!("{folder}/inprogress.json")))
                || (key.contains("/dumps/") && !has("dump.json"));
        if is_incomplete {
            problems.insert(format!("the store has the incomplete folder {folder}"));
        } else if (file == "inprogress.json" || folder.ends_with("/locks")) && !is_fresh(key) {
            problems.insert(format!("the store has the expired object {key}"));
        }
    }
    problems.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use pgherd_e2e::jobs::{JobKind, JobState};

    use super::*;

    fn minute(minute: i64) -> Timestamp {
        Timestamp::from_second(minute * 60).unwrap()
    }

    #[test]
    fn a_claim_needs_an_instance_or_a_recent_job() {
        let state = JobState::Succeeded(minute(1));
        let jobs = [JobRun { name: "s-d1".to_owned(), kind: JobKind::Dump, created: minute(0), state }];
        let count = |claims, now| judge_claims("c", claims, &jobs, minute(now)).len();
        assert_eq!(count("data-c-0 data-c-2 s-d1-x-scratch", 30), 0);
        assert_eq!(count("data-c-0 s-d1-x-scratch", 40), 1);
        assert_eq!(count("data-c-3 s-d2-x-scratch", 2), 2);
    }

    #[test]
    fn only_the_active_slots_of_replicas_may_stay() {
        assert_eq!([judge_slots("c-0", "a|t\nb|t", 2), judge_slots("c-1", "", 0)], [None, None]);
        assert!(judge_slots("c-0", "a|t\nb|f", 2).is_some());
        assert!(judge_slots("c-1", "a|t", 0).is_some());
    }

    #[test]
    fn an_incomplete_folder_or_a_lock_may_stay_only_until_it_expires() {
        let count = |keys: &[&str], now| {
            judge_store(&keys.iter().map(|key| (format!("p/{key}"), minute(0))).collect(), minute(now)).len()
        };
        let complete = ["base/1/backup.json", "base/1/data", "dumps/a/dump.json", "dumps/a/data", "wal/1/0/a.zst"];
        assert_eq!(count(&complete, 60), 0);
        let of_killed_jobs = ["base/2/inprogress.json", "base/2/data", "locks/1.x.json"];
        assert_eq!([count(&of_killed_jobs, 10), count(&of_killed_jobs, 30)], [0, 2]);
        assert_eq!(count(&["base/2/data", "dumps/b/uploading", "dumps/b/data"], 1), 2);
    }
}
