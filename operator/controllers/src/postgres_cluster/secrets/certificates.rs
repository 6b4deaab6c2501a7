//! Writes `<cluster>-ca` and `<cluster>-tls`, with the certificates that the user gives, and notes when each certificate expires.

use jiff::Timestamp;
use pgherd_core::agent_api::paths::CLIENT_CA;
use pgherd_crds::{Reason, names, v1alpha1::postgres_cluster::CaReplacementStatus};

use super::{
    Secrets, SecretsError, Secured, data_of,
    replacement::{Wait, describe},
};
use crate::{
    context::Context,
    postgres_cluster::{
        build::{
            pooler::pooler_name,
            relay::list_relay_services,
            secrets::{build_ca_secret, build_tls_secret},
        },
        problem::ApplyProblem,
        tls::{
            Certificates, SERVER, SecretData, ServerCertificate, TlsError, WantedCertificates,
            choice::{CertificateVerdict, Choice, choose_certificate},
            expiry::{InUse, UsedCertificate, list_own},
            given::{check_client_ca, needed_hosts},
            plan_certificates, read_identity,
            replacement::{ReplacementStage, advance, take_request},
            server_hosts, sign_by_other,
        },
        validate::ValidatedCluster,
    },
    telemetry::error_chain,
};

/// What the status says of the certificates.
#[derive(Debug, Default)]
pub struct CertificatesReport {
    /// Sorted by Secret and key.
    pub used: Vec<UsedCertificate>,
    /// The certificate of `spec.tls.secretRef` has expired or is about to, and pgherd's own stands in.
    pub has_fallback: bool,
    /// Why a certificate of the user's can't be used, while the one before it still serves.
    pub unused_renewals: Vec<String>,
    /// The last replacement of the CA, with a reason while it is under way.
    pub replacement: Option<(CaReplacementStatus, Option<Reason>)>,
}

/// What one look at the certificates has found so far.
#[derive(Default)]
struct Findings {
    report: CertificatesReport,
    /// Why Secrets of the user's can't be used. Nothing that they held before serves in their place.
    unusable: Vec<String>,
    /// The instances present the certificate that is in the user's Secret.
    presents_given: bool,
    /// The file with the CAs for clients could not be renewed, so it may lack the cluster's own.
    has_stale_client_ca: bool,
}

