//! The last run of the Jobs that work on the store for one object: whether it is under way, or how it ended. From the stores, but for
//! the pod of a Job that has ended: it carries the outcome.

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use pgherd_core::stored_time::{believe, has_passed};
use pgherd_crds::names::keys;
use serde::de::DeserializeOwned;

use super::{JobKind, create::JobError, end::observe_end, parse_config, start::observe_trouble};
use crate::{context::Context, job_api::termination::parse_message, kubernetes::owner::is_controlled_by};

/// A pod may wait so long for its volume and its image before that is worth a word.
const STARTING: SignedDuration = SignedDuration::from_mins(1);

/// One run.
#[derive(Clone, Debug)]
pub struct Run<Config, Outcome> {
    pub job: String,
    /// What it was told.
    pub config: Config,
    pub state: RunState<Outcome>,
    /// How many Jobs there are, with those that have ended and are not cleaned away yet.
    pub count: usize,
}

/// How a run stands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RunState<Outcome> {
    /// Its work has not ended; with what keeps its pod from starting.
    Active(Option<String>),
    Ended {
        at: Timestamp,
        /// What its process said; where that is lost, what Kubernetes says of its end.
        outcome: Result<Outcome, String>,
    },
}

/// The last run of this owner's Jobs with this label that was begun, unless it is `concluded`: its outcome is known already.
pub async fn observe_last_run<Config: DeserializeOwned, Outcome: DeserializeOwned>(
    context: &Context,
    kind: JobKind,
    (namespace, cluster): (&str, &str),
    owner_uid: &str,
    (label, value): (&str, &str),
    concluded: Option<&str>,
) -> Result<Option<Run<Config, Outcome>>, JobError> {
    let mut jobs = context.stores.jobs.of_cluster(namespace, cluster);
    jobs.retain(|job| {
        let has = |key: &str, value: &str| job.labels().get(key).is_some_and(|found| found == value);
        has(keys::NAME, kind.app) && has(label, value) && is_controlled_by(&job.metadata, owner_uid)
    });
    let count = jobs.len();
    let last = jobs.into_iter().max_by_key(|job| (job.creation_timestamp().map(|time| time.0), job.name_any()));
    let Some(job) = last.filter(|job| concluded != Some(job.name_any().as_str())) else { return Ok(None) };
    let Some(config) = parse_config(kind, &job) else { return Ok(None) };
    let now = context.clock.now().wall;
    let state = match observe_end(context, &job).await? {
        Some(end) => {
            // A process that had to go has said nothing of the store.
            let message = end.message().filter(|_| !end.evicted || end.succeeded());
            // The next run counts from this time, and would start at once after every run if it could not be believed.
            let at = believe(end.at, now).unwrap_or(now);
            RunState::Ended { at, outcome: message.and_then(parse_message).ok_or_else(|| end.explain()) }
        }
        None => {
            let began = job.creation_timestamp().map(|time| time.0);
            let slow = began.is_none_or(|began| has_passed(STARTING, began, now));
            let trouble = observe_trouble(context, &job).await.filter(|trouble| trouble.refused || slow);
            RunState::Active(trouble.map(|trouble| trouble.message))
        }
    };
    Ok(Some(Run { job: job.name_any(), config, state, count }))
}
