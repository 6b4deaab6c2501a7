//! A PostgreSQL that nothing but a pod runs, without TLS, as the source of a migration. The pod and its Service are called `plain`.

use crate::{
    Result,
    cluster::TIMEOUT,
    kubectl::apply,
    postgres::psql,
    wait::{Polled, until},
};

/// The Secret `plain` has the superuser's login. That in `plain-mover` is for an ordinary role, which the caller creates.
const MANIFEST: &str = r#"apiVersion: v1
kind: Pod
metadata: {name: plain, labels: {app: plain}}
spec:
  terminationGracePeriodSeconds: 1
  securityContext: {runAsNonRoot: true, runAsUser: 999, runAsGroup: 999, seccompProfile: {type: RuntimeDefault}}
  containers:
  - name: postgres
    image: localhost/pgherd-postgres:VERSION
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    env: [{name: PGHOST, value: /tmp}]
    command: [sh, -ec]
    args:
    - |
      printf 'p@ss/w#rd' >/tmp/password
      initdb -D /tmp/data --auth-local=trust --auth-host=scram-sha-256 --pwfile=/tmp/password
      echo 'host all all all scram-sha-256' >>/tmp/data/pg_hba.conf
      exec postgres -D /tmp/data -c listen_addresses='*' -c unix_socket_directories=/tmp -c wal_level=logical
---
apiVersion: v1
kind: Service
metadata: {name: plain}
spec: {selector: {app: plain}, ports: [{port: 5432}]}
---
apiVersion: v1
kind: Secret
metadata: {name: plain}
stringData: {uri: "postgresql://postgres:p%40ss%2Fw%23rd@plain:5432/postgres?sslmode=disable"}
---
apiVersion: v1
kind: Secret
metadata: {name: plain-mover}
stringData: {uri: "postgresql://mover:mover@plain:5432/postgres?sslmode=disable"}
"#;

/// Starts it with this major version, and waits until it answers.
///
/// # Errors
/// If it does not start.
pub async fn start(namespace: &str, version: u32) -> Result<()> {
    apply(namespace, &MANIFEST.replace("VERSION", &version.to_string())).await?;
    until("the plain server to start", TIMEOUT, async || {
        let asked = psql(namespace, "plain", "postgres", "SELECT 1").await;
        Ok(asked.map_or_else(|error| Polled::NotYet(error.to_string()), |_| Polled::Done(())))
    })
    .await
}
