//! The certificates and keys that PgBouncer reads. It gets copies, so that it never sees files that have not been tried.

use std::{fs, io, path::Path};

use pgherd_core::agent_api::paths;

use crate::network::tls::write_private;

/// Files in the pooler's folder: what clients are shown.
pub(super) const CLIENT_SIDE: [&str; 2] = ["client.crt", "client.key"];
/// And what servers are verified by and shown.
pub(super) const SERVER_SIDE: [&str; 3] = ["server-ca.crt", "pooler.crt", "pooler.key"];

/// The content of each file of [`CLIENT_SIDE`] and of [`SERVER_SIDE`].
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Certificates {
    client_side: Vec<Vec<u8>>,
    server_side: Vec<Vec<u8>>,
}

impl Certificates {
    /// Whether the pod has the mount of `tlsSecretRef`.
    pub(super) fn are_users() -> io::Result<bool> {
        Path::new(paths::POOLER_TLS).try_exists()
    }

    /// Those that are mounted now.
    pub(super) fn read_wanted() -> io::Result<Self> {
        Self::read(if Self::are_users()? { paths::POOLER_TLS } else { paths::TLS })
    }

    /// What can stand in for the user's certificate: the one that was accepted `last`, and then the operator's copy. The instances'
    /// certificate never does, because clients that verify the pooler would refuse it.
    pub(super) fn list_earlier(last: Option<&Self>) -> io::Result<Vec<Self>> {
        let server_side = read_all(paths::TLS, &SERVER_SIDE)?;
        let mut earlier = Vec::from_iter(last.map(|last| Self { server_side, ..last.clone() }));
        match Self::read(paths::POOLER_KEPT_TLS) {
            Ok(kept) => earlier.push(kept),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
        Ok(earlier)
    }

    fn read(shown: &str) -> io::Result<Self> {
        let client_side = read_all(shown, &["tls.crt", "tls.key"])?;
        Ok(Self { client_side, server_side: read_all(paths::TLS, &SERVER_SIDE)? })
    }

    pub(super) fn write(&self, folder: &Path) -> io::Result<()> {
        let mut files = CLIENT_SIDE.iter().zip(&self.client_side).chain(SERVER_SIDE.iter().zip(&self.server_side));
        files.try_for_each(|(name, content)| write_private(&folder.join(name), content))
    }
}

fn read_all(folder: &str, names: &[&str]) -> io::Result<Vec<Vec<u8>>> {
    let read = |name: &&str| {
        let explain =
            |error: io::Error| io::Error::new(error.kind(), format!("failed to read {folder}/{name}: {error}"));
        fs::read(Path::new(folder).join(name)).map_err(explain)
    };
    names.iter().map(read).collect()
}
