//! A report of a cluster whose spec, log and Secrets hold marked secrets.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{kubectl, run},
    postgres::psql,
    wait::{Polled, until},
};

use super::call::Plugin;
use crate::checks::claim;

/// These also reach the pods, the status and the annotation of `kubectl apply`.
pub(super) const SPEC: &str = "  env: [{name: LICENCE, value: MARKED-env}]
  postgresql: {parameters: {log_statement: ddl, app.jwt_secret: MARKED-parameter}}
";

/// Each fails, and leaves its secret in the server's log.
const STATEMENTS: [&str; 8] = [
    "ALTER ROLE missing PASSWORD 'MARKED-0'",
    "SELECT 1 / 0,\n'MARKED-1'",
    "SELECT 'MARKED-2'::int",
    "SELECT 1 'MARKED-3'",
    "CREATE TEMP TABLE t (card text UNIQUE); INSERT INTO t VALUES ('MARKED-4'), ('MARKED-4')",
    "DO $$BEGIN RAISE 'card MARKED-5'; END$$",
    r#"TABLE "postgresql://app:MARKED-6@db/app""#,
    r#"TABLE "AGE-SECRET-KEY-1MARKED-7""#,
];

pub(super) async fn has_no_secret(cluster: &Cluster, view: &Plugin) -> Result<()> {
    let (namespace, primary) = (&cluster.namespace, cluster.primary().await?);
    for statement in STATEMENTS {
        claim(psql(namespace, &primary, "app", statement).await.is_err(), || format!("{statement} succeeded"))?;
    }
    until("the secrets to be in the log", TIMEOUT, async || {
        let log = kubectl(namespace, &["logs", &primary, "-c", "postgres"]).await?;
        let missing = (0..STATEMENTS.len()).map(|number| format!("MARKED-{number}")).find(|mark| !log.contains(mark));
        Ok(missing.map_or(Polled::Done(()), Polled::NotYet))
    })
    .await?;
    let mut secrets = vec!["MARKED".to_owned()];
    for (secret, value) in
        [("c-app", "password"), ("c-app", "password | base64decode"), ("minio", "secretAccessKey | base64decode")]
    {
        secrets
            .push(kubectl(namespace, &["get", "secret", secret, &format!("--template={{{{.data.{value}}}}}")]).await?);
    }

    let file = std::env::temp_dir().join(format!("{}.tar.gz", uuid::Uuid::new_v4())).display().to_string();
    view.expect(&format!("report c --file {file}"), 0, "not allowed: list leases").await?;
    std::fs::remove_file(&file)?;
    // This one may read Secrets.
    run("kubectl", &["pgherd", "report", "c", "-n", namespace, "--file", &file], None).await?;
    let content = run("tar", &["-xzOf", &file], None).await?;
    std::fs::remove_file(&file)?;
    let leak = content.lines().find(|line| secrets.iter().any(|secret| line.contains(secret)));
    claim(leak.is_none(), || format!("the report has a secret: {leak:?}"))?;
    let lacking = ["division by zero", "LICENCE", "involvedObject", "holderIdentity"]
        .into_iter()
        .find(|word| !content.contains(word));
    claim(lacking.is_none(), || format!("the report lacks {lacking:?}"))
}
