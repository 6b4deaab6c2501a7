//! The condition `CollationsCurrent`.

use pgherd_core::postgres::processor::{OtherProcessor, SEVERAL_KINDS, render_forget};
use pgherd_crds::{Reason, v1alpha1::conditions::COLLATIONS_CURRENT};

use super::{Draft, StatusInput, name_some};
use crate::condition::Status;

const REFRESH: &str = "ALTER DATABASE … REFRESH COLLATION VERSION";
/// PostgreSQL refuses [`REFRESH`] where only one of the two images has a version.
const RECORD: &str = "UPDATE pg_database SET datcollversion = pg_database_collation_actual_version(oid) \
    WHERE datname = current_database()";

/// None where nothing is known to differ: it is worth no line then.
pub(super) fn collations_current(input: &StatusInput<'_>) -> Option<Draft> {
    let primary = input.holder_status().filter(|status| status.is_primary);
    let Some(stale) = primary.and_then(|primary| primary.stale_collations.as_ref()) else {
        let known = input.published(COLLATIONS_CURRENT)?;
        return Some(Draft::kept(known));
    };
    let named = name_some(stale);
    let of_image = (!stale.is_empty()).then(|| {
        let refresh = if stale.iter().any(|database| database.contains("no version")) { RECORD } else { REFRESH };
        let fix = format!("REINDEX DATABASE, then {refresh}");
        let message = format!("the image sorts text differently than when the indexes of {named} were made, so queries may miss rows: run {fix}");
        Draft::new(COLLATIONS_CURRENT, Status::False, Reason::ReindexNeeded, message)
    });
    of_image.or_else(|| describe_other_processor(input))
}

/// A replica counts too, because clients read from it.
fn describe_other_processor(input: &StatusInput<'_>) -> Option<Draft> {
    let (pod, OtherProcessor { made_on, now, databases }) =
        input.observed.pods.iter().find_map(|pod| Some((&pod.name, pod.status()?.health.other_processor.as_ref()?)))?;
    let when = if made_on == SEVERAL_KINDS { "After that".to_owned() } else { format!("If that is {now}") };
    let message = format!(
        "{pod} runs on {now}, but the trigram indexes of {} were made on {made_on}, so queries may miss rows. Move all instances \
         to one kind of processor. {when}, run REINDEX DATABASE, then {}",
        name_some(databases),
        render_forget()
    );
    Some(Draft::new(COLLATIONS_CURRENT, Status::False, Reason::ReindexNeeded, message))
}
