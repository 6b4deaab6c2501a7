//! What a migration must still know after a restart or a failover of this cluster. It is JSON in the comment on a publication here, so
//! that no subscriber receives it.

use pgherd_core::{
    agent_api::{MigrationGoal, MigrationRequest},
    postgres::quote::quote_literal,
};
use pgherd_sessions::sql::{Session, SqlError};
use serde::{Deserialize, Serialize};

use super::side::Side;
use crate::{MigrationError, follow::suspension::execute_quietly};

const FORMAT: u32 = 1;
const READ: &str =
    "SELECT obj_description(oid, 'pg_publication') FROM pg_publication WHERE pubname = 'pgherd_migration'";
/// A cutover that is interrupted so often may be the cause itself.
const CLOSINGS: u32 = 3;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Journal {
    format: u32,
    /// Why the follower lacks changes for good, for people.
    pub(crate) lost: Option<String>,
    pub(crate) attempt: Option<Attempt>,
    pub(crate) forced: Option<Forced>,
    /// None unless the last cutover here has brought the data that is not replicated. Only then may that data replace the source's.
    #[serde(rename = "carried")]
    pub(crate) synced: Option<FinalSyncRecord>,
}

/// What the user has asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CutoverRequest {
    pub(crate) goal: MigrationGoal,
    attempt: u32,
    force: bool,
}

/// How far the last cutover has come.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Attempt {
    /// The leader was closed `count` times. `start` says when the source's PostgreSQL had last started or recovered from a crash.
    Closing {
        #[serde(rename = "order")]
        requested: CutoverRequest,
        count: u32,
        start: String,
    },
    /// The follower has everything, and may be open already.
    Opening(CutoverRequest),
    Failed {
        #[serde(rename = "order")]
        requested: CutoverRequest,
        error: String,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Forced {
    #[serde(rename = "order")]
    pub(crate) requested: CutoverRequest,
    /// For people.
    pub(crate) missing: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FinalSyncRecord {
    /// The tables and the databases that were left out.
    pub(crate) left_out_rows: Vec<String>,
    pub(crate) left_out_large_objects: Vec<String>,
    /// The rows in the table of marks. An agent without a final sync adds some with each cutover.
    pub(crate) marks: i64,
}

impl CutoverRequest {
    pub(crate) fn of(request: &MigrationRequest) -> Self {
        Self { goal: request.goal, attempt: request.options.attempt, force: request.options.force }
    }
}

impl Journal {
    pub(crate) async fn read(ours: &Side) -> Result<Self, MigrationError> {
        let Some((_, Some(text))) = locate(ours).await? else { return Ok(Self::default()) };
        serde_json::from_str(&text).ok().filter(|journal: &Self| journal.format == FORMAT).ok_or_else(|| {
            MigrationError::Refused(
                "the comment on the publication pgherd_migration of this cluster is from a later pgherd, or was changed: upgrade pgherd, or \
                 remove the comment".to_owned(),
            )
        })
    }

    /// The commit waits for the replicas, and so for all that this cluster has written before.
    pub(crate) async fn write(&self, ours: &Side) -> Result<(), MigrationError> {
        let text = quote_literal(&serde_json::to_string(&Self { format: FORMAT, ..self.clone() })?);
        match locate(ours).await? {
            Some((session, _)) => {
                Ok(execute_quietly(session, &format!("COMMENT ON PUBLICATION pgherd_migration IS {text}")).await?)
            }
            None => Err(MigrationError::Refused(
                "this cluster lacks its publication pgherd_migration: begin the migration again".to_owned(),
            )),
        }
    }

    /// `force` that has stayed in the manifest must not force a cutover in the other direction too.
    pub(crate) fn is_forced(&self, requested: CutoverRequest) -> bool {
        requested.force
            && self
                .forced
                .as_ref()
                .is_none_or(|last| last.requested == requested || last.requested.attempt != requested.attempt)
    }

    /// How often the leader was closed for this request.
    pub(crate) fn count_closings(&self, wanted: CutoverRequest) -> u32 {
        match &self.attempt {
            Some(Attempt::Closing { requested, count, .. }) if *requested == wanted => *count,
            _ => 0,
        }
    }

    /// Why the leader must not be closed again for this request. `present_start` is the present value of the field `start`.
    pub(crate) fn find_error(&self, wanted: CutoverRequest, present_start: &str) -> Option<String> {
        match self.attempt.as_ref()? {
            Attempt::Failed { requested, error } if *requested == wanted => Some(error.clone()),
            Attempt::Closing { requested, start, .. } if *requested == wanted && start != present_start => {
                Some("the source's PostgreSQL has crashed or restarted meanwhile".to_owned())
            }
            _ => (self.count_closings(wanted) >= CLOSINGS).then(|| format!("it was interrupted {CLOSINGS} times")),
        }
    }
}

/// The database that has the journal, or else the first one that can hold it.
async fn locate(ours: &Side) -> Result<Option<(&Session, Option<String>)>, SqlError> {
    let mut first = None;
    for (_, session) in &ours.databases {
        match session.query(READ, &[]).await?.first().map(|row| row.get(0)) {
            Some(Some(text)) => return Ok(Some((session, Some(text)))),
            Some(None) => first = first.or(Some((session, None))),
            None => {}
        }
    }
    Ok(first)
}

#[cfg(test)]
mod tests {
    use super::*;

    const REQUEST: CutoverRequest = CutoverRequest { goal: MigrationGoal::Here, attempt: 0, force: true };

    #[test]
    fn an_interrupted_move_goes_on_unless_the_source_has_crashed_or_it_happens_again_and_again() {
        let after = |count| Journal {
            attempt: Some(Attempt::Closing { requested: REQUEST, count, start: "1".into() }),
            ..Journal::default()
        };
        assert_eq!(after(2).find_error(REQUEST, "1"), None);
        assert!(after(1).find_error(REQUEST, "2").is_some() && after(3).find_error(REQUEST, "1").is_some());
        assert_eq!(after(3).find_error(CutoverRequest { attempt: 1, ..REQUEST }, "2"), None);
    }

    #[test]
    fn force_holds_for_one_move() {
        let journal =
            Journal { forced: Some(Forced { requested: REQUEST, missing: String::new() }), ..Journal::default() };
        let back = CutoverRequest { goal: MigrationGoal::Source, ..REQUEST };
        assert_eq!(
            [REQUEST, back, CutoverRequest { attempt: 1, ..back }].map(|requested| journal.is_forced(requested)),
            [true, false, true]
        );
    }

    #[test]
    fn the_first_format_stays_readable() {
        let text = r#"{"format":1,"lost":"why","attempt":{"failed":{"order":{"goal":"Here","attempt":0,"force":true},"error":"no"}}}"#;
        let journal: Journal = serde_json::from_str(text).unwrap();
        assert_eq!((journal.find_error(REQUEST, ""), journal.lost), (Some("no".into()), Some("why".into())));
    }
}
