//! Keeps a copy of the last usable certificate of a pooler's `tlsSecretRef`. A pod that runs keeps its certificate when the user's Secret
//! breaks, but a later pod would have none.

use kube::{Resource, ResourceExt};

use super::{Secrets, SecretsError, data_of};
use crate::{
    postgres_cluster::{
        build::{
            pooler::{kept_certificate_name, pooler_name},
            secrets::build_opaque_secret,
        },
        tls::{SERVER, SecretData, expiry::UsedCertificate, given::check_for_pooler},
        validate::ValidatedPooler,
    },
    telemetry::error_chain,
};

impl Secrets<'_> {
    /// Returns the user's certificate if the pooler has one, or the sentence that says why it can't be used.
    pub(super) async fn keep_pooler_certificate(
        &self,
        pooler: &ValidatedPooler,
    ) -> Result<Result<Option<UsedCertificate>, String>, SecretsError> {
        let Some(name) = &pooler.tls_secret else {
            self.keep_copy(pooler, SecretData::new()).await;
            return Ok(Ok(None));
        };
        match self.read_given(name).await?.and_then(|given| check_for_pooler(&given).map(|()| given)) {
            Ok(mut given) => {
                given.retain(|key, _| SERVER.contains(&key.as_str()));
                let used = UsedCertificate::of_leaf(name, &given, SERVER[0]);
                self.keep_copy(pooler, given).await;
                Ok(Ok(used))
            }
            Err(why) => Ok(Err(format!(
                "the Secret {name} of {}.tlsSecretRef can't be used: {why}. Until then the poolers present its last usable \
                 certificate, and don't start if there was none",
                pooler.field()
            ))),
        }
    }

    /// A quota may refuse the copy. That must not keep the operator from watching the cluster.
    async fn keep_copy(&self, pooler: &ValidatedPooler, data: SecretData) {
        if let Err(error) = self.write_copy(pooler, data).await {
            tracing::warn!(error = error_chain(&error), "failed to keep a copy of the pooler's certificate");
        }
    }

    /// The copy is deleted with the Deployment. If only `tlsSecretRef` is removed, it is emptied, because the operator may not delete Secrets.
    async fn write_copy(&self, pooler: &ValidatedPooler, data: SecretData) -> Result<(), SecretsError> {
        let Self { context, cluster } = *self;
        let deployment = context.stores.deployments.get(&cluster.namespace, &pooler_name(&cluster.name, pooler.target));
        let Some(owner) = deployment.and_then(|deployment| deployment.owner_ref(&())) else { return Ok(()) };
        let name = kept_certificate_name(&cluster.name, pooler.target);
        let live = self.context.client.get(&cluster.namespace, &name).await;
        let live = live.map_err(|source| SecretsError::Read { name: name.clone(), source: Box::new(source) })?;
        let is_current = live.as_ref().map(data_of).unwrap_or_default() == data;
        // Somebody else's Secret of that name stays as it is.
        let is_foreign =
            live.as_ref().is_some_and(|live| !live.owner_references().iter().any(|it| it.uid == owner.uid));
        if is_current || is_foreign {
            return Ok(());
        }
        let mut desired = build_opaque_secret(cluster, name, &data);
        desired.metadata.owner_references = Some(vec![owner]);
        self.put(live, false, desired).await
    }
}
