//! The kinds of volume that an instance has, and the names of their claims.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::PersistentVolumeClaim;

/// What the claims of one kind carry. Unlike their storage class, all of it can change on an existing claim.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClaimSettings {
    pub labels: BTreeMap<String, String>,
    pub annotations: BTreeMap<String, String>,
    /// The VolumeAttributesClass.
    pub attributes_class: Option<String>,
}

/// What a volume of an instance holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum VolumeKind {
    Data,
    /// The WAL, if the cluster has `spec.walStorage`.
    Wal,
}

impl VolumeKind {
    pub const ALL: [Self; 2] = [Self::Data, Self::Wal];

    /// The name of its claim template, and of the volume in a pod.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Data => "data",
            Self::Wal => "wal",
        }
    }

    /// The field of the spec that describes it.
    #[must_use]
    pub const fn field(self) -> &'static str {
        match self {
            Self::Data => "spec.storage",
            Self::Wal => "spec.walStorage",
        }
    }

    /// The name that the StatefulSet gives to the claim of this pod.
    #[must_use]
    pub fn name_claim(self, pod: &str) -> String {
        format!("{}-{pod}", self.name())
    }
}

/// What the name of an instance's claim says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClaimName<'a> {
    pub kind: VolumeKind,
    pub pod: &'a str,
}

impl<'a> ClaimName<'a> {
    /// None for a name that no claim template gives.
    #[must_use]
    pub fn parse(name: &'a str) -> Option<Self> {
        let of_kind = |kind: VolumeKind| Some(Self { kind, pod: name.strip_prefix(kind.name())?.strip_prefix('-')? });
        VolumeKind::ALL.into_iter().find_map(of_kind)
    }

    #[must_use]
    pub fn of(claim: &'a PersistentVolumeClaim) -> Option<Self> {
        Self::parse(claim.metadata.name.as_deref()?)
    }
}

/// Whether the StatefulSet made the claim for a volume of this kind.
#[must_use]
pub fn is_of_kind(claim: &PersistentVolumeClaim, kind: VolumeKind) -> bool {
    ClaimName::of(claim).is_some_and(|name| name.kind == kind)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_claim_gives_its_kind_and_its_pod() {
        assert_eq!(ClaimName::parse("wal-data-eu-2"), Some(ClaimName { kind: VolumeKind::Wal, pod: "data-eu-2" }));
        assert_eq!(VolumeKind::Data.name_claim("shop-0"), "data-shop-0");
        assert_eq!(ClaimName::parse("database-shop-0"), None);
    }
}
