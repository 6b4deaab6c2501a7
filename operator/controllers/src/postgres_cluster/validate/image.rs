//! Which PostgreSQL a cluster runs: `spec.image` and `spec.version`.

mod kept;

use pgherd_crds::{PostgresCluster, v1alpha1::postgres_cluster::MajorVersion};
use serde_json::Value;

use super::Problems;
use crate::{postgres_cluster::validate::References, settings::ImageMap};

/// The PostgreSQL major version of a new cluster when nothing says otherwise.
const DEFAULT_VERSION: u32 = 17;

/// The image: the user's, or the operator's for the version that is asked for, that the data has or that the backup has.
pub(super) fn choose_image(
    cluster: &PostgresCluster,
    references: &References,
    images: &ImageMap,
    problems: &mut Problems,
) -> String {
    let spec = &cluster.spec;
    let of_data = find_version(cluster);
    if let (Some(asked), Some(of_data)) = (spec.version, of_data)
        && asked != of_data
        && !is_upgrade(cluster, asked, of_data)
    {
        problems.add("spec.version", explain_version(asked, of_data));
    }
    if let Some(image) = &spec.image {
        return image.clone();
    }
    if let Some(kept) = kept::find_kept(cluster, images) {
        return kept.image;
    }
    // A backup says what a new cluster's data will be, and nothing any more once the data is there.
    let of_backup = references.backup.as_ref().and_then(|backup| backup.status.as_ref()?.server_version);
    let version = spec.version.or(of_data).or(of_backup.map(|number| number / 10_000)).unwrap_or(DEFAULT_VERSION);
    images.get(&version).cloned().unwrap_or_else(|| {
        let known: Vec<String> = images.keys().map(ToString::to_string).collect();
        let message = format!("no image is configured for PostgreSQL {version} (configured: {}); set spec.image, or add one to postgresImages of the pgherd chart", known.join(", "));
        problems.add("spec.version", message);
        String::new()
    })
}

/// Why the cluster does not follow the operator's default image, if that is so.
pub(super) fn explain_kept_image(cluster: &PostgresCluster, images: &ImageMap) -> Option<String> {
    kept::find_kept(cluster, images).map(|kept| kept.why)
}

/// A major version that the data is to be brought to.
#[derive(Clone, Debug, PartialEq)]
pub struct PendingUpgrade {
    pub version: u32,
    /// It is the one of before the last upgrade.
    pub goes_back: bool,
    /// The image of that version.
    pub image: String,
    /// What instances run with until then.
    pub image_before: String,
    /// The fields of the spec that said so.
    pub rolled_before: Vec<(String, Option<Value>)>,
}

/// The upgrade that the spec asks for, if it is one that it may ask for.
pub(super) fn find_upgrade(cluster: &PostgresCluster, image: &str) -> Option<PendingUpgrade> {
    let (version, status) = (cluster.spec.version?, cluster.status.as_ref()?);
    let worked = status.rollout.as_ref().map(|rollout| &rollout.worked);
    let of_data = find_version(cluster)?;
    is_upgrade(cluster, version, of_data).then_some(())?;
    let effective = &status.effective.as_ref()?.image;
    // A version that was raised before the data's was known has become the effective one already.
    let worked_image = status.rollout.as_ref().and_then(|rollout| rollout.worked_image.as_ref());
    let image_before = worked_image.filter(|_| effective == image).unwrap_or(effective).clone();
    Some(PendingUpgrade {
        version,
        goes_back: version < of_data,
        image: image.to_owned(),
        image_before,
        rolled_before: ["/version", "/image"]
            .map(|field| (field.to_owned(), worked.and_then(|worked| worked.get(field)).cloned()))
            .into(),
    })
}

fn is_upgrade(cluster: &PostgresCluster, asked: u32, of_data: u32) -> bool {
    let updates = cluster.spec.updates.as_ref();
    let is_permitted = updates.is_some_and(|updates| updates.major_version == Some(MajorVersion::InPlace));
    (asked > of_data && is_permitted) || (asked < of_data && goes_back(cluster, asked))
}

/// An instance keeps the data of that version.
fn goes_back(cluster: &PostgresCluster, asked: u32) -> bool {
    let upgrade = cluster.status.as_ref().and_then(|status| status.upgrade.as_ref());
    upgrade.is_some_and(|upgrade| (upgrade.from == asked && upgrade.kept.is_some()) || upgrade.version == asked)
}

/// The major version of the data.
fn find_version(cluster: &PostgresCluster) -> Option<u32> {
    cluster.status.as_ref()?.version.as_deref()?.split('.').next()?.parse().ok()
}

