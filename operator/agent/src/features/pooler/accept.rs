//! Chooses the parameters and certificates that PgBouncer runs with. It gets only what has passed a [trial](super::trial), so a mistake
//! neither changes a running pod nor keeps a later one from starting.

use std::{collections::BTreeMap, io, path::PathBuf, time::Duration};

use pgherd_core::agent_api::{ParameterFault, ParameterRecord, PoolerConfig, RefusedParameter};
use tokio::time::{Instant, timeout};

use super::{
    LOOK_EVERY, Shared,
    certificates::Certificates,
    listing::Listing,
    settings::PEER_ID,
    trial::{TrialVerdict, try_settings},
};
use crate::base::causes::describe_chain;

/// A trial can also fail because the node is overloaded, so a refusal is checked again after this time.
const TRY_AGAIN_AFTER: Duration = Duration::from_secs(60);

/// What PgBouncer is known to work with.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Accepted {
    pub(super) config: PoolerConfig,
    pub(super) certificates: Certificates,
}

/// What the user asks for. The certificates are an error if a file is missing.
type Wanted = (PoolerConfig, Result<Certificates, String>);

/// What the trials have found.
#[derive(Default)]
struct TrialFindings {
    /// None if there is no certificate that works.
    accepted: Option<Accepted>,
    parameters: ParameterRecord,
    certificate_fault: Option<String>,
}

/// Tries each new configuration and each new certificate. It never ends.
pub(super) async fn keep_accepting(shared: Shared) {
    let mut listings = shared.listing.subscribe();
    let mut tried: Option<(Wanted, Option<Instant>)> = None;
    loop {
        let listing = listings.borrow_and_update().clone();
        let wanted = (listing.config.clone(), read_certificates());
        let is_known = |(known, again): &(Wanted, Option<Instant>)| {
            *known == wanted && again.is_none_or(|again| Instant::now() < again)
        };
        if !tried.as_ref().is_some_and(is_known) {
            let last = shared.accepted.borrow().clone();
            let trials = Trials { folder: shared.folder.join("trial"), listing: &listing, last: last.as_ref() };
            match trials.run(&wanted.1).await {
                // The kubelet has replaced the files meanwhile, so the certificate may have been read with another one's key.
                Ok(_) if read_certificates() != wanted.1 => continue,
                Ok(outcome) => {
                    let has_refusal = outcome.certificate_fault.is_some() || !outcome.parameters.refused.is_empty();
                    tried = Some((wanted, has_refusal.then(|| Instant::now() + TRY_AGAIN_AFTER)));
                    publish(&shared, outcome);
                }
                Err(error) => tracing::error!(error = %describe_chain(&error), "failed to try PgBouncer's settings"),
            }
        }
        if let Ok(Err(_)) = timeout(LOOK_EVERY, listings.changed()).await {
            return;
        }
    }
}

fn read_certificates() -> Result<Certificates, String> {
    Certificates::read_wanted().map_err(|error| error.to_string())
}

fn publish(shared: &Shared, outcome: TrialFindings) {
    let TrialFindings { accepted, parameters, certificate_fault } = outcome;
    for (name, RefusedParameter { fault, .. }) in &parameters.refused {
        tracing::error!(name, ?fault, "PgBouncer refuses a parameter, and keeps its last accepted value");
    }
    if let Some(why) = &certificate_fault {
        tracing::error!(why, "PgBouncer refuses the certificate of tlsSecretRef");
    }
    if parameters.accepted.contains_key(PEER_ID) {
        tracing::warn!("spec.pooler.parameters.peer_id is ignored, because each pod has its own: leave it out");
    }
    shared.status.send_modify(|status| (status.parameters, status.certificate_fault) = (parameters, certificate_fault));
    if accepted.is_some() {
        shared.accepted.send_replace(accepted);
    }
}

struct Trials<'a> {
    folder: PathBuf,
    listing: &'a Listing,
    /// What this pod runs with.
    last: Option<&'a Accepted>,
}

impl Trials<'_> {
    async fn run(&self, wanted: &Result<Certificates, String>) -> io::Result<TrialFindings> {
        let all = &self.listing.config.parameters;
        let none = BTreeMap::new();
        let why = match wanted {
            Ok(files) if matches!(self.try_with(all, files).await?, TrialVerdict::Works(_)) => {
                return Ok(self.accept(ParameterRecord { accepted: all.clone(), ..ParameterRecord::default() }, files));
            }
            Ok(files) => match self.try_with(&none, files).await? {
                TrialVerdict::Works(names) => return self.choose_parameters(files, &names).await,
                TrialVerdict::Fails(why) => why,
            },
            Err(why) => why.clone(),
        };
        if !Certificates::are_users()? {
            return Err(io::Error::other(format!("PgBouncer does not start with pgherd's own settings: {why}")));
        }
        for files in Certificates::list_earlier(self.last.map(|last| &last.certificates))? {
            if let TrialVerdict::Works(names) = self.try_with(&none, &files).await? {
                return Ok(TrialFindings {
                    certificate_fault: Some(why),
                    ..self.choose_parameters(&files, &names).await?
                });
            }
        }
        Ok(TrialFindings { certificate_fault: Some(why), ..TrialFindings::default() })
    }

    /// Adds one parameter after the other. `names` are those that PgBouncer knows.
    async fn choose_parameters(&self, files: &Certificates, names: &[String]) -> io::Result<TrialFindings> {
        let mut record = ParameterRecord::default();
        for (name, wanted) in &self.listing.config.parameters {
            let own = self.last.and_then(|last| last.config.parameters.get(name));
            let earlier = own.into_iter().chain(self.listing.record.accepted.get(name)).filter(|it| *it != wanted);
            for value in [wanted].into_iter().chain(earlier) {
                record.accepted.insert(name.clone(), value.clone());
                if let TrialVerdict::Works(_) = self.try_with(&record.accepted, files).await? {
                    break;
                }
                record.accepted.remove(name);
                let fault = if names.contains(name) { ParameterFault::BadValue } else { ParameterFault::UnknownName };
                record.refused.insert(name.clone(), RefusedParameter { value: wanted.clone(), fault });
            }
        }
        Ok(self.accept(record, files))
    }

    fn accept(&self, parameters: ParameterRecord, files: &Certificates) -> TrialFindings {
        let accepted = Accepted { config: self.configure(&parameters.accepted), certificates: files.clone() };
        TrialFindings { accepted: Some(accepted), parameters, certificate_fault: None }
    }

    async fn try_with(&self, parameters: &BTreeMap<String, String>, files: &Certificates) -> io::Result<TrialVerdict> {
        try_settings(&self.folder, &self.configure(parameters), files).await
    }

    fn configure(&self, parameters: &BTreeMap<String, String>) -> PoolerConfig {
        PoolerConfig { parameters: parameters.clone(), ..self.listing.config.clone() }
    }
}
