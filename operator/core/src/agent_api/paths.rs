//! Where things are in an instance's pod. The operator mounts them, the agent uses them.

/// Mount of the volume.
pub const VOLUME: &str = "/var/lib/pgherd/data";
/// The data directory on it.
pub const PGDATA: &str = "/var/lib/pgherd/data/pgdata";
/// The name of the folder on the volume that has the history of the load.
pub const LOAD_HISTORY: &str = "pgherd.activity";
/// Mount of the volume for WAL, where there is one.
pub const WAL_VOLUME: &str = "/var/lib/pgherd/wal";
/// An emptyDir: `bin/pgherd`, `passwd`, the agent's sockets.
pub const RUN: &str = "/run/pgherd";
/// PostgreSQL's unix socket directory (an emptyDir), where psql looks by default.
pub const POSTGRES_SOCKET: &str = "/var/run/postgresql";
/// The ConfigMap with [`super::InstanceConfig`] as `instance.json`.
pub const CONFIG: &str = "/etc/pgherd/config/instance.json";
/// `tls.crt` and `tls.key`, the server's; `server-ca.crt`, by which servers are verified; `ca.crt`, by which clients are; and clients'
/// certificates with their keys.
pub const TLS: &str = "/etc/pgherd/tls";
/// In that folder: the CAs by which servers are verified. Where a user gave their certificate, its CA is no authority over clients.
pub const SERVER_CA: &str = "server-ca.crt";
/// In that folder, with `spec.tls.clientCaSecretRef`: the CAs by which PostgreSQL verifies clients. Agents never trust them.
pub const CLIENT_CA: &str = "client-ca.crt";
/// In that folder, after the CA was replaced: the former CA. Sessions that it has authenticated must end.
pub const WITHDRAWN_CA: &str = "withdrawn-ca.crt";
/// The ConfigMap with [`super::PoolerConfig`] as `pooler.json`.
pub const POOLER_CONFIG: &str = "/etc/pgherd/pooler/pooler.json";
/// `tls.crt` and `tls.key` that a pooler shows its clients.
pub const POOLER_TLS: &str = "/etc/pgherd/pooler-tls";
/// The operator's copy of the last files of [`POOLER_TLS`] that could be used.
pub const POOLER_KEPT_TLS: &str = "/etc/pgherd/pooler-kept-tls";
/// Secret `<cluster>-app`: `username`, `password`, `dbname`.
pub const APP: &str = "/etc/pgherd/app";
/// An emptyDir with a folder for each extension image.
pub const EXTENSIONS: &str = "/extensions";
/// Has a folder for each entry of `spec.files`.
pub const FILES: &str = "/etc/pgherd/files";
/// While a copy is made, this has a folder for each script with `run: EachCopy`. The only file in that folder is the script.
pub const COPY_SCRIPTS: &str = "/etc/pgherd/copy-scripts";
/// Object store credentials: `accessKeyId`, `secretAccessKey`, optionally `sessionToken`.
pub const STORE: &str = "/etc/pgherd/object-store";
/// CA bundle of the object store: `ca.crt`.
pub const STORE_CA: &str = "/etc/pgherd/object-store-ca";
/// The credentials of the mirror. Only its Job has them.
pub const MIRROR_STORE: &str = "/etc/pgherd/mirror-store";
/// `ca.crt` of the mirror.
pub const MIRROR_STORE_CA: &str = "/etc/pgherd/mirror-store-ca";
/// The file with a ServiceAccount's token for Azure, in the folder of a store's credentials.
pub const AZURE_TOKEN: &str = "azure-token";
/// The same two for the store that a new cluster is recovered from.
pub const RECOVERY_STORE: &str = "/etc/pgherd/recovery-store";
/// CA bundle of the recovery store.
pub const RECOVERY_STORE_CA: &str = "/etc/pgherd/recovery-store-ca";
/// Folder of what opens encrypted objects of the store: [`AGE_IDENTITY`].
pub const ENCRYPTION: &str = "/etc/pgherd/encryption";
/// The same for the recovery store.
pub const RECOVERY_ENCRYPTION: &str = "/etc/pgherd/recovery-encryption";
/// Key of the Secret, and file in the folder: lines `AGE-SECRET-KEY-1…`.
pub const AGE_IDENTITY: &str = "identity";
/// The Secret of the server that a standby follows: `uri`, and usually `ca.crt`.
pub const SOURCE_SERVER: &str = "/etc/pgherd/source-server";
