//! A finished Backup keeps its status in an annotation too. Velero and similar tools restore objects without their status: such a
//! copy gets it back from there, and does not run again.

use kube::{ResourceExt, runtime::controller::Action};
use pgherd_core::backup::record::is_backup_id;
use pgherd_crds::{Backup, BackupStatus, Reason, names::keys, v1alpha1::backup::BackupPhase};
use serde::Deserialize;
use serde_json::json;

use super::{error::BackupError, reconcile_state::BackupReconcile, status::apply_status};
use crate::job_api::backup::outcome::BackupFailure;

/// Velero's label on everything that it restores.
const RESTORED: &str = "velero.io/restore-name";

/// The value of [`keys::RESULT`].
#[derive(Deserialize)]
struct Saved {
    /// Under another name, a manifest asks for a new backup.
    name: String,
    /// The original may live on there, and a copy elsewhere must not delete its data.
    namespace: Option<String>,
    status: BackupStatus,
}

#[derive(Debug, PartialEq)]
enum Step {
    /// Write this annotation.
    Save(String),
    Restore(Box<BackupStatus>),
    /// It is a copy, and what the original came to is not known.
    GiveUp,
}

fn is_result(status: &BackupStatus) -> bool {
    match status.phase {
        Some(BackupPhase::Completed) => status.id.as_deref().is_some_and(is_backup_id),
        phase => phase == Some(BackupPhase::Failed),
    }
}

fn decide_step(backup: &Backup) -> Option<Step> {
    let (name, text) = (backup.name_any(), backup.annotations().get(keys::RESULT));
    if let Some(status) = backup.status.as_ref().filter(|status| status.phase.is_some()) {
        let wanted = is_result(status)
            .then(|| json!({"name": name, "namespace": backup.namespace(), "status": status}).to_string())?;
        return (text != Some(&wanted)).then_some(Step::Save(wanted));
    }
    match text.map(|text| serde_json::from_str::<Saved>(text)) {
        None => backup.labels().contains_key(RESTORED).then_some(Step::GiveUp),
        Some(Ok(saved)) if saved.name != name => None,
        Some(Ok(Saved { mut status, namespace, .. })) if namespace == backup.namespace() && is_result(&status) => {
            // Generations begin again with a copy.
            status.observed_generation = backup.metadata.generation;
            for condition in &mut status.conditions {
                condition.observed_generation = backup.metadata.generation;
            }
            Some(Step::Restore(Box::new(status)))
        }
        Some(_) => Some(Step::GiveUp),
    }
}

impl BackupReconcile<'_> {
    /// None if annotation and status agree. Else the reconcile ends here, and the patch comes back as a change.
    pub(super) async fn keep_result(&self) -> Result<Option<Action>, BackupError> {
        match decide_step(self.backup) {
            None => return Ok(None),
            Some(Step::Save(text)) => {
                let patch = json!({"metadata": {"uid": self.uid, "annotations": {keys::RESULT: text}}});
                let patched =
                    self.context.client.merge::<Backup>(&self.namespace, &self.backup.name_any(), patch).await;
                patched.map_err(BackupError::PatchStatus)?;
            }
            Some(Step::Restore(status)) => {
                apply_status(self.context, self.backup, &status).await?;
            }
            Some(Step::GiveUp) => {
                let error = format!(
                    "it was restored from a copy without a usable annotation {} of this namespace, and does not run again; pgherd list-backups shows what the store holds",
                    keys::RESULT
                );
                return self
                    .fail(&BackupFailure { reason: Reason::Copied.to_string(), error, retry: false })
                    .await
                    .map(Some);
            }
        }
        Ok(Some(Action::await_change()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job_api::backup::{outcome::tests::summary, progress::build_completed_status};

    fn new_backup() -> Backup {
        Backup::new("b", serde_json::from_value(json!({"clusterRef": {"name": "shop"}})).unwrap())
    }

    #[test]
    fn a_copy_gets_its_result_back_unless_it_has_another_name() {
        let failed = BackupStatus { phase: Some(BackupPhase::Failed), ..BackupStatus::default() };
        for status in [build_completed_status(&summary()), failed] {
            let mut backup = Backup { status: Some(status.clone()), ..new_backup() };
            let Some(Step::Save(text)) = decide_step(&backup) else { panic!("nothing is saved") };
            backup.annotations_mut().insert(keys::RESULT.to_owned(), text);
            assert_eq!(decide_step(&backup), None);
            backup.status = None;
            assert_eq!(decide_step(&backup), Some(Step::Restore(Box::new(status))));
            backup.metadata.namespace = Some("staging".to_owned());
            assert_eq!(decide_step(&backup), Some(Step::GiveUp));
            backup.metadata.name = Some("another".to_owned());
            assert_eq!(decide_step(&backup), None);
        }
    }

    #[test]
    fn a_copy_without_a_usable_result_does_not_run() {
        let mut backup = new_backup();
        assert_eq!(decide_step(&backup), None);
        backup.labels_mut().insert(RESTORED.to_owned(), "monday".to_owned());
        assert_eq!(decide_step(&backup), Some(Step::GiveUp));
        for text in ["{", r#"{"name": "b", "status": {"phase": "Completed", "id": "../x"}}"#] {
            let mut backup = new_backup();
            backup.annotations_mut().insert(keys::RESULT.to_owned(), text.to_owned());
            assert_eq!(decide_step(&backup), Some(Step::GiveUp), "{text}");
        }
    }
}
