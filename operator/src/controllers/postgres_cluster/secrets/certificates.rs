//! Writes `<cluster>-ca` and `<cluster>-tls`, with the certificates that the user gives. One that can't be used replaces nothing.

use jiff::Timestamp;
use pgherd_core::agent_api::paths::CLIENT_CA;
use pgherd_crds::{Reason, names};

use super::{Secrets, SecretsError, Secured, data_of};
use crate::{
    context::Context,
    controllers::postgres_cluster::{
        build::pooler::pooler_name,
        build::secrets::{build_ca_secret, build_tls_secret},
        given_certificate::{check_client_ca, check_for_pooler, check_given, needed_hosts, serves_given},
        problem::ApplyProblem,
        tls::{
            SecretData, ServerCertificate, TlsError, WantedCertificates, plan_certificates, read_identity,
            server_hosts, sign_by_other,
        },
        validate::ValidatedCluster,
    },
};

/// A Secret of the user's that can't be used.
struct Unusable {
    message: String,
    /// What it held before still serves.
    is_renewal: bool,
}

impl Secrets<'_> {
    /// Also returns why renewals can't be used.
    pub(super) async fn apply_certificates(&self, now: Timestamp) -> Result<(Secured, Vec<String>), SecretsError> {
        let cluster = self.cluster;
        let ca = self.read(&names::ca_secret(&cluster.name)).await?;
        let tls = self.read(&names::tls_secret(&cluster.name)).await?;
        let (ca_data, tls_data) = (ca.as_ref().map(data_of), tls.as_ref().map(data_of));
        let (server, of_server) = self.choose_certificate(tls_data.as_ref(), now).await?;
        let wanted = WantedCertificates {
            cluster: &cluster.name,
            namespace: &cluster.namespace,
            server,
            has_pooler: !cluster.poolers.is_empty(),
        };
        let mut planned = plan_certificates(&wanted, ca_data.as_ref(), tls_data.as_ref(), now)
            .map_err(|error| unusable_or_failed(cluster, error))?;
        let unusable =
            [of_server, self.choose_client_ca(&mut planned.tls).await?, self.check_pooler_certificate().await?];
        self.put(ca, ca_data.as_ref() == Some(&planned.ca), build_ca_secret(cluster, &planned.ca)).await?;
        self.put(tls, tls_data.as_ref() == Some(&planned.tls), build_tls_secret(cluster, &planned.tls)).await?;
        let (renewals, others): (Vec<_>, Vec<_>) = unusable.into_iter().flatten().partition(|found| found.is_renewal);
        let problem = others.first().map(|found| ApplyProblem::new(Reason::CertificateUnusable, &found.message));
        let renewals = renewals.into_iter().map(|found| found.message).collect();
        Ok((Secured { identity: read_identity(&planned.ca), problem }, renewals))
    }

    /// The server's certificate: the user's where there is one, and why that can't be used.
    async fn choose_certificate(
        &self,
        tls: Option<&SecretData>,
        now: Timestamp,
    ) -> Result<(ServerCertificate, Option<Unusable>), SecretsError> {
        let (context, cluster) = (self.context, self.cluster);
        let domain = &context.settings.cluster_domain;
        let poolers: Vec<String> =
            cluster.poolers.iter().map(|pooler| pooler_name(&cluster.name, pooler.target)).collect();
        let mut hosts = server_hosts(&cluster.name, &cluster.namespace, domain, &poolers);
        hosts.extend(cluster.alt_names.iter().cloned().chain(find_balanced_hosts(context, cluster)));
        let Some(name) = &cluster.tls_secret else {
            return Ok((self.make_certificate(tls, hosts, now).await?, None));
        };
        let needed = needed_hosts(&cluster.name, &cluster.namespace);
        Ok(match self.read_given(name).await?.and_then(|given| check_given(&given, &needed, now)) {
            Ok(given) => (ServerCertificate::Given(given), None),
            Err(why) => {
                let message = format!(
                    "the Secret {name} of spec.tls.secretRef can't be used: {why}. Until then servers keep the certificate that they have"
                );
                let is_renewal = tls.is_some_and(|tls| serves_given(tls, &needed, now));
                (ServerCertificate::Kept(hosts), Some(Unusable { message, is_renewal }))
            }
        })
    }

    /// Puts the user's CAs for clients into `tls`, or takes them out.
    async fn choose_client_ca(&self, tls: &mut SecretData) -> Result<Option<Unusable>, SecretsError> {
        let Some(name) = &self.cluster.client_ca_secret else {
            tls.remove(CLIENT_CA);
            return Ok(None);
        };
        let checked = self.read_given(name).await?.and_then(|given| check_client_ca(&given, tls));
        Ok(checked.map(|file| tls.insert(CLIENT_CA.to_owned(), file)).err().map(|why| Unusable {
            message: format!("the Secret {name} of spec.tls.clientCaSecretRef can't be used: {why}. Until then servers trust the CAs that they have"),
            is_renewal: tls.contains_key(CLIENT_CA),
        }))
    }

    /// Poolers that run keep the certificate that they have, so a bad one would show only at their next start.
    async fn check_pooler_certificate(&self) -> Result<Option<Unusable>, SecretsError> {
        for pooler in &self.cluster.poolers {
            let Some(name) = &pooler.tls_secret else { continue };
            if let Err(why) = self.read_given(name).await?.and_then(|given| check_for_pooler(&given)) {
                let field = pooler.field();
                let message = format!(
                    "the Secret {name} of {field}.tlsSecretRef can't be used: {why}. No pooler can start until that is corrected"
                );
                return Ok(Some(Unusable { message, is_renewal: false }));
            }
        }
        Ok(None)
    }

    /// Clients of a cluster whose databases come here trust its CA, and know its names.
    async fn make_certificate(
        &self,
        tls: Option<&SecretData>,
        mut hosts: Vec<String>,
        now: Timestamp,
    ) -> Result<ServerCertificate, SecretsError> {
        let (cluster, domain) = (self.cluster, &self.context.settings.cluster_domain);
        let Some(source) = &cluster.migrates_from else { return Ok(ServerCertificate::Made(hosts)) };
        let Some(ca) = self.read_other(&names::ca_secret(source)).await? else {
            return Ok(ServerCertificate::Made(hosts));
        };
        hosts.extend(server_hosts(source, &cluster.namespace, domain, &[]));
        let signed = sign_by_other(&ca, tls, &cluster.name, &hosts, now).map_err(SecretsError::Certificates)?;
        Ok(ServerCertificate::Given(signed))
    }

    async fn read_given(&self, name: &str) -> Result<Result<SecretData, String>, SecretsError> {
        Ok(self.read_other(name).await?.ok_or_else(|| "it does not exist".to_owned()))
    }
}

/// Names and addresses that load balancers have for the cluster's Services.
fn find_balanced_hosts(context: &Context, cluster: &ValidatedCluster) -> Vec<String> {
    let services =
        [names::rw_service(&cluster.name), names::ro_service(&cluster.name), names::r_service(&cluster.name)];
    let live = services.iter().filter_map(|name| context.stores.services.get(&cluster.namespace, name));
    let points = live.filter_map(|service| service.status.clone()?.load_balancer?.ingress);
    points.flatten().flat_map(|point| [point.hostname, point.ip]).flatten().collect()
}

fn unusable_or_failed(cluster: &ValidatedCluster, error: TlsError) -> SecretsError {
    match error {
        TlsError::UnusableCa { .. } => SecretsError::Blocked(ApplyProblem {
            reason: Reason::UnusableCertificateAuthority,
            message: format!("the Secret {} cannot be used: {error}", names::ca_secret(&cluster.name)),
        }),
        TlsError::Generate(_) => SecretsError::Certificates(error),
    }
}
