//! Object stores in a temporary directory: MinIO, versitygw on plain files, Garage, SeaweedFS, Azurite, and MinIO behind a proxy that speaks as Google does.

mod brand;
mod secrets;

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Child, Command},
};

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use pgherd_backup::store::ObjectStore;
use pgherd_core::backup::{
    cloud::Cloud,
    record::{ClusterLocation, StoreConfig},
};

pub use self::{
    brand::Brand,
    secrets::{CLOUD_SECRET, PASSWORD, USER, list_tls_files, write_credentials},
};
use self::{brand::find_program, secrets::write_certificates};
use crate::{
    azurite::{self, Azurite},
    free_port, garage,
    google::{self, GoogleProxy},
    s3::{S3Server, Setup},
    seaweedfs, wait_until,
};

pub const BUCKET: &str = "backups";
/// Where buckets are below in virtual-hosted style.
pub const DOMAIN: &str = "s3.pgherd.test";

enum Program {
    /// MinIO or versitygw, whose buckets are folders.
    S3(Child),
    /// Garage or SeaweedFS.
    Managed(S3Server),
    Azurite(Azurite),
}

/// A server with one bucket; stopped when dropped.
pub struct Server {
    brand: Brand,
    program: Program,
    pub config: StoreConfig,
    folder: PathBuf,
}

impl Server {
    /// What most tests need: the store of this run. Garage and SeaweedFS are reached by TLS, and the others without it.
    pub async fn start_plain(parent: &Path) -> Self {
        match Brand::of_this_run() {
            brand @ (Brand::Garage | Brand::SeaweedFs) => Self::start(brand, parent).await,
            brand => Self::start_as(brand, parent).await,
        }
    }

    /// Starts the store of this run without TLS, because the tests' proxy reads the requests.
    pub async fn start_for_proxy(parent: &Path) -> Self {
        Self::start_as(Brand::of_this_run(), parent).await
    }

    /// Without TLS, for a test of what only S3 has.
    pub async fn start_s3(parent: &Path) -> Self {
        Self::start_as(Brand::of_this_run().or_minio(), parent).await
    }

    /// MinIO without TLS, whatever the store of this run is. It can be frozen, and started again.
    pub async fn start_minio(parent: &Path) -> Self {
        Self::start_as(Brand::Minio, parent).await
    }

    /// Without TLS, so that a proxy can stand before it.
    pub async fn start_as(brand: Brand, parent: &Path) -> Self {
        Self::start_with(brand, parent, None, None).await
    }

    /// By TLS, with a certificate of a private CA.
    pub async fn start(brand: Brand, parent: &Path) -> Self {
        Self::start_with(brand, parent, Some(&write_certificates(&parent.join("store-tls"), "127.0.0.1")), None).await
    }

    /// The same, with the bucket in the name of the host, for which alone the certificate is.
    pub async fn start_virtual_hosted(brand: Brand, parent: &Path) -> Self {
        let tls = write_certificates(&parent.join("store-tls"), &format!("{BUCKET}.{DOMAIN}"));
        Self::start_with(brand, parent, Some(&tls), Some(DOMAIN)).await
    }

    async fn start_with(brand: Brand, parent: &Path, tls: Option<&Path>, domain: Option<&str>) -> Self {
        let files = tls.map(list_tls_files);
        match brand {
            Brand::Minio | Brand::Versity => Self::start_program(brand, parent, tls, domain).await,
            Brand::Garage | Brand::SeaweedFs => Self::start_managed(brand, parent, tls, domain),
            Brand::Azurite => {
                let folder = parent.join("store");
                fs::create_dir_all(&folder).unwrap();
                let server = Azurite::start(&folder, CLOUD_SECRET, files.as_ref());
                server.create_container(BUCKET);
                let cloud = Some(Cloud::Azure { account: azurite::ACCOUNT.to_owned(), identity: None });
                let config = StoreConfig { cloud, ..build_config(server.endpoint.clone(), parent, tls) };
                Self { brand, program: Program::Azurite(server), config, folder }
            }
            Brand::Google => {
                let mut server = Self::start_program(brand, parent, None, None).await;
                let minio = server.config.endpoint.trim_start_matches("http://").parse().unwrap();
                google::open_bucket(minio, BUCKET, USER, PASSWORD);
                let endpoint = GoogleProxy::start(minio, BUCKET, CLOUD_SECRET, files.as_ref());
                let cloud = Some(Cloud::Google { workload_identity: false });
                server.config = StoreConfig { cloud, ..build_config(endpoint, parent, tls) };
                server
            }
        }
    }

