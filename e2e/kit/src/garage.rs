//! Garage with one node, on loopback. It has no TLS of its own, so socat stands before it.

use std::{fs, process::Command};

use crate::{
    run,
    s3::{S3Server, Setup},
};

/// Returns when it listens. The access key must be `GK` and 24 hexadecimal digits, and the secret key must be 64 such digits.
#[must_use]
pub fn start(setup: &Setup<'_>) -> S3Server {
    let mut server = S3Server::new(setup);
    let (http_port, https_port, rpc_port) = (server.http_port, server.https_port, (setup.free_port)());
    fs::write(setup.folder.join("garage.toml"), render_config(setup, http_port, rpc_port)).unwrap();
    let garage = |arguments: &[&str]| {
        let mut command = Command::new("garage");
        command.current_dir(setup.folder).env("RUST_LOG", "warn").args(["--config", "garage.toml"]).args(arguments);
        command
    };
    server.spawn(&mut garage(&["server"]), &[http_port, rpc_port]);

    let address = run(&mut garage(&["node", "id", "--quiet"]));
    let (node, _) = address.split_once('@').unwrap();
    run(&mut garage(&["layout", "assign", "--zone", "here", "--capacity", "1T", node]));
    run(&mut garage(&["layout", "apply", "--version", "1"]));
    run(&mut garage(&["key", "import", "--yes", setup.access_key, setup.secret_key]));
    run(&mut garage(&["key", "allow", "--create-bucket", setup.access_key]));

    if let Some(tls) = setup.tls {
        let files = format!("cert={},key={}", tls.certificate.display(), tls.key.display());
        let from =
            format!("OPENSSL-LISTEN:{https_port},bind=127.0.0.1,fork,reuseaddr,nodelay,backlog=128,verify=0,{files}");
        let to = format!("TCP:127.0.0.1:{http_port},nodelay");
        server.spawn(Command::new("socat").args(["-b", "65536", &from, &to]), &[https_port]);
    }
    server
}

fn render_config(setup: &Setup<'_>, http_port: u16, rpc_port: u16) -> String {
    let (secret, domain) = (setup.secret_key, setup.domain.unwrap_or("localhost"));
    format!(
        r#"
        metadata_dir = "metadata"
        data_dir = "data"
        replication_factor = 1
        compression_level = "none"
        rpc_bind_addr = "127.0.0.1:{rpc_port}"
        rpc_public_addr = "127.0.0.1:{rpc_port}"
        rpc_secret = "{secret}"

        [s3_api]
        api_bind_addr = "127.0.0.1:{http_port}"
        s3_region = "us-east-1"
        root_domain = ".{domain}"
        "#
    )
}
