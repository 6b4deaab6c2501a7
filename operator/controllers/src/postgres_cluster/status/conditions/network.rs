//! The condition `ClientsChosen`: another NetworkPolicy restricts the pods, and they are either open to everybody or to nobody.

use pgherd_crds::{Reason, v1alpha1::conditions::CLIENTS_CHOSEN};

use super::{Draft, StatusInput};
use crate::{
    condition::Status,
    postgres_cluster::{
        build::network_policy::others::{ClientPort, OthersAdmit, find_admitted},
        exemption::{Exemption, Ingress, decide_exemption},
        validate::Admitted,
    },
};

/// Only there while it is False. A list in the spec is a choice, even if it is empty.
pub(super) fn clients_chosen(input: &StatusInput<'_>) -> Option<Draft> {
    let (cluster, facts) = (input.cluster, &input.observed.exemption);
    let settings = cluster.network_policy.as_ref().filter(|_| cluster.instances > 0)?;
    let ingress = Some(decide_exemption(cluster, facts)).filter(Exemption::is_decided)?.ingress;
    let postgres = (ClientPort::Postgres, &settings.clients, "PostgreSQL", "spec.networkPolicy.clients");
    let metrics = (ClientPort::Metrics, &settings.metrics_clients, "the metrics", "spec.networkPolicy.metricsClients");
    let is_amiss = |port| match find_admitted(cluster, &facts.neighbours, port) {
        OthersAdmit::Nobody => true,
        OthersAdmit::SomeClients => ingress == Ingress::Open,
        OthersAdmit::Everybody => false,
    };
    let (ports, fields): (Vec<&str>, Vec<&str>) = std::iter::once(postgres)
        .chain(cluster.monitoring.as_ref().map(|_| metrics))
        .filter(|(port, named, ..)| **named == Admitted::Everybody && is_amiss(*port))
        .map(|(_, _, port, field)| (port, field))
        .unzip();
    if ports.is_empty() {
        return None;
    }
    let fields = fields.join(" and ");
    let (reason, state) = match ingress {
        Ingress::Open => (
            Reason::OpenDespitePolicy,
            format!("but pgherd admits everybody to {}, so that no client is cut off", ports.join(" and to ")),
        ),
        Ingress::LeftToPolicies => {
            (Reason::NoClientAdmitted, format!("and no policy admits a client to {}", ports.join(" or to ")))
        }
    };
    let message = format!(
        "another NetworkPolicy restricts this cluster's pods, {state}. Name the clients in {fields}. An empty list leaves the choice to \
         your own policies"
    );
    Some(Draft::new(CLIENTS_CHOSEN, Status::False, reason, message))
}
