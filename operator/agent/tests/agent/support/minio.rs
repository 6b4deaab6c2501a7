//! A real MinIO beside the instances, run by the same user.

use std::{
    any::Any,
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Duration,
};

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use pgherd_backup::store::ObjectStore;
use pgherd_core::backup::{cloud::Cloud, record::StoreConfig};
use pgherd_test_stores::azurite::{self, Azurite};
use tokio::time::{Instant, sleep};

use super::free_port;

const BUCKET: &str = "backups";
const SECRET: &str = "pgherd-test-secret";

/// Where the program is: `PGHERD_MINIO`, `~/.cache/pgherd/bin-*/minio`, or the PATH.
fn find() -> PathBuf {
    if let Ok(path) = std::env::var("PGHERD_MINIO") {
        return path.into();
    }
    let usual = || PathBuf::from(std::env::var("HOME").unwrap_or_default()).join(".cache/pgherd");
    let cache = std::env::var_os("PGHERD_CACHE").map_or_else(usual, PathBuf::from);
    let folders = fs::read_dir(cache).into_iter().flatten().flatten().map(|entry| entry.path());
    let cached = folders.map(|folder| folder.join("minio")).find(|path| path.is_file());
    let path = std::env::var_os("PATH").unwrap_or_default();
    let on_path = || std::env::split_paths(&path).map(|folder| folder.join("minio")).find(|path| path.is_file());
    cached.or_else(on_path).expect("no MinIO: run `make deps`, or set PGHERD_MINIO")
}

/// [`super::ran_as_postgres`] for a test that starts MinIO.
pub fn ran_as_postgres() -> bool {
    let shared = tempfile::tempdir_in("/tmp").unwrap();
    let env = if nix::unistd::getuid().is_root() { vec![share(shared.path())] } else { Vec::new() };
    super::ran_as_postgres_with(&env)
}

/// For [`super::ran_as_postgres_with`]: a copy of the program where another user may run it. Removed with the folder.
pub fn share(folder: &Path) -> (&'static str, String) {
    fs::set_permissions(folder, fs::Permissions::from_mode(0o755)).unwrap();
    let copy = folder.join("minio");
    let program = fs::canonicalize(find()).unwrap();
    if fs::hard_link(&program, &copy).is_err() {
        fs::copy(&program, &copy).unwrap();
    }
    fs::set_permissions(&copy, fs::Permissions::from_mode(0o755)).unwrap();
    ("PGHERD_MINIO", copy.to_str().unwrap().to_owned())
}

/// The store that `PGHERD_TEST_STORE` names: MinIO, or Azurite. The server stops when this is dropped.
pub struct ChosenStore {
    pub config: StoreConfig,
    _server: Box<dyn Any + Send + Sync>,
}

impl ChosenStore {
    pub async fn start(parent: &Path) -> Self {
        match std::env::var("PGHERD_TEST_STORE").as_deref() {
            Err(_) | Ok("minio") => {
                let minio = Minio::start(parent).await;
                Self { config: minio.config.clone(), _server: Box::new(minio) }
            }
            Ok("azurite") => {
                let (folder, credentials) = (parent.join("azurite"), parent.join("credentials"));
                fs::create_dir(&folder).unwrap();
                fs::create_dir(&credentials).unwrap();
                fs::write(credentials.join("accountKey"), azurite::render_key(SECRET)).unwrap();
                let server = Azurite::start(&folder, SECRET, None);
                server.create_container(BUCKET);
                let cloud = Some(Cloud::Azure { account: azurite::ACCOUNT.to_owned(), identity: None });
                Self {
                    config: StoreConfig { cloud, ..build_config(server.endpoint.clone(), &credentials) },
                    _server: Box::new(server),
                }
            }
            Ok(other) => panic!("PGHERD_TEST_STORE is {other}: these tests run on minio or azurite"),
        }
    }

    pub async fn store(&self) -> ObjectStore {
        ObjectStore::connect(&self.config).await.unwrap()
    }
}

fn build_config(endpoint: String, credentials: &Path) -> StoreConfig {
    StoreConfig {
        endpoint,
        bucket: BUCKET.to_owned(),
        prefix: "pre".to_owned(),
        region: None,
        path_style: true,
        cloud: None,
        credentials_dir: credentials.to_str().unwrap().to_owned(),
        credential_keys: None,
        credentials_origin: None,
        ca_file: None,
        encryption: None,
    }
}

/// A server with one bucket; stopped when dropped.
pub struct Minio {
    child: Child,
    folder: PathBuf,
    address: String,
    pub config: StoreConfig,
}

fn spawn(folder: &Path, address: &str) -> Child {
    Command::new(find())
        .args(["server", "--quiet", "--address", address, "--console-address", "127.0.0.1:0"])
        .arg(folder)
        .env("MINIO_ROOT_USER", "pgherd-test")
        .env("MINIO_ROOT_PASSWORD", SECRET)
        .env("MINIO_UPDATE", "off")
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap()
}

impl Minio {
    pub async fn start(parent: &Path) -> Self {
        let (folder, credentials) = (parent.join("minio"), parent.join("credentials"));
        fs::create_dir_all(folder.join(BUCKET)).unwrap();
        fs::create_dir_all(&credentials).unwrap();
        fs::write(credentials.join("accessKeyId"), "pgherd-test").unwrap();
        fs::write(credentials.join("secretAccessKey"), SECRET).unwrap();
        loop {
            let address = format!("127.0.0.1:{}", free_port());
            let child = spawn(&folder, &address);
            let config = build_config(format!("http://{address}"), &credentials);
            let mut minio = Self { child, folder: folder.clone(), address, config };
            // Another process may have taken the port meanwhile.
            if minio.wait_up().await {
                return minio;
            }
        }
    }

    /// False where it has ended.
    async fn wait_up(&mut self) -> bool {
        let store = self.store().await;
        let end = Instant::now() + Duration::from_secs(60);
        while store.probe().await.is_err() {
            if self.child.try_wait().unwrap().is_some() {
                return false;
            }
            assert!(Instant::now() < end, "MinIO does not answer: {:?}", store.probe().await);
            sleep(Duration::from_millis(50)).await;
        }
        true
    }

    /// From now on connections are accepted, but get no answer.
    pub fn freeze(&self) {
        kill(Pid::from_raw(self.child.id().try_into().unwrap()), Signal::SIGSTOP).unwrap();
    }

    /// From now on nobody answers.
    pub fn stop(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    /// The same server again, with what it had.
    pub async fn start_again(&mut self) {
        self.child = spawn(&self.folder, &self.address);
        assert!(self.wait_up().await, "MinIO has ended");
    }

    pub async fn store(&self) -> ObjectStore {
        ObjectStore::connect(&self.config).await.unwrap()
    }
}

impl Drop for Minio {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