impl Secrets<'_> {
    pub(super) async fn apply_certificates(
        &self,
        now: Timestamp,
    ) -> Result<(Secured, CertificatesReport), SecretsError> {
        let cluster = self.cluster;
        let (ca_name, tls_name) = (names::ca_secret(&cluster.name), names::tls_secret(&cluster.name));
        let (ca, tls) = (self.read(&ca_name).await?, self.read(&tls_name).await?);
        let (ca_data, tls_data) = (ca.as_ref().map(data_of), tls.as_ref().map(data_of));
        let mut asked = ca_data.clone();
        if let Some((ca, request)) =
            asked.as_mut().zip(cluster.requests.replace_ca.as_deref()).filter(|_| !cluster.suspended)
        {
            take_request(ca, request, &format!("{}/{}", cluster.namespace, cluster.name), now)
                .map_err(SecretsError::Certificates)?;
        }
        let (mut planned, mut found) = self.plan(asked.as_ref(), tls_data.as_ref(), now).await?;
        let is_written = ca_data.as_ref() == Some(&planned.ca) && tls_data.as_ref() == Some(&planned.tls);
        let wait = match ReplacementStage::of(&planned.ca).filter(|_| is_written) {
            Some(_) if found.has_stale_client_ca => {
                Some(Wait::For("a usable Secret in spec.tls.clientCaSecretRef".to_owned()))
            }
            Some(stage) => self.find_wait(stage, &planned).await,
            None => Some(Wait::for_pods()),
        };
        if wait.is_none() {
            advance(&mut planned.ca);
            tracing::info!(stage = ?ReplacementStage::of(&planned.ca), "the replacement of the CA advances");
            (planned, found) = self.plan(Some(&planned.ca), Some(&planned.tls), now).await?;
        }
        self.put(ca, ca_data.as_ref() == Some(&planned.ca), build_ca_secret(cluster, &planned.ca)).await?;
        self.put(tls, tls_data.as_ref() == Some(&planned.tls), build_tls_secret(cluster, &planned.tls)).await?;

        let Findings { mut report, mut unusable, presents_given, .. } = found;
        for pooler in &cluster.poolers {
            match self.keep_pooler_certificate(pooler).await? {
                Ok(used) => report.used.extend(used),
                Err(why) => unusable.push(why),
            }
        }
        report.replacement = describe(&planned.ca, wait.unwrap_or_else(Wait::for_pods));
        let in_use = InUse { server: !presents_given, pooler: !cluster.poolers.is_empty() };
        report.used.extend(list_own(&planned, [&ca_name, &tls_name], in_use));
        report.used.extend(self.read_store_authorities().await);
        // Several fields may name the same Secret.
        report.used.sort_by_key(|used| (used.secret.clone(), used.key, used.validity.until));
        report.used.dedup_by_key(|used| (used.secret.clone(), used.key));
        let problem = unusable.first().map(|message| ApplyProblem::new(Reason::CertificateUnusable, message));
        Ok((Secured { identity: read_identity(&planned.ca), problem }, report))
    }

    async fn plan(
        &self,
        ca: Option<&SecretData>,
        tls: Option<&SecretData>,
        now: Timestamp,
    ) -> Result<(Certificates, Findings), SecretsError> {
        let (cluster, mut found) = (self.cluster, Findings::default());
        let wanted = WantedCertificates {
            cluster: &cluster.name,
            namespace: &cluster.namespace,
            server: self.choose_server(tls, now, &mut found).await?,
            has_pooler: !cluster.poolers.is_empty(),
        };
        let mut planned =
            plan_certificates(&wanted, ca, tls, now).map_err(|error| unusable_or_failed(cluster, error))?;
        self.choose_client_ca(&mut planned.tls, &mut found).await?;
        Ok((planned, found))
    }

    /// The certificate that the instances are to present.
    async fn choose_server(
        &self,
        tls: Option<&SecretData>,
        now: Timestamp,
        found: &mut Findings,
    ) -> Result<ServerCertificate, SecretsError> {
        let (context, cluster) = (self.context, self.cluster);
        let domain = &context.settings.cluster_domain;
        let poolers = cluster.poolers.iter().map(|pooler| pooler_name(&cluster.name, pooler.target));
        let proxies = Vec::from_iter(poolers.chain(list_relay_services(cluster).into_iter().map(|(name, _)| name)));
        let mut hosts = server_hosts(&cluster.name, &cluster.namespace, domain, &proxies);
        hosts.extend(cluster.alt_names.iter().cloned().chain(find_balanced_hosts(context, cluster)));
        let Some(name) = &cluster.tls_secret else { return self.make_certificate(tls, hosts, now).await };
        let (given, needed) = (self.read_given(name).await?, needed_hosts(&cluster.name, &cluster.namespace));
        let Choice { server, verdict, validity } =
            choose_certificate(given.as_ref().map_err(String::clone), tls, &needed, hosts, now);
        let explain = |why: String, meanwhile: &str| {
            format!(
                "the Secret {name} of spec.tls.secretRef can't be used: {why}. Until then the instances {meanwhile}"
            )
        };
        match verdict {
            CertificateVerdict::Presented => found.presents_given = true,
            CertificateVerdict::Expired => found.report.has_fallback = true,
            CertificateVerdict::BadRenewal(why) => {
                found.report.unused_renewals.push(explain(why, "keep the certificate that they have"));
                return Ok(server);
            }
            CertificateVerdict::Unusable(why) => {
                found.unusable.push(explain(why, "present pgherd's own certificate"));
                return Ok(server);
            }
        }
        let leaf = validity.map(|validity| UsedCertificate { secret: name.clone(), key: SERVER[0], validity });
        let authority = given.ok().and_then(|given| UsedCertificate::of_authority(name, &given));
        found.report.used.extend(leaf.into_iter().chain(authority));
        Ok(server)
    }

    /// Puts the user's CAs for clients into `tls`, or takes them out.
    async fn choose_client_ca(&self, tls: &mut SecretData, found: &mut Findings) -> Result<(), SecretsError> {
        let Some(name) = &self.cluster.client_ca_secret else {
            tls.remove(CLIENT_CA);
            return Ok(());
        };
        match self.read_given(name).await?.and_then(|given| Ok((check_client_ca(&given, tls)?, given))) {
            Ok((file, given)) => {
                tls.insert(CLIENT_CA.to_owned(), file);
                found.report.used.extend(UsedCertificate::of_authority(name, &given));
            }
            Err(why) => {
                let is_renewal = tls.contains_key(CLIENT_CA);
                found.has_stale_client_ca = is_renewal;
                let messages = if is_renewal { &mut found.report.unused_renewals } else { &mut found.unusable };
                messages.push(format!(
                    "the Secret {name} of spec.tls.clientCaSecretRef can't be used: {why}. Until then servers trust the CAs that they have"
                ));
            }
        }
        Ok(())
    }

    /// The private CAs of the object stores. Only their expiry is of interest, so one that can't be read stops nothing.
    async fn read_store_authorities(&self) -> Vec<UsedCertificate> {
        let cluster = self.cluster;
        let stores = cluster.store.iter().chain(&cluster.recovery_store);
        let names: Vec<&String> =
            stores.filter_map(|store| store.ca_secret.as_ref()).chain(&cluster.mirror_ca_secret).collect();
        let mut authorities = Vec::new();
        for name in names {
            match self.read_other(name).await {
                Ok(data) => authorities.extend(data.and_then(|data| UsedCertificate::of_authority(name, &data))),
                Err(error) => tracing::warn!(error = error_chain(&error), "failed to read the CA of an object store"),
            }
        }
        authorities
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

    pub(super) async fn read_given(&self, name: &str) -> Result<Result<SecretData, String>, SecretsError> {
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
