//! `take-over`: promotes a standby. In a planned move it first retires the source, and carries the token.

mod checks;
mod progress;

use serde_json::{Value, json};

use self::{
    checks::{check_pair, check_standby, describe_reached, find_reached},
    progress::{judge_promotion, judge_retirement},
};
use super::gitops::refuse_if_managed;
use crate::{
    api::{Api, CLUSTERS},
    cli::{Change, Connection, TakeOver},
    error::Result,
    json::Fields,
    request::{Demand, Request},
    session::Session,
    terminal, time, wait,
};

pub(crate) async fn run(session: &Session, call: &TakeOver) -> Result<i32> {
    let (change, now) = (&call.change, session.now());
    let standby = session.api.get(CLUSTERS, &change.name).await?;
    check_standby(&standby)?;
    let demand = match (&call.handover, &call.reached) {
        (Some(token), _) => Demand::Handover(token.trim().to_owned()),
        (None, Some(text)) => Demand::Reached(time::parse_moment("--reached", "", text, &now)?),
        (None, None) if call.from_context.is_some() || call.from_namespace.is_some() => {
            return run_move(session, change, &standby, &connect_source(session, call).await?).await;
        }
        (None, None) => Demand::Reached(find_reached(&standby)?),
    };
    promote_after_consent(session, change, &standby, demand).await
}

async fn connect_source(session: &Session, call: &TakeOver) -> Result<Api> {
    let own = session.connection.clone();
    let context = call.from_context.clone().or(own.context);
    let namespace = call.from_namespace.clone().or(own.namespace);
    Api::connect(&Connection { context, namespace, ..own }).await
}

/// Everything that can be checked is checked before the source stops. A move that was interrupted goes on where it is.
async fn run_move(session: &Session, change: &Change, standby: &Value, source_api: &Api) -> Result<i32> {
    let source = source_api.get(CLUSTERS, standby.text("spec.bootstrap.recovery.from.cluster")).await?;
    if let Some(token) = source.given("status.handover") {
        return promote_after_consent(session, change, standby, Demand::Handover(token.to_owned())).await;
    }
    check_pair(&source, standby)?;
    let retire = Request::Retire { instances: source.number("spec.instances").unwrap_or_default() };
    let is_retiring = retire.is_open(&source);
    let later = Request::Promote(Demand::Handover("TOKEN".to_owned()));
    if !is_retiring {
        retire.check(&source)?;
    }
    if change.dry_run {
        let patches = json!({"source": retire.build_patch(&source), "standby": later.build_patch(standby)});
        return session.print_object(&patches);
    }
    refuse_if_managed(session, &source, &retire)?;
    refuse_if_managed(session, standby, &later)?;
    source_api.require("patch", CLUSTERS, source.name()).await?;
    session.api.require("patch", CLUSTERS, &change.name).await?;
    let effect = format!(
        "{} The source {}/{} stops FOR GOOD. Then the standby takes writes, with every commit.",
        describe_reached(standby, &session.now()),
        source_api.namespace,
        source.name()
    );
    terminal::confirm_loss(change, &effect).await?;

    let both_steps = async {
        session.note_unfinished("The source may have stopped. Run this command again to finish the move.".to_owned());
        if !is_retiring {
            session.submit_to(source_api, &source, &retire).await?;
        }
        let judge = async |source: &Value| judge_retirement(source);
        let retired = wait::follow_in(session, source_api, CLUSTERS, source.name(), judge).await?;
        promote(session, standby, Demand::Handover(retired.text("status.handover").to_owned())).await
    };
    wait::limit(session, both_steps).await
}

async fn promote_after_consent(session: &Session, change: &Change, standby: &Value, demand: Demand) -> Result<i32> {
    let request = Request::Promote(demand.clone());
    if change.dry_run {
        return session.print_object(&request.build_patch(standby));
    }
    refuse_if_managed(session, standby, &request)?;
    session.api.require("patch", CLUSTERS, &change.name).await?;
    let effect = match demand {
        Demand::Reached(_) => {
            "It takes writes, and later commits of the source can be LOST. This does NOT stop the source: make sure that no client \
             writes to it. For a move without loss, add --from-context."
        }
        Demand::Handover(_) => "It takes writes once it has proved that it has every commit of the retired source.",
    };
    terminal::confirm_loss(change, &format!("{} {effect}", describe_reached(standby, &session.now()))).await?;
    promote(session, standby, demand).await
}

async fn promote(session: &Session, standby: &Value, demand: Demand) -> Result<i32> {
    if !demand.is_set(standby) {
        session.submit(standby, &Request::Promote(demand.clone())).await?;
    }
    let status = session.style().command(&format!("kubectl pgherd status {}", standby.name()));
    session.note_unfinished(format!("The promotion goes on: {status}"));
    let judge = async |standby: &Value| judge_promotion(standby, &demand, &session.now());
    session.finish(&wait::follow(session, CLUSTERS, standby.name(), judge).await?)
}
