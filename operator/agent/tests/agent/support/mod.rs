//! A cluster's certificates, configuration and agents under a temporary folder, with the real PostgreSQL of this machine.
#![allow(unreachable_pub, reason = "a test")]

pub mod answers;
pub mod archive;
pub mod copies;
pub mod electing;
pub mod programs;
pub mod restoring;
pub mod rough;
pub mod slow_disk;
pub mod takeover;
pub mod watched;

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
};

use pgherd_agent::{
    base::{
        identity::Identity,
        layout::{Layout, Peers},
        status_board::Board,
    },
    lease::{
        fencer::Fencer,
        store::{MemoryRegister, RegisterStore},
    },
    network::tls::{apply_certificates, build_client_config},
    postgres::binaries::Binaries,
    process::run::{assemble, run_agent},
    state::{agent::Agent, timeouts::Timeouts},
};
use pgherd_core::{
    agent_api::{Bootstrap, InstanceConfig, paths::SERVER_CA},
    backup::record::StoreConfig,
    cluster::register::{Register, VoterSet},
};
pub use pgherd_test_kit::free_port;
use pgherd_test_kit::{realistic, server::Server};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::watch,
    task::JoinHandle,
};

/// The test that runs, found without its path: root's home, where it may lie, is closed to the user `postgres`.
pub const THIS_PROGRAM: &str = "/proc/self/exe";

/// Writes `ca.crt`, `server-ca.crt`, `tls.*`, `replication.*` and, for the test, `operator.*`.
pub fn write_certificates(folder: &Path) {
    fs::create_dir_all(folder).unwrap();
    let mut authority = CertificateParams::new(Vec::new()).unwrap();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.distinguished_name.push(DnType::CommonName, "pgherd test CA");
    let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate().unwrap()).unwrap();
    for name in ["ca.crt", SERVER_CA] {
        fs::write(folder.join(name), authority.pem()).unwrap();
    }
    for (file, name, hosts) in [
        ("tls", "localhost", vec!["localhost".to_owned()]),
        ("replication", "pgherd_replication", Vec::new()),
        ("operator", "pgherd-operator", Vec::new()),
    ] {
        let mut params = CertificateParams::new(hosts).unwrap();
        params.distinguished_name = rcgen::DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &authority).unwrap();
        fs::write(folder.join(format!("{file}.crt")), certificate.pem()).unwrap();
        fs::write(folder.join(format!("{file}.key")), key.serialize_pem()).unwrap();
    }
}

/// An object store that nobody serves; there are no credentials for it either.
pub fn unserved_store() -> StoreConfig {
    StoreConfig {
        endpoint: "http://127.0.0.1:9".into(),
        bucket: "b".into(),
        prefix: String::new(),
        region: None,
        path_style: true,
        cloud: None,
        credentials_dir: "/nowhere".into(),
        credential_keys: None,
        credentials_origin: None,
        ca_file: None,
        encryption: None,
    }
}

/// A cluster `c` of some instances under one folder.
pub struct Cluster {
    pub root: tempfile::TempDir,
    pub register: Arc<MemoryRegister>,
    pub config: InstanceConfig,
    /// What archive_command and restore_command call.
    pub executable: PathBuf,
    /// For the agents that are started from now on.
    pub timeouts: Timeouts,
    /// Of PostgreSQL and of the agent's API.
    ports: BTreeMap<String, (u16, u16)>,
}

/// One running agent.
pub struct Instance {
    pub agent: Arc<Agent>,
    pub task: JoinHandle<()>,
    pub config: watch::Sender<Arc<InstanceConfig>>,
    _certificates: watch::Sender<u64>,
}

impl Cluster {
    pub fn new(register: MemoryRegister, instances: u32) -> Self {
        Self::within(Path::new("/tmp"), register, instances)
    }

