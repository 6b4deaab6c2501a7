//! The certificate of `tls.secretRef` expires, and nobody renews it in time.

use std::time::Duration;

use jiff::Timestamp;
use pgherd_e2e::{
    Result,
    certificates::{put_certificate, put_certificate_until},
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    postgres::psql,
    wait::{Polled, until},
};

use crate::{
    checks::{claim, take_backup, wait_answer, wait_complaint, wait_new_term},
    in_namespace, manifests,
};

const CONDITION: &str = "CertificatesCurrent";
/// The operator has two minutes to take the certificate into use, because it replaces one five minutes before its end.
const LIFE: Duration = Duration::from_secs(7 * 60);

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn an_expired_certificate_stops_no_restart_no_backup_and_no_replica() -> Result<()> {
    in_namespace("e2e-expired-certificate", async |client, namespace| {
        let hosts = ["*.c-pods", "c-rw", "c-ro"].map(|name| format!("{name}.{namespace}.svc"));
        put_certificate(client, namespace, "own", &hosts).await?;
        let more = format!("  tls: {{secretRef: {{name: own}}}}\n{}", manifests::backup_to_store());
        apply(namespace, &manifests::cluster("c", 1, &more)).await?;
        let cluster = Cluster::new(client, namespace, "c");
        let listed = cluster.wait_ready(1).await?.certificates;
        for (secret, key) in [("own", "tls.crt"), ("own", "ca.crt"), ("c-ca", "ca.crt"), ("minio-ca", "ca.crt")] {
            let is_listed = listed.iter().any(|found| found.secret == secret && found.key == key);
            claim(is_listed, || format!("{key} of {secret} is not among {listed:?}"))?;
        }
        psql(namespace, "c-0", "app", "CREATE TABLE orders AS SELECT generate_series(1, 1000)").await?;

        let end = Timestamp::now() + LIFE;
        put_certificate_until(client, namespace, "own", &hosts, end).await?;
        let reason = wait_complaint(&cluster, CONDITION, "the Secret own has a certificate in tls.crt").await?;
        claim(reason == "CertificateExpiring", || format!("the warning is {reason}"))?;
        until("the certificate to expire", LIFE + TIMEOUT, async || {
            Ok(if Timestamp::now() > end {
                Polled::Done(())
            } else {
                Polled::NotYet(format!("it is valid until {end}"))
            })
        })
        .await?;
        let reason = wait_complaint(&cluster, CONDITION, "the instances present pgherd's own").await?;
        claim(reason == "CertificateExpired", || format!("the expiry is reported as {reason}"))?;

        let before = cluster.status().await?.term;
        kubectl(namespace, &["delete", "pod", "c-0"]).await?;
        wait_new_term(&cluster, before).await?;
        cluster.wait_ready(1).await?;
        wait_answer(&cluster, "SELECT count(*) FROM orders", "1000").await?;
        take_backup(client, namespace, "b", "c").await?;
        cluster.scale(2).await?;
        cluster.wait_ready(2).await?;

        put_certificate(client, namespace, "own", &hosts).await?;
        until("the renewal to end the warning", TIMEOUT, async || {
            let status = cluster.status().await?;
            Ok(status.condition(CONDITION).map_or(Polled::Done(()), |warning| Polled::NotYet(warning.message.clone())))
        })
        .await
    })
    .await
}
