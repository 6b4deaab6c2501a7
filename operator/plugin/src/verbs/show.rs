//! The verbs that only look: the list, `status` and `explain`.

mod silence;

use std::{collections::BTreeSet, time::Duration};

use console::Term;
use kube::api::ListParams;
use tokio::time::sleep;

use self::silence::is_primary_silent;
use crate::{
    api::{CLUSTERS, LEASES},
    diagnosis::Diagnosis,
    error::{DONE, Error, Result},
    json::Fields,
    objects::{Cluster, Text},
    screens::{self, Style},
    session::Session,
    terminal, time,
    wait::{self, PAUSE},
};

/// A Lease that was renewed fewer seconds ago has a holder, or is about to get the next one.
const FRESH: i64 = 15;
/// An operator renews its Lease within this time.
const RENEWAL: Duration = Duration::from_secs(3);

pub(crate) async fn list(session: &Session, all_namespaces: bool) -> Result<i32> {
    let (here, all) = (&session.api.namespace, ListParams::default());
    let clusters = match session.api.within(if all_namespaces { "" } else { here }).list(CLUSTERS, &all).await {
        Err(Error::Forbidden(right)) if all_namespaces => {
            terminal::warn(&format!("You may not {right}; here is {here}."));
            session.api.list(CLUSTERS, &all).await?
        }
        outcome => outcome?,
    };
    let mut away = BTreeSet::new();
    for lease in clusters.iter().map(name_lease).collect::<BTreeSet<_>>() {
        away.extend(is_operator_away(session, lease).await?.then_some(lease));
    }
    let style = session.style();
    let mut diagnoses: Vec<_> = clusters
        .iter()
        .map(|cluster| Diagnosis::new(cluster, away.contains(name_lease(cluster)), &style.now))
        .collect();
    screens::sort(&mut diagnoses);
    if session.wants_json {
        session.print_object(&diagnoses.iter().map(|diagnosis| screens::summary(diagnosis, &style)).collect())?;
    } else if !diagnoses.is_empty() {
        terminal::print(&screens::list(&diagnoses, all_namespaces, &style).join("\n"))?;
    } else if all_namespaces {
        terminal::warn("No cluster found.");
    } else {
        terminal::warn(&format!("No cluster in namespace {here}. -A lists all namespaces."));
    }
    Ok(diagnoses.iter().map(Diagnosis::exit_code).max().unwrap_or(DONE))
}

pub(crate) async fn one(session: &Session, name: &str, draw: fn(&Diagnosis<'_>, &Style) -> Vec<String>) -> Result<i32> {
    let (cluster, is_away) = observe(session, name).await?;
    let is_silent = is_primary_silent(session, &cluster).await?;
    let style = session.style();
    let diagnosis = Diagnosis::new(&cluster, is_away, &style.now).with_silent_primary(is_silent);
    terminal::print(&match session.wants_json {
        true => format!("{:#}", screens::summary(&diagnosis, &style)),
        false => draw(&diagnosis, &style).join("\n"),
    })?;
    Ok(diagnosis.exit_code())
}

/// A terminal is redrawn. A pipe gets a screen, or a line of JSON, for each change.
pub(crate) async fn watch(session: &Session, name: &str) -> Result<i32> {
    let (begun, mut shown) = (session.style(), String::new());
    let watching = async {
        loop {
            let observed = async {
                let (cluster, is_away) = observe(session, name).await?;
                let is_silent = is_primary_silent(session, &cluster).await?;
                Ok::<_, Error>((cluster, is_away, is_silent))
            };
            let observed = observed.await;
            let style = session.style();
            let redraws = style.width.is_some() && !session.wants_json;
            let (content, screen) = match &observed {
                Ok((cluster, is_away, is_silent)) => {
                    let diagnosis = Diagnosis::new(cluster, *is_away, &style.now).with_silent_primary(*is_silent);
                    let draw = |style: &Style| match session.wants_json {
                        true => screens::summary(&diagnosis, style).to_string(),
                        false => screens::status(&diagnosis, style).join("\n"),
                    };
                    // In a pipe, an age that has grown is no change.
                    (draw(if redraws { &style } else { &begun }), Some(draw(&style)))
                }
                Err(error @ Error::Unreachable { .. }) if !shown.is_empty() => (error.to_string(), None),
                Err(_) => return observed.map(|_| DONE),
            };
            if content != shown {
                if redraws {
                    Term::stdout().clear_screen().map_err(|error| Error::Io("clear the screen".to_owned(), error))?;
                }
                match screen {
                    Some(screen) => terminal::print(&screen)?,
                    None => terminal::warn(&content),
                }
                shown = content;
            }
            sleep(PAUSE).await;
        }
    };
    wait::limit(session, watching).await
}

/// The cluster, and whether its operator is away.
pub(super) async fn observe(session: &Session, name: &str) -> Result<(Cluster, bool)> {
    let cluster = session.api.get(CLUSTERS, name).await?;
    let is_away = is_operator_away(session, name_lease(&cluster)).await?;
    Ok((cluster, is_away))
}

/// The Lease of the cluster's operator, as `namespace/name`.
fn name_lease(cluster: &Cluster) -> &str {
    cluster.status.operator.as_ref().map_or("", |operator| operator.lease.text())
}

/// False also where that can't be known: the role `view` may not read Leases.
async fn is_operator_away(session: &Session, lease: &str) -> Result<bool> {
    let Some((namespace, name)) = lease.split_once('/') else { return Ok(false) };
    let api = session.api.within(namespace);
    let renewed = match api.get(LEASES, name).await {
        Err(Error::Forbidden(_)) => return Ok(false),
        Err(Error::NotFound(_)) => return Ok(true),
        outcome => outcome?.time("spec.renewTime"),
    };
    if renewed.is_some_and(|renewed| time::age(renewed, &session.now()) < FRESH) {
        return Ok(false);
    }
    // This machine's clock may be ahead.
    sleep(RENEWAL).await;
    Ok(api.get(LEASES, name).await?.time("spec.renewTime") == renewed)
}