    /// A cluster of one instance, whose commits wait for nobody.
    pub fn alone() -> Self {
        Self::new(MemoryRegister::new(Register { quorum: VoterSet::default(), ..takeover::first_register() }), 1)
    }

    pub fn within(parent: &Path, register: MemoryRegister, instances: u32) -> Self {
        if std::env::var_os("PGHERD_TEST_LOG").is_some() {
            let _started_before = tracing_subscriber::fmt().with_writer(std::io::stderr).try_init();
        }
        let root = tempfile::Builder::new().prefix("pgherd").tempdir_in(parent).unwrap();
        write_certificates(&root.path().join("certificates"));
        let app = root.path().join("app");
        fs::create_dir(&app).unwrap();
        for (name, content) in [("username", "app"), ("password", "it's \\ secret"), ("dbname", "app")] {
            fs::write(app.join(name), content).unwrap();
        }
        let config = InstanceConfig {
            parameters: BTreeMap::from([("shared_buffers".into(), "16MB".into())]),
            ..InstanceConfig::new("c", "db", instances, Bootstrap::Initdb)
        };
        let ports = (0..instances).map(|ordinal| (format!("c-{ordinal}"), (free_port(), free_port()))).collect();
        Self {
            root,
            register: Arc::new(register),
            config,
            executable: "/bin/false".into(),
            timeouts: Timeouts::default(),
            ports,
        }
    }

    pub fn layout(&self, pod: &str) -> Layout {
        let home = self.root.path().join(pod);
        let folder = |name: &str| -> PathBuf {
            let path = home.join(name);
            fs::create_dir_all(&path).unwrap();
            path
        };
        let at = |port: u16| ("localhost".to_owned(), port);
        let both = |(pod, (postgres, api)): (&String, &(u16, u16))| {
            [(pod.clone(), at(*postgres)), (format!("{pod}/agent"), at(*api))]
        };
        let peers = self.ports.iter().flat_map(both).collect();
        Layout {
            wal_volume: Some(home.join("wal")).filter(|folder| folder.is_dir()),
            volume: folder("volume"),
            pgdata: home.join("volume/pgdata"),
            run: folder("run"),
            socket_dir: folder("socket"),
            config: home.join("instance.json"),
            tls_source: self.root.path().join("certificates"),
            app: self.root.path().join("app"),
            extensions: home.join("extensions"),
            copy_scripts: home.join("copy-scripts"),
            passwd: "/etc/passwd".into(),
            postgres_port: self.ports[pod].0,
            api_port: self.ports[pod].1,
            probe_port: free_port(),
            executable: self.executable.clone(),
            peers: Peers::Fixed(peers),
        }
    }

    /// Agents that start from now on look for this pod's agent on a port where nobody listens.
    pub fn hide_agent(&mut self, pod: &str) {
        self.ports.get_mut(pod).unwrap().1 = free_port();
    }

    /// Another one at each call, as at each start.
    pub fn identity(&self, pod: &str, uid: &str) -> Identity {
        let boot_nonce = format!("nonce-{}", free_port());
        let address = Some(std::net::Ipv4Addr::LOCALHOST.into());
        Identity { pod: pod.into(), pod_uid: uid.into(), namespace: "db".into(), boot_nonce, address }
    }

    /// Runs this script where pgherd would be called, and names an object store that nobody serves.
    pub fn fake_program(&mut self, script: &str) {
        self.executable = self.root.path().join("executable");
        fs::write(&self.executable, script).unwrap();
        fs::set_permissions(&self.executable, fs::Permissions::from_mode(0o755)).unwrap();
        self.config.store = Some(unserved_store());
    }

    /// Starts a MinIO, to which the instances archive for as long as the returned value lives.
    pub async fn archive_to_minio(&mut self) -> Server {
        let minio = Server::start_minio(self.root.path()).await;
        self.fake_program(archive::CLIENT);
        self.config.store = Some(minio.config.clone());
        minio
    }

