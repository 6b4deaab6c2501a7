//! A temporary copy refuses the users' logins, also where no NetworkPolicy protects it.

use pgherd_e2e::{
    Result,
    cluster::Cluster,
    kubectl::{apply, run},
    postgres::psql,
    toolbox::Toolbox,
};

use super::{POSTGRES, Pod, find_address};
use crate::{
    checks::{NOW, archive_segment, claim, take_backup},
    in_namespace, manifests,
};

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_look_refuses_a_password_that_opens_its_source() -> Result<()> {
    in_namespace("e2e-look-logins", async |client, namespace| {
        let more = "  networkPolicy: {enabled: false}\n  \
                    postgresql: {pgHba: [{database: all, user: analyst, address: all, method: scram-sha-256}]}\n";
        apply(namespace, &manifests::cluster("c", 1, &(manifests::backup_to_store() + more))).await?;
        Cluster::new(client, namespace, "c").wait_ready(1).await?;
        let toolbox = Toolbox::start(namespace, "c").await?;
        take_backup(client, namespace, "first", "c").await?;
        psql(namespace, "c-0", "app", "CREATE ROLE analyst LOGIN PASSWORD 'secret'").await?;
        let moment = psql(namespace, "c-0", "app", NOW).await?;
        archive_segment(namespace, "c-0").await?;
        let open =
            ["pgherd", "look", "c", "-n", namespace, "--at", &moment, "--timeout=5m", "--", "-Atc", r"\du analyst"];
        let printed = run("kubectl", &open, None).await?;
        claim(printed.lines().any(|line| line.starts_with("analyst|")), || format!("the look printed {printed}"))?;

        for (cluster, expected) in [("c", "logged in"), ("c-look", "pg_hba.conf rejects connection")] {
            let address = find_address(namespace, &format!("pgherd.dev/cluster={cluster}")).await?;
            Pod { namespace, name: "toolbox" }.wait_admitted(&address, POSTGRES).await?;
            let login = format!("host={address} user=analyst password=secret dbname=app sslmode=require");
            let said = toolbox.bash(&format!("psql -XAt '{login}' -c \"SELECT 'logged in'\" 2>&1 || true")).await?;
            claim(said.contains(expected), || format!("{cluster} answered {said}"))?;
        }
        Ok(())
    })
    .await
}
