//! What must hold before a standby is promoted, and before its source is stopped for it. Pure.

use jiff::{Timestamp, Zoned};
use pgherd_crds::{
    Reason,
    v1alpha1::{
        conditions::{READY, STALLED, STANDBY},
        postgres_cluster::StandbyPhase,
        shared::ObjectStore,
    },
};

use crate::{
    diagnosis::is_standby,
    error::{Error, Result},
    objects::{Cluster, Text},
    request::{PROMOTE, PromotionTarget, Request},
    screens::describe_progress,
};

pub(super) fn check_standby(standby: &Cluster) -> Result<()> {
    let name = standby.name();
    if standby.standby().phase == StandbyPhase::Promoted {
        return Err(Error::Refused(format!("{name} has been promoted already.")));
    }
    if !is_standby(standby) {
        return Err(Error::Refused(format!(
            "{name} is no standby. Run this command for the standby, not for its source."
        )));
    }
    if let Some(stall) = standby.condition(STALLED, "True").filter(|stall| stall.reason == Reason::PromotedData) {
        return Err(Error::Refused(stall.message.clone()));
    }
    Request::Promote(PromotionTarget::Reached(find_reached(standby)?)).check(standby)
}

pub(super) fn find_reached(standby: &Cluster) -> Result<Timestamp> {
    let why = || format!("{} has no data yet. Wait until it is Ready.", standby.name());
    standby.standby().reached_time.time().ok_or_else(|| Error::Refused(why()))
}

pub(super) fn describe_reached(standby: &Cluster, now: &Zoned) -> String {
    let trouble =
        standby.condition(STANDBY, "False").map(|it| format!(" It does not follow its source: {}.", it.message));
    format!(
        "{} has {}.{}",
        standby.name(),
        describe_progress(standby, now).unwrap_or_default(),
        trouble.unwrap_or_default()
    )
}

/// A demotion can't be undone, so the source is stopped only if this standby can take its token at once.
pub(super) fn check_pair(source: &Cluster, standby: &Cluster) -> Result<()> {
    let (name, place) = (standby.name(), format!("{}/{}", source.namespace(), source.name()));
    let followed = Archive::of(standby, standby.recovery().and_then(|it| it.from.object_store.as_ref()));
    let mirror = source.spec.backup.as_ref().and_then(|it| Some(&it.mirror.as_ref()?.object_store));
    let (first, mirror) = (Archive::of(source, source.store()), Archive::of(source, mirror));
    let trouble = [STANDBY, READY].into_iter().find(|type_| standby.condition(type_, "True").is_none());
    let why = if source.status.system_id.given() != standby.standby().system_id.given() || is_standby(source) {
        format!("{name} does not follow the database of {place}. Correct --from-context or --from-namespace.")
    } else if followed == mirror && followed != first {
        format!(
            "{name} follows the mirror of {place}, so clients would wait for the mirror's next Job. Name the source's first object \
             store in spec.bootstrap.recovery.from."
        )
    } else if (followed.bucket, followed.prefix) != (first.bucket, first.prefix) {
        format!(
            "{name} follows {}/{}, but {place} archives to {}/{}. Correct spec.bootstrap.recovery.from, or name the right source.",
            followed.bucket, followed.prefix, first.bucket, first.prefix
        )
    } else if standby.promote().is_some() {
        format!("{name} has another promotion waiting. Remove {PROMOTE} first.")
    } else if let Some(type_) = trouble {
        format!(
            "the condition {type_} of {name} is not True, so its source keeps serving. Run kubectl pgherd explain {name}."
        )
    } else {
        return Ok(());
    };
    Err(Error::Refused(why))
}

/// Where an archive is. Two regions may know one store under two endpoints.
#[derive(Default, PartialEq, Eq)]
struct Archive<'a> {
    endpoint: &'a str,
    bucket: &'a str,
    prefix: &'a str,
}

impl<'a> Archive<'a> {
    fn of(cluster: &'a Cluster, store: Option<&'a ObjectStore>) -> Self {
        let Some(ObjectStore { endpoint, bucket, prefix, .. }) = store else { return Self::default() };
        Self { endpoint, bucket, prefix: prefix.as_deref().unwrap_or(cluster.namespace()).trim_matches('/') }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::{
        objects::tests::typed,
        screens::tests::{cluster, set, standby, with},
    };

    fn source() -> Value {
        let mut source = with(cluster(), json!({"systemId": "7"}));
        source["metadata"]["namespace"] = json!("south");
        source["spec"]["backup"] = json!({"objectStore": {"endpoint": "https://a", "bucket": "b"}});
        source
    }

    #[test]
    fn a_source_is_demoted_only_for_a_healthy_standby_of_its_own_archive() {
        check_pair(typed(&source()), typed(&standby())).unwrap();
        let refusal =
            |source: &Value, standby: &Value| check_pair(typed(source), typed(standby)).unwrap_err().to_string();

        assert!(
            refusal(&with(source(), json!({"systemId": "8"})), &standby()).contains("does not follow the database")
        );
        assert!(refusal(&standby(), &standby()).contains("does not follow the database"));
        let mut copy = source();
        copy["metadata"]["namespace"] = json!("staging");
        assert!(refusal(&copy, &standby()).contains("follows b/south, but staging/old archives to b/staging"));
        let mut mirrored = source();
        mirrored["spec"]["backup"]["mirror"] = mirrored["spec"]["backup"].clone();
        mirrored["spec"]["backup"]["objectStore"]["endpoint"] = json!("https://first");
        assert!(refusal(&mirrored, &standby()).contains("follows the mirror"));
        let stalled = set(standby(), "Standby=False SourceUnreadable", 0, "");
        assert!(refusal(&source(), &stalled).contains("the condition Standby"));
    }

    #[test]
    fn only_a_running_standby_with_data_is_promoted() {
        check_standby(typed(&standby())).unwrap();
        let mut stopped = standby();
        stopped["spec"]["instances"] = json!(0);
        for (cluster, words) in [
            (cluster(), "is no standby"),
            (with(standby(), json!({"standby": {"phase": "Promoted"}})), "promoted already"),
            (with(standby(), json!({"standby": {"phase": "Following"}})), "no data yet"),
            (stopped, "is stopped"),
            (set(standby(), "Stalled=True PromotedData", 0, "it was promoted before"), "promoted before"),
        ] {
            assert!(check_standby(typed(&cluster)).unwrap_err().to_string().contains(words), "{words}");
        }
    }
}