    async fn start_program(brand: Brand, parent: &Path, tls: Option<&Path>, domain: Option<&str>) -> Self {
        let folder = parent.join("store");
        fs::create_dir_all(folder.join(BUCKET)).unwrap();
        let port = free_port();
        let child = brand.spawn(&format!("127.0.0.1:{port}"), &folder, tls, domain);
        let config = build_s3_config(port, parent, tls, domain);
        let server = Self { brand, program: Program::S3(child), config, folder };
        server.wait_up().await;
        server
    }

    async fn wait_up(&self) {
        let store = self.store().await;
        wait_until("the store answers", async || store.probe().await.is_ok()).await;
    }

    fn start_managed(brand: Brand, parent: &Path, tls: Option<&Path>, domain: Option<&str>) -> Self {
        let (folder, files) = (parent.join("store"), tls.map(list_tls_files));
        fs::create_dir_all(&folder).unwrap();
        let setup =
            Setup { folder: &folder, access_key: USER, secret_key: PASSWORD, tls: files.as_ref(), domain, free_port };
        let server = if brand == Brand::Garage { garage::start(&setup) } else { seaweedfs::start(&setup) };
        server.create_bucket(BUCKET);
        let port = if tls.is_some() { server.https_port } else { server.http_port };
        Self { brand, program: Program::Managed(server), config: build_s3_config(port, parent, tls, domain), folder }
    }

    /// Where a proxy reaches a server of [`Self::start_plain`] without TLS.
    pub fn http_endpoint(&self) -> String {
        match &self.program {
            Program::Managed(server) => format!("http://127.0.0.1:{}", server.http_port),
            Program::S3(_) | Program::Azurite(_) => self.config.endpoint.clone(),
        }
    }

    pub async fn store(&self) -> ObjectStore {
        ObjectStore::connect(&self.config).await.unwrap()
    }

    /// The place of a cluster whose system id is filled in by the first backup.
    pub fn location(&self) -> ClusterLocation {
        ClusterLocation { store: self.config.clone(), cluster: "shop".to_owned(), system_id: String::new() }
    }

    /// None for the other brands.
    pub fn azurite(&self) -> Option<&Azurite> {
        match &self.program {
            Program::Azurite(server) => Some(server),
            Program::S3(_) | Program::Managed(_) => None,
        }
    }

    /// Multipart uploads that are open, whatever their key.
    pub fn open_uploads(&self) -> usize {
        match &self.program {
            Program::Managed(server) => server.count_open_uploads(BUCKET),
            Program::Azurite(server) => server.count_empty_blobs(BUCKET),
            Program::S3(_) => self.list_upload_folders().count(),
        }
    }

    /// The open uploads that another process should have found. On Google, nothing leads to an upload whose writer was killed
    /// before it wrote the placeholder. Such an upload has no parts.
    pub fn findable_uploads(&self) -> usize {
        if self.brand != Brand::Google {
            return self.open_uploads();
        }
        self.list_upload_folders()
            .filter(|upload| list_folder(upload.clone()).flat_map(list_folder).next().is_some())
            .count()
    }

    /// Whether an open upload has got a whole part. Its folder alone proves less: it appears before the store has begun the upload.
    /// Stores that don't show their parts are asked whether an upload is open.
    pub fn has_uploaded_part(&self) -> bool {
        if !matches!(self.program, Program::S3(_)) {
            return self.open_uploads() > 0;
        }
        let entries = self.list_upload_folders().flat_map(list_folder);
        let mut files = entries.flat_map(|entry| list_folder(entry.clone()).chain([entry]));
        files.any(|file| file.metadata().is_ok_and(|found| found.len() >= 5 << 20))
    }

