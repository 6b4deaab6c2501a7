//! Carries the drawn steps out. It claims nothing.

use std::time::Duration;

use pgherd_e2e::{
    Result,
    cluster::{OPERATOR_NAMESPACE, TIMEOUT},
    containers::{self, Kind},
    kubectl::kubectl,
    operators,
    store_faults::{Rule, StoreFault, StoreProxy},
    wait::{Polled, until},
};
use serde_json::{Value, json};

use super::{
    draw::{Change, Fault, Step},
    trial::{NAME, Trial, phase_of},
};
use crate::shortages::{self, OTHER_CLASS};

/// What [`Change::Parameter`] sets.
pub(super) const MAX_CONNECTIONS: &str = "123";
/// How long a step waits for its moment. The other change or the fault may keep that moment from coming.
const MOMENT: Duration = Duration::from_secs(30);

impl Trial {
    pub(super) async fn take(&self, step: Step) -> Result<()> {
        match step {
            Step::Ask(change) => {
                self.wanted.borrow_mut().push(change);
                self.cluster.patch(json!({"spec": self.build_patch(change, true)})).await
            }
            Step::Await(change) => {
                self.await_moment(async || self.is_under_way(change).await).await;
                Ok(())
            }
            Step::TakeBack(change) => self.take_back(change).await,
            Step::Inject(fault) => self.inject(fault).await,
            Step::Lose(loss) => self.lose_archive(loss).await,
            Step::Add => self.add().await,
            Step::Demote => {
                self.inject(Fault::NoStore).await?;
                self.patch_and_await_operator(json!({"retired": true, "instances": 0})).await
            }
            Step::StayInService => self.stay_in_service().await,
            Step::Heal if self.draw.has(Step::Inject(Fault::NoStore)) => self.require_proxy()?.heal().await,
            Step::Heal => shortages::heal(&self.cluster.namespace).await,
        }
    }

    fn require_proxy(&self) -> Result<&StoreProxy> {
        Ok(self.proxy.as_ref().ok_or("there is no proxy")?)
    }

    async fn stay_in_service(&self) -> Result<()> {
        let instances = if self.wants(Change::Hibernation) { 0 } else { self.draw.instances };
        self.patch_and_await_operator(json!({"retired": null, "instances": instances})).await?;
        // If the store's outage is also the drawn fault, a later step ends it.
        if !self.draw.has(Step::Inject(Fault::NoStore)) {
            self.require_proxy()?.heal().await?;
        }
        Ok(())
    }

    async fn patch_and_await_operator(&self, spec: Value) -> Result<()> {
        self.cluster.patch(json!({"spec": spec})).await?;
        until("the operator to see the spec", TIMEOUT, async || {
            let object = self.cluster.object().await?;
            let seen = object.status.and_then(|status| status.observed_generation);
            Ok(if seen == object.metadata.generation {
                Polled::Done(())
            } else {
                Polled::NotYet(format!("generation {seen:?}"))
            })
        })
        .await
    }

    /// The part of the spec with the change, or without it.
    fn build_patch(&self, change: Change, on: bool) -> Value {
        match change {
            Change::Upgrade => json!({"version": if on { 17 } else { 15 }, "updates": {"majorVersion": "InPlace"}}),
            Change::Migration => json!({"migration": {"writes": if on { "Here" } else { "Source" }}}),
            Change::Restore => {
                json!({"restore": on.then(|| json!({"id": "drawn", "target": {"time": self.point.time}}))})
            }
            Change::Hibernation => json!({"instances": if on { 0 } else { self.draw.instances }}),
            Change::StorageClass => {
                json!({"storage": {"storageClassName": if on { OTHER_CLASS } else { "local-path" }}})
            }
            Change::WalVolume => json!({"walStorage": {"size": "1Gi"}}),
            Change::Parameter => {
                json!({"postgresql": {"parameters": {"max_connections": on.then_some(MAX_CONNECTIONS)}}})
            }
            Change::BadImage => json!({"image": on.then_some("localhost/pgherd-busybox:1")}),
        }
    }

    async fn take_back(&self, change: Change) -> Result<()> {
        let status = self.cluster.status().await?;
        if change == Change::Upgrade && matches!(phase_of(&status, change).0, "Starting" | "Completed") {
            self.note("left out: by now it would ask to drop what was written since the upgrade");
            return Ok(());
        }
        self.wanted.borrow_mut().retain(|wanted| *wanted != change);
        self.cluster.patch(json!({"spec": self.build_patch(change, false)})).await
    }

    async fn await_moment(&self, has_come: impl AsyncFn() -> Result<bool>) {
        let look = async || Ok(if has_come().await? { Polled::Done(()) } else { Polled::NotYet("not yet".to_owned()) });
        if let Err(error) = until("the step's moment", MOMENT, look).await {
            self.note(&error.to_string());
        }
    }

    async fn is_under_way(&self, change: Change) -> Result<bool> {
        let status = self.cluster.status().await?;
        let phase = phase_of(&status, change).0;
        // Nothing more happens before it wakes.
        let sleeps = self.wants(Change::Hibernation) && phase_of(&status, Change::Hibernation).0 == "Hibernated";
        // These two end only when the user says so.
        let is_held = (self.draw.asks(Change::Migration) || self.wants(Change::BadImage))
            && status.changes.as_ref().is_some_and(|changes| changes.waiting.contains(&format!("{change:?}")));
        Ok(sleeps
            || is_held
            || match change {
                Change::Upgrade | Change::Restore | Change::Migration => !matches!(phase, "" | "Pending" | "Checking"),
                Change::Hibernation => false,
                _ => status.rollout.is_some_and(|rollout| rollout.started_at.is_some()),
            })
    }

    async fn inject(&self, fault: Fault) -> Result<()> {
        let (namespace, primary) = (self.cluster.namespace.as_str(), self.primary.borrow().clone());
        let delete = async |which: &str| {
            kubectl(namespace, &["delete", "pod", which, "--ignore-not-found", "--wait=false"]).await.map(drop)
        };
        match fault {
            Fault::PrimaryDeleted => delete(&primary).await,
            Fault::AllDeleted => delete(&format!("--selector=pgherd.dev/cluster={NAME}")).await,
            Fault::PostgresKilled | Fault::ContainerKilled => {
                let kinds = [if fault == Fault::PostgresKilled { Kind::Postmaster } else { Kind::Supervisor }];
                // In the middle of a change there may be none: then the next one dies.
                let kill =
                    async || containers::of_pod(namespace, &primary)?.signal("KILL", &kinds).await.map(|()| true);
                self.await_moment(kill).await;
                Ok(())
            }
            Fault::Quota => {
                shortages::refuse_pods(namespace).await?;
                delete(&format!("{NAME}-{}", self.draw.instances - 1)).await
            }
            Fault::NoNode => {
                shortages::close_nodes(namespace).await?;
                delete(&primary).await
            }
            Fault::NoStore => self.require_proxy()?.inject(&[Rule::always(StoreFault::Down)]).await,
            Fault::OperatorKilled => {
                until("a leading operator to kill", TIMEOUT, async || {
                    let leader = containers::of_pod(OPERATOR_NAMESPACE, &operators::leader().await?)?;
                    leader.signal("KILL", &[Kind::Supervisor]).await.map(Polled::Done)
                })
                .await
            }
        }
    }
}
