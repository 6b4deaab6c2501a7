//! A strict proxy that makes MinIO look like the XML API of Google Cloud Storage, for which no emulator exists. It was written from
//! Google's documentation. It demands a token, keeps the generations of objects, and refuses the headers of S3.

use std::{
    collections::BTreeMap,
    io::{self, BufReader, Write},
    net::{SocketAddr, TcpStream},
    process::Command,
    sync::{LazyLock, Mutex},
};

use jiff::Timestamp;
use serde_json::json;

use crate::{
    Tls, curl,
    http::{Head, answer, serve},
    run,
    tokens::read_token,
};

const GENERATION_MATCH: &str = "x-goog-if-generation-match";

static PRIVATE_KEY: LazyLock<String> =
    LazyLock::new(|| run(Command::new("openssl").args(["genpkey", "-algorithm", "RSA"])));

/// The key file of a service account. The proxy checks its id, and not its signatures.
#[must_use]
pub fn render_key_file(key_id: &str) -> String {
    let email = "backups@pgherd-test.invalid";
    json!({"type": "service_account", "private_key_id": key_id, "private_key": *PRIVATE_KEY, "client_email": email})
        .to_string()
}

/// Lets requests without a signature use a bucket of the MinIO at this address, because the proxy signs nothing.
pub fn open_bucket(minio: SocketAddr, bucket: &str, user: &str, password: &str) {
    let resources = [format!("arn:aws:s3:::{bucket}"), format!("arn:aws:s3:::{bucket}/*")];
    let statement = json!({"Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": ["s3:*"], "Resource": resources});
    let policy = json!({"Version": "2012-10-17", "Statement": [statement]}).to_string();
    let mut command = curl(None);
    command.args(["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", &format!("{user}:{password}")]);
    command.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "--request", "PUT", "--data", &policy]);
    run(command.arg(format!("http://{minio}/{bucket}?policy=")));
}

#[derive(Debug)]
pub struct GoogleProxy {
    minio: SocketAddr,
    bucket: String,
    key_id: String,
    /// The last generation, and that of each object by its path. Writes hold the lock until MinIO has answered.
    generations: Mutex<(u64, BTreeMap<String, u64>)>,
}

impl GoogleProxy {
    /// Serves one bucket to the tokens of one key, and returns its endpoint.
    #[must_use]
    pub fn start(minio: SocketAddr, bucket: &str, key_id: &str, tls: Option<&Tls>) -> String {
        let proxy = Self { minio, bucket: bucket.to_owned(), key_id: key_id.to_owned(), generations: Mutex::default() };
        let address = serve("127.0.0.1:0", tls, move |head, body, client| proxy.handle(head, &body, client));
        format!("{}://{address}", if tls.is_some() { "https" } else { "http" })
    }

    fn handle(&self, mut request: Head, body: &[u8], client: &mut dyn Write) -> io::Result<()> {
        let target = percent_encoding::percent_decode_str(request.word(1)).decode_utf8_lossy().into_owned();
        let (method, (path, query)) = (request.word(0).to_owned(), target.split_once('?').unwrap_or((&target, "")));
        if let Some((status, code)) = self.find_fault(&request, path) {
            return refuse(client, &method, status, code);
        }
        let writes = (method == "PUT" && query.is_empty()) || (method == "POST" && query.contains("uploadId"));
        let deletes = method == "DELETE" && query.is_empty();
        let mut state = self.generations.lock().unwrap();
        let present = state.1.get(path).copied();
        if deletes && present.is_none() {
            return refuse(client, &method, "404 Not Found", "NoSuchKey");
        }
        if request.get(GENERATION_MATCH).is_some_and(|wanted| wanted.parse() != Ok(present.unwrap_or(0))) {
            return refuse(client, &method, "412 Precondition Failed", "PreconditionFailed");
        }
        request.headers.retain(|(name, _)| name != "authorization" && name != GENERATION_MATCH);
        rename(&mut request, "x-goog-meta-", "x-amz-meta-");
        let mut minio = TcpStream::connect(self.minio)?;
        request.write(&mut minio)?;
        minio.write_all(body)?;
        let mut minio = BufReader::new(minio);
        let mut reply = Head::read(&mut minio)?;
        if reply.word(1).starts_with('2') && writes {
            state.0 += 1;
            let generation = state.0;
            state.1.insert(path.to_owned(), generation);
        } else if reply.word(1).starts_with('2') && deletes {
            state.1.remove(path);
        }
        rename(&mut reply, "x-amz-meta-", "x-goog-meta-");
        reply.headers.retain(|(name, _)| !name.starts_with("x-amz-") && !name.starts_with("x-minio-"));
        reply
            .headers
            .extend(state.1.get(path).map(|generation| ("x-goog-generation".to_owned(), generation.to_string())));
        drop(state);
        reply.write(client)?;
        io::copy(&mut minio, client).map(drop)
    }

    /// The status and the code with which Google would refuse the request.
    fn find_fault(&self, request: &Head, path: &str) -> Option<(&'static str, &'static str)> {
        let token = request.get("authorization").and_then(|value| value.strip_prefix("Bearer ")).unwrap_or_default();
        let is_known = read_token(token, 0).is_some_and(|header| header["kid"] == self.key_id);
        let is_valid =
            read_token(token, 1).is_some_and(|claims| claims["exp"].as_i64() > Some(Timestamp::now().as_second()));
        // Google would ignore these conditions on a write, and replace the object.
        let is_of_s3 = |name: &str| name.starts_with("x-amz-") || (request.word(0) == "PUT" && name.starts_with("if-"));
        if !is_known || !is_valid {
            Some(("401 Unauthorized", "AuthenticationRequired"))
        } else if request.headers.iter().any(|(name, _)| is_of_s3(name)) {
            Some(("400 Bad Request", "ExcessHeaderValues"))
        } else if ["PUT", "POST"].contains(&request.word(0)) && request.get("content-length").is_none() {
            Some(("411 Length Required", "MissingContentLength"))
        } else if path.split('/').nth(1) != Some(&self.bucket) {
            Some(("404 Not Found", "NoSuchBucket"))
        } else {
            None
        }
    }
}

fn rename(head: &mut Head, from: &str, to: &str) {
    for (name, _) in &mut head.headers {
        *name = name.replacen(from, to, 1);
    }
}

fn refuse(client: &mut dyn Write, method: &str, status: &str, code: &str) -> io::Result<()> {
    let body =
        format!("<?xml version='1.0' encoding='UTF-8'?><Error><Code>{code}</Code><Message>refused</Message></Error>");
    answer(client, status, if method == "HEAD" { "" } else { &body })
}