    /// Starts an agent for a pod; `uid` tells a new pod of an old name apart.
    pub fn start(&self, pod: &str, uid: &str) -> Instance {
        self.start_with(pod, uid, Fencer::none())
    }

    /// The same with a fencer.
    pub fn start_with(&self, pod: &str, uid: &str, fencer: Fencer) -> Instance {
        self.start_on(pod, uid, fencer, Box::new(Arc::clone(&self.register)))
    }

    /// The same with another way to the register.
    pub fn start_on(&self, pod: &str, uid: &str, fencer: Fencer, store: Box<dyn RegisterStore>) -> Instance {
        let layout = self.layout(pod);
        apply_certificates(&layout.tls_source, &layout.tls()).unwrap();
        let identity = self.identity(pod, uid);
        let (config_sender, config) = watch::channel(Arc::new(self.config.clone()));
        let (certificates_sender, certificates) = watch::channel(0);
        let board = Board::new(&identity);
        let mut agent = assemble(identity, layout, config, store, fencer, board);
        // The volume is a folder on a disk that may be more than half full of other things.
        agent.has_room = |_| true;
        agent.timeouts = self.timeouts;
        let agent = Arc::new(agent);
        let task = tokio::spawn(run_agent(Arc::clone(&agent), certificates));
        Instance { agent, task, config: config_sender, _certificates: certificates_sender }
    }
}

impl Instance {
    /// Asks the agent's API with one of the test's certificates (`replication` or `operator`); the answer's first line
    /// and everything after.
    pub async fn ask(&self, root: &Path, client: &str, method: &str, path: &str, body: &str) -> (String, String) {
        let mut stream = self.begin(root, client, method, path, body).await;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        let (first, rest) = answer.split_once("\r\n").unwrap();
        (first.to_owned(), rest.to_owned())
    }

    /// The same, of which the answer has yet to be read.
    pub async fn begin(
        &self,
        root: &Path,
        client: &str,
        method: &str,
        path: &str,
        body: &str,
    ) -> tokio_rustls::client::TlsStream<tokio::net::TcpStream> {
        let folder = root.join(format!("client-{client}"));
        fs::create_dir_all(&folder).unwrap();
        let source = root.join("certificates");
        fs::copy(source.join(SERVER_CA), folder.join(SERVER_CA)).unwrap();
        for kind in ["crt", "key"] {
            fs::copy(source.join(format!("{client}.{kind}")), folder.join(format!("replication.{kind}"))).unwrap();
        }
        let connector = tokio_rustls::TlsConnector::from(Arc::new(build_client_config(&folder).unwrap()));
        let stream = tokio::net::TcpStream::connect(("localhost", self.agent.layout.api_port)).await.unwrap();
        let mut stream = connector.connect("localhost".try_into().unwrap(), stream).await.unwrap();
        let length = body.len();
        let head = format!(
            "{method} {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\ncontent-type: application/json\r\n"
        );
        stream.write_all(format!("{head}content-length: {length}\r\n\r\n{body}").as_bytes()).await.unwrap();
        stream
    }

    /// Makes the commands for PostgreSQL's client programs, which connect as the superuser.
    pub fn clients(&self) -> impl Fn(&str) -> Command + use<> {
        let (sockets, port) = (self.agent.layout.socket_dir.clone(), self.agent.layout.postgres_port);
        move |name| {
            let mut command = Command::new(Binaries::observe().unwrap().program(name));
            command.env("PGHOST", &sockets).env("PGPORT", port.to_string()).env("PGUSER", "postgres");
            command
        }
    }

    /// Runs a script with psql, and returns its rows.
    pub async fn psql(&self, database: &str, script: &str) -> String {
        realistic::psql(&self.clients(), database, script).await.unwrap().trim().to_owned()
    }

    /// Ends as SIGTERM does.
    pub async fn terminate(self) {
        self.agent.shutdown.cancel();
        self.task.await.unwrap();
    }
}
