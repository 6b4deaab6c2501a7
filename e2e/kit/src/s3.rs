//! What Garage and SeaweedFS have in common. Tests manage both through the S3 API, because their files do not show buckets or uploads.

use std::{
    fs::{self, File},
    net::TcpStream,
    path::{Path, PathBuf},
    process::{Child, Command},
    time::{Duration, Instant},
};

use crate::{Tls, curl, run};

const START_TIMEOUT: Duration = Duration::from_secs(60);

/// How a store is to be started.
#[derive(Debug)]
pub struct Setup<'a> {
    /// An existing folder for its data and its log.
    pub folder: &'a Path,
    pub access_key: &'a str,
    pub secret_key: &'a str,
    pub tls: Option<&'a Tls>,
    /// The domain below which buckets have their host names.
    pub domain: Option<&'a str>,
    pub free_port: fn() -> u16,
}

/// A store on loopback, which is stopped when this is dropped.
#[derive(Debug)]
pub struct S3Server {
    pub http_port: u16,
    /// The store listens here only if it has a certificate.
    pub https_port: u16,
    /// Sockets outside its folder, which a killed server leaves behind.
    pub(crate) sockets: Vec<PathBuf>,
    children: Vec<Child>,
    credentials: String,
    log: PathBuf,
}

impl S3Server {
    pub(crate) fn new(setup: &Setup<'_>) -> Self {
        Self {
            http_port: (setup.free_port)(),
            https_port: (setup.free_port)(),
            sockets: Vec::new(),
            children: Vec::new(),
            credentials: format!("{}:{}", setup.access_key, setup.secret_key),
            log: setup.folder.join("log"),
        }
    }

    /// Starts a program, and waits until it listens on these ports.
    pub(crate) fn spawn(&mut self, command: &mut Command, ports: &[u16]) {
        let log = File::options().create(true).append(true).open(&self.log).unwrap();
        let child = command.stdout(log.try_clone().unwrap()).stderr(log).spawn();
        let program = command.get_program().display();
        self.children
            .push(child.unwrap_or_else(|error| panic!("{program}: {error}. Run the tests through e2e/with/store.sh")));
        let deadline = Instant::now() + START_TIMEOUT;
        while ports.iter().any(|port| TcpStream::connect(("127.0.0.1", *port)).is_err()) {
            assert!(Instant::now() < deadline, "{program} does not listen: {}", fs::read_to_string(&self.log).unwrap());
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    pub fn create_bucket(&self, name: &str) {
        self.request("PUT", name);
    }

    #[must_use]
    pub fn count_open_uploads(&self, bucket: &str) -> usize {
        self.request("GET", &format!("{bucket}?uploads=")).matches("<UploadId>").count()
    }

    fn request(&self, method: &str, path_and_query: &str) -> String {
        let mut command = curl(None);
        command.args(["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", &self.credentials]);
        command.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "--request", method]);
        run(command.arg(format!("http://127.0.0.1:{}/{path_and_query}", self.http_port)))
    }

    pub fn stop(&mut self) {
        for mut child in self.children.drain(..) {
            child.kill().unwrap();
            child.wait().unwrap();
        }
        for socket in self.sockets.drain(..).filter(|socket| socket.exists()) {
            fs::remove_file(socket).unwrap();
        }
    }
}

impl Drop for S3Server {
    fn drop(&mut self) {
        self.stop();
    }
}
