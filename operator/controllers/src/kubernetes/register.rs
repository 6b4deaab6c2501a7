//! Reads and writes the registers of clusters for the operator: what it puts into a Lease besides the register. The register
//! itself is read and written as by agents, in [`pgherd_protocol::lease`]. It decides nothing.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::{
    api::coordination::v1::Lease,
    apimachinery::pkg::apis::meta::v1::{MicroTime, OwnerReference},
};
use kube::api::{ObjectMeta, PostParams};
use pgherd_core::{
    agent_api::Timings,
    cluster::register::{Register, holder_identity},
};
use pgherd_crds::names::{MANAGER, keys};
use pgherd_protocol::lease::{RegisterError, StoredRegister, insert_register, parse_lease};

use super::client::{Answer, ApiClient};

/// What became of a write.
#[derive(Clone, Debug)]
pub enum WriteOutcome {
    /// Written; this is what the Lease holds now.
    Written(Box<StoredRegister>),
    /// Somebody else was faster: nothing was written. Read again and decide again.
    Conflict,
}

/// The registers of one namespace.
#[derive(Clone)]
pub struct RegisterClient {
    client: ApiClient,
    namespace: String,
}

impl RegisterClient {
    /// A client for the registers of this namespace.
    #[must_use]
    pub fn new(client: ApiClient, namespace: &str) -> Self {
        Self { client, namespace: namespace.to_owned() }
    }

    /// Reads the register of a cluster; None when there is no Lease.
    ///
    /// # Errors
    /// [`RegisterError::Malformed`] when there is a Lease without a readable register, or the API server's error.
    pub async fn read(&self, cluster: &str) -> Result<Option<StoredRegister>, RegisterError> {
        self.client.get(&self.namespace, cluster).await?.map(parse_lease).transpose()
    }

    /// Creates the Lease. Fails with [`WriteOutcome::Conflict`] when there is one already.
    pub async fn create(&self, lease: Lease) -> Result<WriteOutcome, RegisterError> {
        outcome(self.client.create(&self.place(lease), &PostParams::default()).await)
    }

    /// Adds the owner to the Lease that was read, whether or not it was renewed since.
    pub async fn adopt(
        &self,
        cluster: &str,
        read: &StoredRegister,
        owner: &OwnerReference,
    ) -> Result<WriteOutcome, RegisterError> {
        let ObjectMeta { uid, owner_references, .. } = &read.lease.metadata;
        let owners: Vec<_> = owner_references.iter().flatten().chain([owner]).collect();
        let patch = serde_json::json!({"metadata": {"uid": uid, "ownerReferences": owners}});
        outcome(self.client.merge(&self.namespace, cluster, patch).await)
    }

    /// Replaces what was read. The LSN of the holder is kept until the next holder writes its own.
    pub async fn replace(
        &self,
        cluster: &str,
        read: &StoredRegister,
        register: &Register,
        timings: &Timings,
    ) -> Result<WriteOutcome, RegisterError> {
        let mut lease = render_lease(read.lease.clone(), Some(&read.view.register), register, timings)?;
        lease.metadata.name = Some(cluster.to_owned());
        outcome(self.client.replace(&self.place(lease), &PostParams::default()).await)
    }

    fn place(&self, mut lease: Lease) -> Lease {
        lease.metadata.namespace = Some(self.namespace.clone());
        lease
    }
}

/// The Lease of a new cluster, with the user's `labels` beside pgherd's own.
pub fn build_lease(
    owner: &OwnerReference,
    labels: &BTreeMap<String, String>,
    timings: &Timings,
) -> Result<Lease, RegisterError> {
    let own = [(keys::CLUSTER, owner.name.as_str()), (keys::MANAGED_BY, MANAGER)];
    let metadata = ObjectMeta {
        name: Some(owner.name.clone()),
        labels: Some(
            labels.clone().into_iter().chain(own.map(|(key, value)| (key.to_owned(), value.to_owned()))).collect(),
        ),
        owner_references: Some(vec![owner.clone()]),
        ..ObjectMeta::default()
    };
    render_lease(Lease { metadata, ..Lease::default() }, None, &Register::default(), timings)
}

/// A lost Lease is a conflict as well: what was read is not there any more.
fn outcome(written: kube::Result<Answer<Lease>>) -> Result<WriteOutcome, RegisterError> {
    match written.and_then(|answer| answer.read()).map_err(RegisterError::from) {
        Ok(lease) => Ok(WriteOutcome::Written(Box::new(parse_lease(lease)?))),
        Err(RegisterError::Conflict | RegisterError::NotFound) => Ok(WriteOutcome::Conflict),
        Err(error) => Err(error),
    }
}

