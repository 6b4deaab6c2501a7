//! Runs the whole plugin against a mock of the API server and of the operator. Each temporary copy is a real recovery.

use std::{
    collections::BTreeMap,
    env, fs,
    os::unix::fs::symlink,
    path::PathBuf,
    process::{Command, Stdio},
};

use axum::{Json, Router, body::Bytes, http::StatusCode};
use futures::{StreamExt, stream};
use http::{Method, Uri};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    net::TcpListener,
    sync::{mpsc, oneshot},
    task::JoinSet,
};

use super::{
    child,
    pod::{EXEC, list_variables},
    postgres::{Postgres, run, workspace},
    site::Site,
};
use crate::json::Fields;

type Reply = (StatusCode, Json<Value>);

/// What a command does that can be seen from outside.
enum Act {
    Request { method: Method, path: String, body: Value, reply: oneshot::Sender<Reply> },
    Line(String),
    End(Ending),
}

#[derive(Debug)]
pub(super) struct Ending {
    /// None after SIGKILL.
    pub code: Option<i32>,
    /// What `-o json` has printed, or null.
    pub result: Value,
    pub said: String,
}

/// One call of the plugin. It gets no answer from the API server unless [`Kubernetes::step`] is called for it.
pub(super) struct Call {
    pid: u32,
    acts: mpsc::UnboundedReceiver<Act>,
    /// An answer that the command gets with its next step, however old it is by then.
    held: Option<(oneshot::Sender<Reply>, Reply)>,
    pub ending: Option<Ending>,
    _tasks: JoinSet<()>,
}

impl Call {
    /// A command that has just ended ignores it.
    pub(super) fn signal(&self, name: &str) {
        if self.ending.is_none() {
            Command::new("kill").args([&format!("-{name}"), &self.pid.to_string()]).output().unwrap();
        }
    }

    async fn next(&mut self) -> Act {
        if let Some((reply, answer)) = self.held.take() {
            // An interrupted command no longer waits for it.
            drop(reply.send(answer));
        }
        if self.ending.is_some() { std::future::pending().await } else { self.acts.recv().await.unwrap() }
    }
}

pub(super) struct Kubernetes<'a> {
    site: &'a Site,
    clusters: BTreeMap<String, Value>,
    copies: BTreeMap<String, Postgres>,
    created: usize,
    folder: TempDir,
}

impl<'a> Kubernetes<'a> {
    /// The cluster `shop` is the site's server, which must archive its WAL.
    pub(super) fn new(site: &'a Site) -> Self {
        let mut kubernetes =
            Self { site, clusters: BTreeMap::new(), copies: BTreeMap::new(), created: 0, folder: workspace() };
        symlink(EXEC, kubernetes.folder.path().join("kubectl")).unwrap();
        fs::write(site.live.sockets.join("start"), site.start.get().to_string()).unwrap();
        let spec = json!({"instances": 1, "storage": {"size": "1Gi"}, "backup": {"objectStore": {"bucket": "b"}}});
        kubernetes.add(json!({"metadata": {"name": "shop", "namespace": "default"}, "spec": spec}), &site.live);
        kubernetes
    }