    /// MinIO and versitygw keep a folder for each upload, in a folder for the key. MinIO keeps the parts one folder deeper.
    fn list_upload_folders(&self) -> impl Iterator<Item = PathBuf> {
        let all = match self.brand {
            Brand::Versity => self.folder.join(BUCKET).join(".sgwtmp/multipart"),
            _ => self.folder.join(".minio.sys/multipart"),
        };
        list_folder(all).flat_map(list_folder)
    }

    /// Lets another pair of keys do everything. Only for MinIO and versitygw, and without TLS.
    pub fn add_user(&self, key: &str, secret: &str) {
        match self.brand {
            Brand::Minio => {
                let pair = ["--access-key", key, "--secret-key", secret];
                self.administrate(&[&["user", "svcacct", "add", "store", USER][..], &pair].concat());
            }
            _ => {
                self.administrate(&["create-user", "--access", key, "--secret", secret, "--role", "admin"]);
            }
        }
    }

    /// Ends it.
    pub fn remove_user(&self, key: &str) {
        match self.brand {
            Brand::Minio => self.administrate(&["user", "svcacct", "rm", "store", key]),
            _ => self.administrate(&["delete-user", "--access", key]),
        }
    }

    /// MinIO's client, which knows this server as `store`, with the rights of its owner. Only without TLS.
    pub fn mc(&self) -> Command {
        let mut command = Command::new(find_program("PGHERD_MC", "mc"));
        command.arg("--config-dir").arg(self.folder.with_extension("mc")).arg("--quiet");
        let address = self.config.endpoint.trim_start_matches("http://");
        command.env("MC_HOST_store", format!("http://{USER}:{PASSWORD}@{address}"));
        command
    }

    /// The server's own client, with the rights of its owner.
    fn administrate(&self, args: &[&str]) {
        let endpoint = &self.config.endpoint;
        let mut command = match self.brand {
            Brand::Minio => {
                let mut command = self.mc();
                command.arg("admin");
                command
            }
            _ => {
                let mut command = Command::new(self.brand.program());
                command.args(["admin", "--access", USER, "--secret", PASSWORD, "--endpoint-url", endpoint]);
                command
            }
        };
        let output = command.args(args).output().unwrap();
        assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// From now on connections are accepted, but get no answer.
    pub fn freeze(&self) {
        let Program::S3(child) = &self.program else { panic!("{:?} can't be frozen", self.brand) };
        kill(Pid::from_raw(child.id().try_into().unwrap()), Signal::SIGSTOP).unwrap();
    }

    /// Starts a server of [`Self::start_minio`] after [`Self::stop`], with what it had.
    pub async fn start_again(&mut self) {
        let address = self.config.endpoint.trim_start_matches("http://");
        self.program = Program::S3(self.brand.spawn(address, &self.folder, None, None));
        self.wait_up().await;
    }

    pub fn stop(&mut self) {
        match &mut self.program {
            Program::Azurite(server) => server.stop(),
            Program::Managed(server) => server.stop(),
            Program::S3(child) => {
                let _ = child.kill();
                let _ = child.wait();
            }
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop();
    }
}

fn build_s3_config(port: u16, parent: &Path, tls: Option<&Path>, domain: Option<&str>) -> StoreConfig {
    let scheme = if tls.is_some() { "https" } else { "http" };
    let endpoint = format!("{scheme}://{}:{port}", domain.unwrap_or("127.0.0.1"));
    StoreConfig { path_style: domain.is_none(), ..build_config(endpoint, parent, tls) }
}

fn build_config(endpoint: String, parent: &Path, tls: Option<&Path>) -> StoreConfig {
    StoreConfig {
        endpoint,
        bucket: BUCKET.to_owned(),
        prefix: "pre/fix".to_owned(),
        region: None,
        path_style: true,
        cloud: None,
        credentials_dir: write_credentials(&parent.join("credentials"), USER, PASSWORD),
        credential_keys: None,
        credentials_origin: None,
        ca_file: tls.map(|tls| tls.with_extension("ca").to_str().unwrap().to_owned()),
        encryption: None,
    }
}

/// The list is empty for a file, and for a folder that does not exist.
fn list_folder(folder: PathBuf) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}