/// What to do about a `spec.version` that is not the data's. Only later versions are sure to read a dump; logical replication goes either way.
fn explain_version(asked: u32, of_data: u32) -> String {
    let dump = if asked > of_data { "by pg_dump, or " } else { "" };
    let in_place = if asked > of_data { "set spec.updates.majorVersion to InPlace, or " } else { "" };
    format!(
        "is {asked}, and the data is of PostgreSQL {of_data}, which no other major version can read: set it back to {of_data}. To have {asked}, {in_place}make a \
         new cluster of that version and bring the data there {dump}by logical replication with the parameter wal_level: logical here"
    )
}

#[cfg(test)]
mod tests {
    use pgherd_crds::{
        PostgresClusterStatus,
        v1alpha1::postgres_cluster::{EffectiveValues, RolloutStatus},
    };

    use super::*;
    use crate::postgres_cluster::test_support::{cluster, images, validated};

    /// The image of a cluster whose data is of this version, or what is wrong.
    fn choose(spec: &str, data: &str) -> Result<String, String> {
        let mut cluster = cluster(&format!("{{instances: 3, storage: {{size: 10Gi}}{spec}}}"));
        cluster.status = Some(PostgresClusterStatus { version: Some(data.into()), ..PostgresClusterStatus::default() });
        let mut problems = Problems::default();
        let image = choose_image(&cluster, &References::default(), &images(), &mut problems);
        let problems: Vec<String> = problems.0.iter().map(ToString::to_string).collect();
        if problems.is_empty() { Ok(image) } else { Err(problems.join("; ")) }
    }

    #[test]
    fn the_image_is_of_the_datas_version() {
        assert_eq!(choose("", "16.4").unwrap(), "registry/pg:16");
        assert_eq!(choose(", version: 16", "16.4").unwrap(), "registry/pg:16");
        assert_eq!(choose(", image: own", "16.4").unwrap(), "own");
    }

    #[test]
    fn another_major_version_is_refused_with_the_ways_there() {
        let up = choose(", version: 17", "16.4").unwrap_err();
        assert!(up.starts_with("spec.version: is 17, and the data is of PostgreSQL 16"), "{up}");
        assert!(up.contains("set it back to 16") && up.contains("by pg_dump, or by logical replication"), "{up}");
        let down = choose(", version: 16", "17.11").unwrap_err();
        assert!(down.contains("by logical replication") && !down.contains("pg_dump"), "{down}");
        // What it advises is taken.
        let way = "{instances: 3, storage: {size: 10Gi}, postgresql: {parameters: {wal_level: logical}}}";
        assert_eq!(validated(way).parameters["wal_level"], "logical");
    }

    #[test]
    fn a_new_default_brings_neither_an_older_release_nor_another_c_library() {
        let image = |tag: &str| format!("docker.io/library/postgres:{tag}");
        let images = ImageMap::from([(17, image("17.12-trixie"))]);
        for (before, running, was_own, said) in [
            ("17", "17.9", false, None),
            ("17", "17.12", false, None),
            ("17.11-trixie", "17.11", false, None),
            ("16.16-bookworm", "17.12", false, None),
            ("17.13-bookworm", "17.13", true, None),
            ("17", "17.13", false, Some("older than PostgreSQL 17.13")),
            ("17.13-trixie@sha256:00", "17.13", false, Some("older than PostgreSQL 17.13")),
            ("17", "17.4", false, Some("trixie instead of bookworm")),
            ("17.11-alpine3.23", "17.11", false, Some("trixie instead of alpine")),
        ] {
            let mut cluster = cluster("{instances: 3, storage: {size: 10Gi}}");
            let worked = was_own.then(|| ("/image".to_owned(), image(before).into())).into_iter().collect();
            let rollout = Some(RolloutStatus { worked, worked_image: Some(image(before)), ..RolloutStatus::default() });
            cluster.status =
                Some(PostgresClusterStatus { version: Some(running.into()), rollout, ..Default::default() });
            let chosen = choose_image(&cluster, &References::default(), &images, &mut Problems::default());
            assert_eq!(chosen, image(if said.is_some() { before } else { "17.12-trixie" }), "{before} at {running}");
            let why = explain_kept_image(&cluster, &images);
            assert_eq!(why.is_some(), said.is_some());
            assert!(why.unwrap_or_default().contains(said.unwrap_or_default()), "{before} at {running}");
        }
    }

    #[test]
    fn a_version_raised_in_the_first_seconds_keeps_the_image_of_the_data() {
        let mut cluster =
            cluster("{instances: 1, storage: {size: 1Gi}, version: 17, updates: {majorVersion: InPlace}}");
        for (effective, expected) in [("pg:17", "pg:16.3"), ("pg:16.4", "pg:16.4")] {
            cluster.status = Some(PostgresClusterStatus {
                version: Some("16.3".into()),
                effective: Some(EffectiveValues { image: effective.into(), ..EffectiveValues::default() }),
                rollout: Some(RolloutStatus { worked_image: Some("pg:16.3".into()), ..RolloutStatus::default() }),
                ..PostgresClusterStatus::default()
            });
            assert_eq!(find_upgrade(&cluster, "pg:17").unwrap().image_before, expected);
        }
    }
}