/// Puts the register into the annotation, and into the fields that people see with `kubectl get lease`. The holder and
/// its times change only with the grant: between grants they belong to the holder.
fn render_lease(
    mut lease: Lease,
    before: Option<&Register>,
    register: &Register,
    timings: &Timings,
) -> Result<Lease, RegisterError> {
    insert_register(&mut lease, register)?;
    let spec = lease.spec.get_or_insert_default();
    spec.lease_duration_seconds = i32::try_from(timings.take_over_ms.div_ceil(1_000)).ok();
    spec.lease_transitions = i32::try_from(register.term.0).ok();
    let granted = before.is_none_or(|before| before.term != register.term || before.holder != register.holder);
    if granted {
        spec.holder_identity = register.holder.as_ref().map(holder_identity);
        let time = register.holder.as_ref().map(|_| MicroTime(Timestamp::now()));
        spec.acquire_time.clone_from(&time);
        spec.renew_time = time;
    }
    Ok(lease)
}

/// A register as if it had been read, for tests of what is decided on it.
#[cfg(test)]
pub(crate) fn stored_for_test(
    register: &Register,
    version: &str,
    lsn: pgherd_core::postgres::lsn::Lsn,
    created_at: Timestamp,
) -> StoredRegister {
    use pgherd_core::cluster::register::{LeaseView, Position};
    let view = LeaseView { register: register.clone(), version: version.to_owned(), position: Position::end(lsn) };
    StoredRegister { view, created_at: Some(created_at), lease: Lease::default() }
}

#[cfg(test)]
mod tests {
    use std::{convert::Infallible, future::ready};

    use kube::{Client, client::Body};
    use pgherd_core::cluster::register::{Holder, LSN_ANNOTATION, REGISTER_ANNOTATION, Term};
    use serde_json::json;

    use super::*;

    const RENEWED: MicroTime = MicroTime(Timestamp::UNIX_EPOCH);

    fn held(term: u64, pod: &str) -> Register {
        let holder =
            Holder { pod: pod.into(), pod_uid: "uid".into(), boot_nonce: String::new(), address: None, member: None };
        Register { term: Term(term), seal_term: Term(term), holder: Some(holder), ..Register::default() }
    }

    /// What comes after a Lease that `shop-0` holds in term 1 and has renewed.
    fn render_next(register: &Register) -> Lease {
        let (before, timings) = (held(1, "shop-0"), Timings::default());
        let mut lease = render_lease(Lease::default(), None, &before, &timings).unwrap();
        lease.spec.as_mut().unwrap().renew_time = Some(RENEWED);
        lease.metadata.resource_version = Some("7".to_owned());
        lease.metadata.annotations.as_mut().unwrap().insert(LSN_ANNOTATION.to_owned(), "0/10".to_owned());
        let next = render_lease(lease, Some(&before), register, &timings).unwrap();
        let view = parse_lease(next.clone()).unwrap().view;
        assert_eq!((&view.register, view.version.as_str(), view.position.flushed.0), (register, "7", 16));
        next
    }

    #[test]
    fn sealing_leaves_the_holders_renewal_alone() {
        let spec = render_next(&Register { seal_term: Term(2), ..held(1, "shop-0") }).spec.unwrap();
        assert_eq!((spec.holder_identity.as_deref(), spec.renew_time), (Some("shop-0/uid/"), Some(RENEWED)));
    }

    #[test]
    fn people_see_in_the_lease_who_claimed_which_term_and_when() {
        let spec = render_next(&held(3, "shop-1")).spec.unwrap();
        assert_eq!(spec.holder_identity.as_deref(), Some("shop-1/uid/"));
        assert_eq!((spec.lease_transitions, spec.lease_duration_seconds), (Some(3), Some(12)));
        assert!(spec.renew_time > Some(RENEWED) && spec.acquire_time == spec.renew_time);
    }

    #[tokio::test]
    async fn a_damaged_register_is_an_error_and_not_a_missing_one() {
        for (register, lsn) in [("{\"term\":2,\"sealTerm\":1}", "0/10"), ("{\"term\":2,\"sealTerm\":2}", "16")] {
            let annotations = json!({REGISTER_ANNOTATION: register, LSN_ANNOTATION: lsn});
            let lease = json!({"metadata": {"name": "shop", "resourceVersion": "7", "annotations": annotations}});
            let service = tower::service_fn(move |_: http::Request<Body>| {
                ready(Ok::<_, Infallible>(http::Response::new(Body::from(lease.to_string().into_bytes()))))
            });
            let client = ApiClient::new(Client::new(service, "web"), Default::default(), Default::default());
            let read = RegisterClient::new(client, "web").read("shop").await;
            assert!(matches!(read, Err(RegisterError::Malformed { .. })), "{read:?}");
        }
    }
}
