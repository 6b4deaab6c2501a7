//! The kinds of object store, and where their programs are.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use super::{PASSWORD, USER, list_folder};

/// Which program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Brand {
    Minio,
    Versity,
    Garage,
    SeaweedFs,
    Azurite,
    Google,
}

/// The variable's file, or the newest program in the cache whose name begins so, or that of this name on the PATH.
pub(super) fn find_program(variable: &str, name: &str) -> PathBuf {
    if let Ok(path) = std::env::var(variable) {
        return path.into();
    }
    let usual = || PathBuf::from(std::env::var("HOME").unwrap_or_default()).join(".cache/pgherd");
    let cache = std::env::var_os("PGHERD_CACHE").map_or_else(usual, PathBuf::from);
    let is_it = |path: &PathBuf| {
        let file = path.file_name().and_then(|file| file.to_str()).unwrap_or_default();
        path.is_file() && (file == name || file.strip_prefix(name).is_some_and(|rest| rest.starts_with("-v")))
    };
    let path = std::env::var_os("PATH").unwrap_or_default();
    let on_path = || std::env::split_paths(&path).map(|folder| folder.join(name)).find(|path| path.is_file());
    let is_bin = |folder: &PathBuf| folder.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"bin-"));
    let cached = list_folder(cache).filter(is_bin).flat_map(list_folder).filter(is_it).max();
    cached.or_else(on_path).unwrap_or_else(|| panic!("no {name}: run `make deps`, or set {variable}"))
}

impl Brand {
    /// The store that `PGHERD_TEST_STORE` names, or else MinIO.
    pub fn of_this_run() -> Self {
        match std::env::var("PGHERD_TEST_STORE").as_deref() {
            Err(_) | Ok("minio") => Self::Minio,
            Ok("versitygw") => Self::Versity,
            Ok("garage") => Self::Garage,
            Ok("seaweedfs") => Self::SeaweedFs,
            Ok("azurite") => Self::Azurite,
            Ok("google") => Self::Google,
            Ok(other) => panic!(
                "PGHERD_TEST_STORE is {other}: it must be minio, versitygw, garage, seaweedfs, azurite or google"
            ),
        }
    }

    /// Itself if it speaks S3 and tests can manage its users, and else MinIO.
    pub fn or_minio(self) -> Self {
        if self == Self::Versity { self } else { Self::Minio }
    }

    /// The path of the store's program.
    pub(super) fn program(self) -> PathBuf {
        match self {
            Self::Versity => find_program("PGHERD_VERSITYGW", "versitygw"),
            _ => find_program("PGHERD_MINIO", "minio"),
        }
    }

    /// Serves `folder` at `address`, by TLS if there are certificates in `tls`.
    pub(super) fn spawn(self, address: &str, folder: &Path, tls: Option<&Path>, domain: Option<&str>) -> Child {
        let mut command = Command::new(self.program());
        match self {
            Self::Versity => {
                command.args(["--quiet", "--port", address]);
                if let Some(tls) = tls {
                    command.arg("--cert").arg(tls.join("public.crt")).arg("--key").arg(tls.join("private.key"));
                }
                let users = folder.with_extension("users");
                fs::create_dir_all(&users).unwrap();
                command.arg("--iam-cache-disable").arg("--iam-dir").arg(users).arg("posix");
                command.envs(domain.map(|domain| ("VGW_VIRTUAL_DOMAIN", domain)));
                command.env("ROOT_ACCESS_KEY_ID", USER).env("ROOT_SECRET_ACCESS_KEY", PASSWORD);
            }
            _ => {
                command.args(["server", "--quiet", "--address", address, "--console-address", "127.0.0.1:0"]);
                command.args(tls.map(|tls| ["--certs-dir".into(), tls.as_os_str().to_owned()]).into_iter().flatten());
                command.envs(domain.map(|domain| ("MINIO_DOMAIN", domain)));
                command.env("MINIO_ROOT_USER", USER).env("MINIO_ROOT_PASSWORD", PASSWORD).env("MINIO_UPDATE", "off");
            }
        }
        command.arg(folder).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
    }
}
