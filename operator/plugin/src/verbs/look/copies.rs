//! Connects a runner to the copies that a command has named, and to no others.
//!
//! A pod's name can pass to the pod of another copy at any time. But a login or a tunnel stays with the copy for which it was made.
//! So it is enough to compare the copy's UID once that exists.

use futures::future::try_join_all;
use pgherd_crds::names::keys;
use pgherd_loader::protocol::READERS_PREFIX;

use super::{
    checks::choose_pods,
    link::{CopyEndpoint, Link},
    runner::Runner,
};
use crate::{
    api::{CLUSTERS, PODS},
    error::{Error, Result},
    exec::{EXEC, Instance},
    json::Fields,
    objects::Cluster,
    session::Session,
};

/// Starts a runner in the primary of the `cluster`, and returns it with a link for each of the `copies`.
pub(super) async fn connect(
    session: &Session,
    cluster: &Cluster,
    copies: &[&Cluster],
    allows_tunnel: bool,
) -> Result<(Runner, Vec<Link>)> {
    let (mut primary, mut sources) = (Instance { session, pod: "" }, Vec::new());
    for copy in copies {
        let (from, into) = choose_pods(copy, cluster)?;
        tokio::try_join!(session.api.require("create", EXEC, from), session.api.require("create", EXEC, into))?;
        primary.pod = into;
        sources.push(Instance { session, pod: from });
    }
    let link = async |(copy, source): (&&Cluster, &Instance<'_>)| {
        let endpoint = find_endpoint(copy, source).await?;
        Link::open((&primary, source), copy.name(), endpoint, allows_tunnel).await
    };
    let connect = async {
        let runner = Runner::start(&primary, &Vec::from_iter(&sources)).await?;
        Ok((runner, try_join_all(copies.iter().zip(&sources).map(link)).await?))
    };
    let connected = connect.await;
    // A copy that is gone also explains a failure best.
    require_unchanged(session, copies).await.and(connected)
}

/// Refuses to go on if another command has deleted or replaced one of these copies.
pub(super) async fn require_unchanged(session: &Session, copies: &[&Cluster]) -> Result<()> {
    for copy in copies {
        require_same(session.api.find(CLUSTERS, copy.name()).await?.as_ref(), copy)?;
    }
    Ok(())
}

/// A copy's name alone says nothing about its moment.
pub(super) fn require_same(found: Option<&Cluster>, named: &Cluster) -> Result<()> {
    let what = match found {
        Some(found) if found.metadata.uid == named.metadata.uid && shows_same_moment(found, named) => return Ok(()),
        Some(_) => "replaced",
        None => "deleted",
    };
    Err(Error::Refused(format!("somebody has {what} {} meanwhile. Repeat the command.", named.name())))
}

pub(super) fn shows_same_moment(look: &Cluster, wanted: &Cluster) -> bool {
    let [shown, wanted] =
        [look, wanted].map(|copy| copy.recovery().map(|it| (&it.from.system_id, it.timeline, &it.target)));
    shown == wanted
}

/// The role whose members a temporary copy admits.
pub(super) fn find_readers(copy: &Cluster) -> Option<&str> {
    let group = copy.json.items("spec.postgresql.pgHba").first()?.text("user").strip_prefix('+')?;
    (group.starts_with(READERS_PREFIX) && copy.spec.keep_for().is_some()).then_some(group)
}

async fn find_endpoint(copy: &Cluster, instance: &Instance<'_>) -> Result<Option<CopyEndpoint>> {
    let Some(group) = find_readers(copy).map(String::from) else { return Ok(None) };
    let host = instance.session.api.get(PODS, instance.pod).await?.text("status.podIP").to_owned();
    Ok(Some(CopyEndpoint { host, port: 5432, is_encrypted: true, group, rule: describe_rule(copy) }))
}

fn describe_rule(copy: &Cluster) -> String {
    let [from, to] =
        [copy.source(), copy.name()].map(|name| format!("the pods with the label {}={name}", keys::CLUSTER));
    if copy.json.at("spec.networkPolicy.enabled") == false {
        format!("Your NetworkPolicies must allow both egress and ingress on TCP port 5432, from {from} to {to}.")
    } else {
        format!("Your NetworkPolicies must allow egress on TCP port 5432, from {from} to {to}.")
    }
}
