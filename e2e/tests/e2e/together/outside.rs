//! Lets the pods reach a store that runs beside the test on loopback, with TLS.

use std::{fs, net::SocketAddr};

use pgherd_e2e::{Result, certificates::put_certificate, cluster::Cluster, kubectl::kubectl, postgres::psql};
use pgherd_test_kit::Tls;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{
    net::{TcpStream, UnixListener},
    process::{Child, Command},
};
use tokio_util::task::AbortOnDropHandle;

use super::plugin::call::Plugin;
use crate::checks::{DIGEST, claim};

const CA_SECRET: &str = "outside-ca";

pub(super) struct Outside {
    /// The control plane's address, at which the pods reach the relays.
    pub(super) host: String,
    /// The certificate is valid for that address and for loopback.
    pub(super) tls: Tls,
    relays: Vec<(Child, AbortOnDropHandle<()>)>,
    pub(super) folder: TempDir,
}

impl Outside {
    pub(super) async fn prepare(cluster: &Cluster) -> Result<Self> {
        let address = "-o=jsonpath={.endpoints[0].addresses[0]}";
        let host = kubectl("default", &["get", "endpointslice/kubernetes", address]).await?;
        put_certificate(&cluster.client, &cluster.namespace, CA_SECRET, &[host.clone(), "127.0.0.1".to_owned()])
            .await?;
        let folder = tempfile::tempdir()?;
        let [certificate, key, ca] = ["tls.crt", "tls.key", "ca.crt"].map(|name| folder.path().join(name));
        for (name, file) in [("tls.crt", &certificate), ("tls.key", &key), ("ca.crt", &ca)] {
            let template = format!("-o=go-template={{{{index .data \"{name}\" | base64decode}}}}");
            fs::write(file, kubectl(&cluster.namespace, &["get", "secret", CA_SECRET, &template]).await? + "\n")?;
        }
        Ok(Self { host, tls: Tls { certificate, key, ca }, relays: Vec::new(), folder })
    }

    /// Leads a port of the control plane to an address on loopback. A unix socket crosses from one network namespace to the other.
    pub(super) fn relay(&mut self, port: u16, to: SocketAddr) -> Result<()> {
        let socket = self.folder.path().join(port.to_string());
        let forwarding = tokio::spawn(forward(UnixListener::bind(&socket)?, to));
        let listen = format!("TCP-LISTEN:{port},bind={},fork,reuseaddr,nodelay,backlog=64", self.host);
        let mut socat = Command::new("ip");
        socat.args(["netns", "exec", "kcp", "socat", &listen, &format!("UNIX-CONNECT:{}", socket.display())]);
        self.relays.push((socat.kill_on_drop(true).spawn()?, AbortOnDropHandle::new(forwarding)));
        Ok(())
    }

    /// The field `objectStore` for the bucket `backups` behind this port. It lacks the kind of store and the credentials.
    pub(super) fn store(&self, port: u16) -> Value {
        let endpoint = format!("https://{}:{port}", self.host);
        json!({"endpoint": endpoint, "bucket": "backups", "caSecretRef": {"name": CA_SECRET}})
    }
}

async fn forward(listener: UnixListener, to: SocketAddr) {
    while let Ok((mut client, _)) = listener.accept().await {
        // The test kills pods, whose connections then break.
        tokio::spawn(
            async move { tokio::io::copy_bidirectional(&mut client, &mut TcpStream::connect(to).await?).await },
        );
    }
}

/// The copy that the plugin makes must get everything that it needs to reach the store from the cluster's spec.
pub(super) async fn restore_with_the_plugin(cluster: &Cluster, time: &str, expected: &str) -> Result<()> {
    let plugin = Plugin::with_role(&cluster.namespace, "edit").await?;
    plugin.expect(&format!("restore c --to {time} --into copy --yes"), 0, "copy has what was committed by").await?;
    let found = psql(&cluster.namespace, "copy-0", "app", DIGEST).await?;
    claim(found == expected, || format!("the copy has {found} instead of {expected}"))
}
