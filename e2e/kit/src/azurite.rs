//! Microsoft's Azurite, on loopback and without telemetry. It checks keys and SAS tokens as Azure does, and of a bearer token everything but
//! the signature.

use std::{
    io::{BufRead, BufReader},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use base64::{Engine, prelude::BASE64_STANDARD};
use jiff::{SignedDuration, Timestamp};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use ring::hmac;

use crate::{Tls, curl, run};

pub const ACCOUNT: &str = "pgherdtest";
const PROGRAM: &str = "azurite/node_modules/azurite/dist/src/blob/main.js";
const SAS_VERSION: &str = "2019-12-12";

/// An account key as Azure shows it.
#[must_use]
pub fn render_key(secret: &str) -> String {
    BASE64_STANDARD.encode(secret)
}

/// Where e2e/kit/azurite.sh has installed it.
fn find_program() -> PathBuf {
    let usual = || PathBuf::from(std::env::var_os("HOME").unwrap_or_default()).join(".cache/pgherd");
    let folders =
        [PathBuf::from("/var/cache/pgherd"), std::env::var_os("PGHERD_CACHE").map_or_else(usual, PathBuf::from)];
    folders.iter().map(|folder| folder.join(PROGRAM)).find(|path| path.is_file()).expect("no Azurite: run `make deps`")
}

/// A server with one account, which is stopped when this is dropped.
#[derive(Debug)]
pub struct Azurite {
    child: Child,
    /// Without the account, which follows in the path.
    pub endpoint: String,
    secret: String,
    tls: Option<Tls>,
}

impl Azurite {
    /// Returns when it listens. Its account key is [`render_key`] of `secret`. It takes bearer tokens only with TLS.
    #[must_use]
    pub fn start(folder: &Path, secret: &str, tls: Option<&Tls>) -> Self {
        let mut command = Command::new("node");
        command.arg(find_program()).arg("--location").arg(folder);
        command.args(["--blobHost", "127.0.0.1", "--blobPort", "0", "--disableTelemetry", "--silent"]);
        command.args(["--skipApiVersionCheck", "--disableProductStyleUrl"]);
        if let Some(tls) = tls {
            command.args(["--oauth", "basic", "--cert"]).arg(&tls.certificate).arg("--key").arg(&tls.key);
        }
        command.env("AZURITE_ACCOUNTS", format!("{ACCOUNT}:{}", render_key(secret)));
        let mut child = command.stdout(Stdio::piped()).spawn().expect("Azurite needs node: run `make deps`");
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
        let endpoint = lines.find_map(|line| Some(line.split_once("listens on ")?.1.trim().to_owned()));
        // It would stop at a closed pipe.
        std::thread::spawn(move || lines.count());
        Self { child, endpoint: endpoint.expect("Azurite has ended"), secret: secret.to_owned(), tls: tls.cloned() }
    }

    /// A SAS token for the whole account. `permissions` are Azure's letters, such as `rwdl`.
    #[must_use]
    pub fn sign(&self, permissions: &str, end: Timestamp) -> String {
        let end = end.strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
        let signed = format!("{ACCOUNT}\n{permissions}\nb\nsco\n\n{end}\n\n\n{SAS_VERSION}\n");
        let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, self.secret.as_bytes()), signed.as_bytes());
        let [end, signature] = [end, BASE64_STANDARD.encode(signature)]
            .map(|text| utf8_percent_encode(&text, NON_ALPHANUMERIC).to_string());
        format!("sv={SAS_VERSION}&ss=b&srt=sco&sp={permissions}&se={end}&sig={signature}")
    }

    fn request(&self, method: &str, path_and_query: &str, headers: &[&str]) -> String {
        let token = self.sign("rwdlc", Timestamp::now() + SignedDuration::from_hours(1));
        let url = format!("{}/{ACCOUNT}/{path_and_query}&{token}", self.endpoint);
        let headers = headers.iter().chain(&["Content-Length: 0"]).flat_map(|header| ["--header", header]);
        run(curl(self.tls.as_ref()).args(headers).args(["--request", method, &url]))
    }

    pub fn create_container(&self, name: &str) {
        self.request("PUT", &format!("{name}?restype=container"), &[]);
    }

    /// Creates the empty blob as which an account with a hierarchical namespace shows a folder. `path` begins with the container.
    pub fn create_folder(&self, path: &str) {
        self.request(
            "PUT",
            &format!("{path}?timeout=30"),
            &["x-ms-blob-type: BlockBlob", "x-ms-meta-hdi_isfolder: true"],
        );
    }

    /// How many empty blobs a container has, also those that have only uncommitted blocks. Each is an upload that is still open.
    #[must_use]
    pub fn count_empty_blobs(&self, container: &str) -> usize {
        let listing =
            self.request("GET", &format!("{container}?restype=container&comp=list&include=uncommittedblobs"), &[]);
        listing.matches("<Content-Length>0</Content-Length>").count()
    }

    #[must_use]
    pub fn process_id(&self) -> u32 {
        self.child.id()
    }

    pub fn stop(&mut self) {
        // It may have been stopped before.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Drop for Azurite {
    fn drop(&mut self) {
        self.stop();
    }
}