    /// Starts `kubectl pgherd` with these arguments and `-o json`.
    pub(super) async fn start(&self, arguments: &str) -> Call {
        let ((sender, acts), mut tasks) = (mpsc::unbounded_channel(), JoinSet::new());
        let (listener, requests) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), sender.clone());
        let address = listener.local_addr().unwrap();
        let api = Router::new().fallback(async move |method: Method, uri: Uri, body: Bytes| {
            let ((reply, answer), body) = (oneshot::channel(), serde_json::from_slice(&body).unwrap_or_default());
            drop(requests.send(Act::Request { method, path: uri.path().to_owned(), body, reply }));
            answer.await.unwrap_or((StatusCode::SERVICE_UNAVAILABLE, Json(Value::Null)))
        });
        tasks.spawn(async move { axum::serve(listener, api).await.unwrap() });
        let (folder, variables) = (self.folder.path(), list_variables());
        let config = folder.join(format!("kubeconfig-{}", address.port()));
        let contexts = json!([{"name": "mock", "context": {"cluster": "mock"}}]);
        let clusters = json!([{"name": "mock", "cluster": {"server": format!("http://{address}")}}]);
        fs::write(&config, json!({"current-context": "mock", "contexts": contexts, "clusters": clusters}).to_string())
            .unwrap();

        let mut plugin = tokio::process::Command::new(env::current_exe().unwrap());
        plugin.args(["--exact", child::NAME, "--ignored", "--nocapture"]).env_clear().envs(variables.clone());
        plugin.env("PATH", format!("{}:{}", folder.display(), variables[0].1.display())).env("PODS", folder);
        // A pause must not count as an API server that does not answer.
        plugin
            .env("KUBECONFIG", config)
            .env("TEST_ARGUMENTS", format!("pgherd {arguments} -o json --request-timeout=10m"));
        // A test has a smaller stack than the main thread of the real plugin.
        plugin.env("RUST_MIN_STACK", (8 << 20).to_string());
        plugin.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        let mut plugin = plugin.spawn().unwrap();
        let pid = plugin.id().unwrap();
        tasks.spawn(async move {
            let (mut lines, mut said) = (BufReader::new(plugin.stderr.take().unwrap()).lines(), String::new());
            while let Some(line) = lines.next_line().await.unwrap() {
                said += &format!("{line}\n");
                drop(sender.send(Act::Line(line)));
            }
            let output = plugin.wait_with_output().await.unwrap();
            let json = output.stdout.iter().position(|byte| *byte == b'{').map(|start| &output.stdout[start..]);
            let result = json.and_then(|json| serde_json::from_slice(json).ok()).unwrap_or_default();
            drop(sender.send(Act::End(Ending { code: output.status.code(), result, said })));
        });
        Call { pid, acts, held: None, ending: None, _tasks: tasks }
    }

    /// Lets these calls go on until one of them has printed a line, or has made a request. Returns that. None once all have ended.
    pub(super) async fn step(&mut self, calls: &mut [&mut Call]) -> Option<String> {
        while calls.iter().any(|call| call.ending.is_none()) {
            let nexts = calls.iter_mut().enumerate().map(async |(number, call)| (number, call.next().await));
            let (number, act) = stream::FuturesUnordered::from_iter(nexts).next().await?;
            match act {
                Act::Line(line) => return Some(line),
                Act::End(ending) => calls[number].ending = Some(ending),
                Act::Request { method, path, body, reply } => {
                    let (status, answer) = self.answer(&method, &path, body).await;
                    calls[number].held = Some((reply, (status, Json(answer))));
                    return Some(format!("{method} {path}"));
                }
            }
        }
        None
    }

    /// Lets the call go on until it has done something with these words. If that is a request, it stands still then.
    pub(super) async fn run_until(&mut self, call: &mut Call, words: &str) {
        while !self
            .step(&mut [&mut *call])
            .await
            .unwrap_or_else(|| panic!("{words}: {:?}", call.ending))
            .contains(words)
        {}
    }

    pub(super) async fn finish(&mut self, mut call: Call) -> Ending {
        while self.step(&mut [&mut call]).await.is_some() {}
        call.ending.unwrap()
    }

    pub(super) async fn run(&mut self, arguments: &str) -> Ending {
        self.finish(self.start(arguments).await).await
    }

    async fn answer(&mut self, method: &Method, path: &str, body: Value) -> (StatusCode, Value) {
        let path = path.split_once("/namespaces/default/").map_or(path, |(_, rest)| rest);
        let (kind, name) = path.split_once('/').unwrap_or((path, ""));
        let refuse = |code: StatusCode| {
            let status = json!({"status": "Failure", "code": code.as_u16(), "message": format!("{name}: {code}"), "details": {"name": name}});
            (code, status)
        };
        let pod = self.locate_pod(name);
        let answer = match (method.as_str(), kind, self.clusters.get_mut(name)) {
            ("POST", "postgresclusters", _) => match self.create(body).await {
                Some(copy) => copy,
                None => return refuse(StatusCode::CONFLICT),
            },
            ("POST", ..) => json!({"status": {"allowed": true}}),
            ("GET", ..) if name.is_empty() => json!({"items": []}),
            // A new pod may get the address of a former one.
            ("GET", "pods", _) if pod.exists() => json!({"status": {"podIP": pod}}),
            ("GET", "postgresclusters", Some(cluster)) => cluster.clone(),
            ("PATCH", _, Some(cluster)) => {
                cluster["metadata"]["annotations"] = body.at("metadata.annotations").clone();
                cluster.clone()
            }
            ("DELETE", _, Some(cluster)) if body.at("preconditions.uid") != cluster.at("metadata.uid") => {
                return refuse(StatusCode::CONFLICT);
            }
            ("DELETE", _, Some(_)) => {
                fs::remove_file(self.locate_pod(&format!("{name}-0"))).unwrap();
                let data = self.copies.remove(name).unwrap().data.clone();
                run(Command::new("rm").arg("-rf").arg(data));
                self.clusters.remove(name).unwrap()
            }
            _ => return refuse(StatusCode::NOT_FOUND),
        };
        (StatusCode::OK, answer)
    }

    /// None if it exists.
    async fn create(&mut self, cluster: Value) -> Option<Value> {
        let name = Some(cluster.name().to_owned()).filter(|name| !self.clusters.contains_key(name))?;
        let lsn = cluster.text("spec.bootstrap.recovery.target.lsn");
        let copy = self.site.open_copy(&format!("copy-{}", self.created), lsn).await;
        let cluster = self.add(cluster, &copy);
        self.copies.insert(name, copy);
        Some(cluster)
    }

    fn add(&mut self, mut cluster: Value, server: &Postgres) -> Value {
        let pod = format!("{}-0", cluster.name());
        symlink(format!(".s.PGSQL.{}", server.port), server.sockets.join(".s.PGSQL.5432")).unwrap();
        symlink(&server.sockets, self.locate_pod(&pod)).unwrap();
        self.created += 1;
        cluster["metadata"]["uid"] = json!(self.created.to_string());
        cluster["status"] = json!({
            "primary": pod, "systemId": "7", "timeline": 1, "conditions": [{"type": "Ready", "status": "True"}],
            "members": [{"pod": pod, "volume": {"sizeBytes": 1_i64 << 40, "usedPercent": 1}}],
        });
        self.clusters.insert(cluster.name().to_owned(), cluster.clone());
        cluster
    }

    fn locate_pod(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }
}
