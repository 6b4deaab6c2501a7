//! Settings that are valid, but don't do what they seem to say. The status and `kubectl pgherd check` both show them.

use pgherd_core::postgres::{hba::list_lacking_forms, modules::list_unloaded};
use pgherd_crds::Reason;

use super::ValidatedCluster;
use crate::postgres_cluster::problem::ApplyProblem;

impl ValidatedCluster {
    /// Each warning names its field and its remedy.
    #[must_use]
    pub fn list_warnings(&self) -> Vec<ApplyProblem> {
        let mut warnings: Vec<ApplyProblem> = list_lacking_forms(&self.hba)
            .into_iter()
            .map(|text| ApplyProblem::new(Reason::RuleFormUnknown, text))
            .collect();
        for (module, parameter) in list_unloaded(&self.parameters) {
            let message = format!(
                "spec.postgresql.parameters.{parameter} has no effect while its module is not loaded: add {module} to \
                 shared_preload_libraries, which restarts the instances"
            );
            warnings.push(ApplyProblem::new(Reason::ModuleNotLoaded, message));
        }
        if let Some(secret) = self.tls_secret.as_ref().filter(|_| !self.alt_names.is_empty()) {
            let message = format!(
                "spec.tls.altNames has no effect beside spec.tls.secretRef: put the names into the certificate of the Secret {secret}, and \
                 remove altNames"
            );
            warnings.push(ApplyProblem::new(Reason::AltNamesIgnored, message));
        }
        warnings
    }
}
