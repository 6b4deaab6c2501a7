//! SeaweedFS with all its services in one process, on loopback and without telemetry.

use std::{fs, process::Command};

use serde_json::json;

use crate::s3::{S3Server, Setup};

/// Returns when all its services listen.
#[must_use]
pub fn start(setup: &Setup<'_>) -> S3Server {
    let credentials = json!({"accessKey": setup.access_key, "secretKey": setup.secret_key});
    let users = json!({"identities": [{"name": "owner", "credentials": [credentials], "actions": ["Admin"]}]});
    fs::write(setup.folder.join("users.json"), users.to_string()).unwrap();

    let mut command = Command::new("weed");
    command.current_dir(setup.folder).args(["-logtostderr", "server", "-ip=127.0.0.1", "-dir"]).arg(setup.folder);
    command.args(["-master.peers=none", "-master.telemetry=false", "-volume.max=100", "-filer.localSocket=filer.sock"]);
    command.args(["-s3", "-s3.config=users.json", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock"]);
    command.args(setup.domain.map(|domain| format!("-s3.domainName={domain}")));

    let (mut server, mut ports) = (S3Server::new(setup), Vec::new());
    for service in ["master", "volume", "filer", "s3"] {
        let http_port = if service == "s3" { server.http_port } else { (setup.free_port)() };
        let grpc_port = (setup.free_port)();
        command.args([format!("-{service}.port={http_port}"), format!("-{service}.port.grpc={grpc_port}")]);
        server.sockets.push(format!("/tmp/seaweedfs-{service}-grpc-{grpc_port}.sock").into());
        ports.push(http_port);
    }
    if let Some(tls) = setup.tls {
        command.arg("-s3.cert.file").arg(&tls.certificate).arg("-s3.key.file").arg(&tls.key);
        command.arg(format!("-s3.port.https={}", server.https_port));
        ports.push(server.https_port);
    }
    server.spawn(&mut command, &ports);
    server
}
