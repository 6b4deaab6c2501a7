//! What to type in place of a verb of kubectl-cnpg or patronictl. Pure.

use clap::error::{ContextKind, ErrorKind};

use super::parse_cluster;
use crate::error::FIND_OPERATOR;

const EDIT: &str = "kubectl edit pgc CLUSTER";
/// The verbs, what pgherd offers for them, and the command.
const HINTS: [(&[&str], &str, &str); 20] = [
    (
        &["logs", "log"],
        "This shows the logs of all instances",
        "kubectl logs -l pgherd.dev/cluster=CLUSTER -c postgres --prefix",
    ),
    (&["reinit", "destroy"], "This gives a replica a new copy of the data", "kubectl pgherd rebuild CLUSTER POD"),
    (&["failover"], "pgherd fails over by itself. This chooses another primary", "kubectl pgherd switchover CLUSTER"),
    (
        &["pause"],
        "This stops all failovers and changes",
        r#"kubectl patch pgc CLUSTER --type=merge -p '{"spec":{"suspend":true}}'"#,
    ),
    (
        &["resume"],
        "This allows failovers and changes again",
        r#"kubectl patch pgc CLUSTER --type=merge -p '{"spec":{"suspend":null}}'"#,
    ),
    (
        &["hibernate", "fencing"],
        "This stops all instances until you scale up again, and keeps their volumes",
        "kubectl scale pgc CLUSTER --replicas=0",
    ),
    (
        &["hibernate off", "fencing off"],
        "This starts the instances again",
        "kubectl scale pgc CLUSTER --replicas=NUMBER",
    ),
    (&["reload", "edit-config"], "pgherd applies spec.postgresql.parameters by itself", EDIT),
    (&["show-config"], "This shows the cluster's settings", "kubectl get pgc CLUSTER -o yaml"),
    (&["topology"], "This shows the instances and their roles", "kubectl pgherd status CLUSTER"),
    (
        &["query", "publication", "subscription"],
        "This opens psql, where you can run any statement",
        "kubectl pgherd psql CLUSTER",
    ),
    (&["dsn", "pgadmin4"], "This Secret has the address and the password", "kubectl get secret CLUSTER-app -o yaml"),
    (&["certificate"], "Name the CA of your clients' certificates in spec.tls.clientCaSecretRef", EDIT),
    (
        &["maintenance"],
        "pgherd moves the primary away from a node that you drain",
        "kubectl drain NODE --ignore-daemonsets",
    ),
    (&["snapshot"], "pgherd takes no volume snapshots. This makes a backup", "kubectl pgherd backup CLUSTER"),
    (
        &["pgbench", "fio"],
        "pgherd starts no benchmarks. Point your own at the Service",
        "kubectl get service CLUSTER-rw",
    ),
    (&["install"], "Install the operator with its Helm chart. This shows whether it runs", FIND_OPERATOR),
    (
        &["remove"],
        "Delete the cluster's object. Its spec.deletionPolicy says whether the data stays",
        "kubectl delete pgc CLUSTER",
    ),
    (&["flush"], "This withdraws a switchover that is waiting", "kubectl annotate pgc CLUSTER pgherd.dev/switchover-"),
    (
        &["promote-cluster", "demote-cluster"],
        "This promotes a standby, and can demote its source",
        "kubectl pgherd take-over CLUSTER",
    ),
];
/// kubectl-cnpg has these words between its verb and the cluster.
const SUBCOMMANDS: [&str; 6] = ["cluster", "on", "off", "status", "create", "drop"];
/// A hint repeats these flags. Without them, its command could reach another cluster of the same name.
const PLACE_FLAGS: [&str; 5] = ["-n", "--namespace", "--context", "--kubeconfig", "--as"];

/// `words` are the command line that has caused the error.
pub(crate) fn find_hint(error: &clap::Error, mut words: impl Iterator<Item = String>) -> Option<String> {
    if error.kind() != ErrorKind::InvalidSubcommand {
        return None;
    }
    let verb = error.get(ContextKind::InvalidSubcommand)?.to_string();
    let (mut flags, mut operands) = (Vec::new(), Vec::new());
    while let Some(word) = words.next() {
        match PLACE_FLAGS.iter().find_map(|flag| word.strip_prefix(flag)) {
            Some("") => flags.extend([word].into_iter().chain(words.next())),
            Some(_) => flags.push(word),
            None => operands.push(word),
        }
    }
    let operands = operands.iter().skip_while(|word| **word != verb).skip(1);
    let find = |words: &str| HINTS.iter().find(|(verbs, ..)| verbs.contains(&words));
    let (_, sentence, command) =
        operands.clone().next().and_then(|next| find(&format!("{verb} {next}"))).or_else(|| find(&verb))?;
    let cluster =
        operands.filter(|word| !SUBCOMMANDS.contains(&word.as_str())).find_map(|word| parse_cluster(word).ok());
    let command = command.replace("CLUSTER", cluster.as_deref().unwrap_or("CLUSTER"));
    Some(format!("There is no verb {verb}. {sentence}: {}", [vec![command], flags].concat().join(" ")))
}
