//! The clusters that faults are tried on.

use pgherd_e2e::postgres::major;

use crate::disk::{EXT4, XFS};

/// The namespace of those clusters.
pub(crate) const NAMESPACE: &str = "faults";

/// The cluster that a fault needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Mode {
    /// Three instances, whose manifest does not mention `synchronous`.
    Default,
    /// The same with two instances.
    Pair,
    /// A commit waits for one of two replicas.
    Required,
    /// A commit waits for nobody.
    Off,
    /// One instance, with the default settings.
    Single,
    /// As `Required`, each instance on a disk of its own.
    OwnDisk,
    /// The same with ext4 instead of XFS.
    Ext4Disk,
    /// As `Single`, on a very small disk that can move to another node.
    SingleDisk,
    /// As `Required`, with an archive and backups in an object store to which the way is a proxy.
    Backed,
    /// As `Default`, with an earlier major version of PostgreSQL.
    Former,
    /// As `Default`, with what another server needs to follow it.
    Logical,
    /// As `Off` with two instances, each on a disk of its own, and with the object store of `Backed`.
    SmallDisks,
    /// The same without an object store.
    SmallDisksAlone,
}

impl Mode {
    pub(crate) const ALL: [Self; 13] = [
        Self::Default,
        Self::Pair,
        Self::Required,
        Self::Off,
        Self::Single,
        Self::OwnDisk,
        Self::Ext4Disk,
        Self::SingleDisk,
        Self::Backed,
        Self::Former,
        Self::Logical,
        Self::SmallDisks,
        Self::SmallDisksAlone,
    ];

    /// The cluster's name.
    pub(crate) fn cluster(self) -> &'static str {
        match self {
            Self::Default => "plain",
            Self::Pair => "pair",
            Self::Required => "f",
            Self::Off => "async",
            Self::Single => "single",
            Self::OwnDisk => "disk",
            Self::Ext4Disk => "ext4",
            Self::SingleDisk => "movable",
            Self::Backed => "backed",
            Self::Former => "former",
            Self::Logical => "logical",
            Self::SmallDisks => "small",
            Self::SmallDisksAlone => "storeless",
        }
    }

    pub(crate) fn instances(self) -> u32 {
        match self {
            Self::Single | Self::SingleDisk => 1,
            Self::Pair | Self::SmallDisks | Self::SmallDisksAlone => 2,
            _ => 3,
        }
    }

    /// The storage class, if each instance has a disk of its own.
    pub(crate) fn disks(self) -> Option<&'static str> {
        match self {
            Self::OwnDisk | Self::SingleDisk | Self::SmallDisks | Self::SmallDisksAlone => Some(XFS),
            Self::Ext4Disk => Some(EXT4),
            _ => None,
        }
    }

    pub(crate) fn size(self) -> &'static str {
        match self {
            Self::SingleDisk => "400Mi",
            _ if self.disks().is_some() => "720Mi",
            _ => "1Gi",
        }
    }

    pub(crate) fn has_store(self) -> bool {
        matches!(self, Self::Backed | Self::SmallDisks)
    }

    /// A failover may lose the newest commits.
    pub(crate) fn may_lose_commits(self) -> bool {
        matches!(self, Self::Off | Self::SmallDisks | Self::SmallDisksAlone)
    }

    /// Whether a logical consumer follows the ledger. A slot would hold WAL on the disks whose free room the faults plan, an upgrade from 15
    /// refuses it, a migration has its own, and an earlier operator does not report its loss.
    pub(crate) fn has_consumer(self) -> bool {
        matches!(self, Self::Default | Self::Pair | Self::Required | Self::Off | Self::Single | Self::Backed)
            && std::env::var_os("PGHERD_E2E_EARLIER").is_none()
    }

    pub(crate) fn manifest(self) -> String {
        let mode = match self {
            Self::Default | Self::Pair | Self::Single | Self::SingleDisk | Self::Former | Self::Logical => "",
            Self::Off | Self::SmallDisks | Self::SmallDisksAlone => "  synchronous: {mode: \"Off\"}\n",
            Self::Required | Self::OwnDisk | Self::Ext4Disk | Self::Backed => {
                "  synchronous: {mode: Required, replicas: 1}\n"
            }
        };
        let (size, class) =
            (self.size(), self.disks().map(|class| format!(", storageClassName: {class}")).unwrap_or_default());
        let parameter = match self {
            Self::Logical => "wal_level: logical",
            _ if self.has_consumer() => "wal_level: logical, max_prepared_transactions: \"2\"",
            _ => "max_prepared_transactions: \"2\"",
        };
        let store = crate::object_store::render_store();
        let more = if self.has_store() { store.as_str() } else { "" };
        format!(
            "apiVersion: pgherd.dev/v1alpha1\nkind: PostgresCluster\nmetadata: {{name: {}}}\nspec:\n  version: {}\n  instances: {}\n  \
             storage: {{size: {size}{class}}}\n{mode}  postgresql: {{parameters: {{{parameter}}}}}\n{more}",
            self.cluster(),
            if self == Self::Former { "15".to_owned() } else { major() },
            self.instances()
        )
    }
}
