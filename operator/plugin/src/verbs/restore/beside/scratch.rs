//! Chooses the storage class of a temporary copy. A class that keeps deleted volumes would keep the copy's unmasked data.

use kube::api::ListParams;
use serde_json::{Value, json};

use crate::{
    api::{CLAIMS, CLASSES, SCHEDULES},
    error::{Error, Result},
    json::Fields,
    objects::{Cluster, Schedule, Text},
    session::Session,
    terminal,
};

/// Gives the copy the class of the source's test restores, and warns if its volumes will stay.
pub(crate) async fn use_scratch_class(session: &Session, source: &Cluster, copy: &mut Value) -> Result<()> {
    let schedules = if_readable(session.api.list(SCHEDULES, &ListParams::default()).await)?;
    set_class(copy, source.name(), &schedules);
    let claim = if_readable(session.api.get(CLAIMS, &format!("data-{}-0", source.name())).await)?;
    let storage = Cluster::read(copy.clone())?.spec.storage;
    // Without a class, the copy gets the default, as its source did.
    let Some(name) = storage.storage_class_name.given().or(claim.given("spec.storageClassName")) else {
        return Ok(());
    };
    if if_readable(session.api.within("").get(CLASSES, name).await)?["reclaimPolicy"] == "Retain" {
        terminal::warn(&format!(
            "The volume of {} will stay with its data, because the StorageClass {name} has reclaimPolicy: Retain. Delete it afterwards, \
             or set verify.storageClassName in the BackupSchedule.",
            copy.name()
        ));
    }
    Ok(())
}

/// An undo must not fail because the user may not read one of these objects.
fn if_readable<T: Default>(outcome: Result<T>) -> Result<T> {
    match outcome {
        Err(Error::Forbidden(_) | Error::NotFound(_)) => Ok(T::default()),
        outcome => outcome,
    }
}

fn set_class(copy: &mut Value, source: &str, schedules: &[Schedule]) {
    let mut own = schedules.iter().filter(|schedule| schedule.spec.cluster_ref.name == source);
    let Some(class) = own.find_map(|schedule| schedule.spec.verify.as_ref()?.storage_class_name.given()) else {
        return;
    };
    for field in ["storage", "walStorage"] {
        if let Some(storage) = copy["spec"].get_mut(field).and_then(Value::as_object_mut) {
            storage.insert("storageClassName".to_owned(), json!(class));
            // It belongs to the driver of the other class.
            storage.remove("volumeAttributesClassName");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_temporary_copy_gets_the_class_of_its_own_sources_test_restores() {
        let schedule = |cluster: &str| {
            Schedule::read(json!({"spec": {"clusterRef": {"name": cluster}, "verify": {"storageClassName": cluster}}}))
                .unwrap()
        };
        let original = json!({"spec": {"storage": {"size": "1Gi", "storageClassName": "kept", "volumeAttributesClassName": "fast"}}});
        let mut copy = original.clone();
        set_class(&mut copy, "shop", &[schedule("blog")]);
        assert_eq!(copy, original);
        set_class(&mut copy, "shop", &[schedule("blog"), schedule("shop")]);
        assert_eq!(copy, json!({"spec": {"storage": {"size": "1Gi", "storageClassName": "shop"}}}));
    }
}
