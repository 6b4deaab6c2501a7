//! When a running cluster does not follow the operator's default image. It goes by tags alone; agents report a changed sort order later.

use pgherd_crds::PostgresCluster;

use crate::settings::ImageMap;

/// Words in tags that name a system, and with it a C library.
const SYSTEMS: [&str; 5] = ["bullseye", "bookworm", "trixie", "forky", "alpine"];
/// The first releases whose official image was never built on bookworm, unless its tag said so.
const FIRST_ON_TRIXIE: [(u32, u32); 3] = [(15, 14), (16, 10), (17, 6)];

/// An earlier default that a cluster stays with.
pub(super) struct Kept {
    pub(super) image: String,
    /// The message in the status.
    pub(super) why: String,
}

/// Any pod that is made anew takes the default, so the default must not be an older release, or sort text differently.
pub(super) fn find_kept(cluster: &PostgresCluster, images: &ImageMap) -> Option<Kept> {
    let status = cluster.status.as_ref().filter(|_| cluster.spec.image.is_none())?;
    let (major, minor) = parse_release(status.version.as_deref()?)?;
    let default = images.get(&major).filter(|_| cluster.spec.version.is_none_or(|asked| asked == major))?;
    let before = match &status.rollout {
        // Removing spec.image asks for the default.
        Some(rollout) => rollout.worked_image.as_ref().filter(|_| !rollout.worked.contains_key("/image"))?,
        None => &status.effective.as_ref()?.image,
    };
    let (old, new) = (find_tag(before)?, find_tag(default)?);
    // After a major upgrade the earlier image can't read the data.
    if old.split(['.', '-']).next()?.parse() != Ok(major) {
        return None;
    }
    let is_older = parse_release(new)
        .is_some_and(|offered| offered < (major, minor) && parse_release(old).is_none_or(|had| offered < had));
    let is_bookworm = before.starts_with("docker.io/library/postgres:")
        && FIRST_ON_TRIXIE.iter().any(|&(of, first)| of == major && minor < first);
    let harm = match (find_system(old).or(is_bookworm.then_some("bookworm")), find_system(new)) {
        _ if is_older => format!("is older than PostgreSQL {major}.{minor}, which runs here"),
        (Some(old), Some(new)) if old != new => {
            format!("is built on {new} instead of {old}, and may sort text differently")
        }
        _ => return None,
    };
    let why = format!(
        "the cluster keeps the image {before} and gets no newer release, because the operator's default {default} {harm}: set spec.image, or \
         change postgresImages of the pgherd chart"
    );
    Some(Kept { image: before.clone(), why })
}

fn find_tag(image: &str) -> Option<&str> {
    Some(image.split('@').next()?.rsplit('/').next()?.split_once(':')?.1)
}

fn find_system(tag: &str) -> Option<&'static str> {
    SYSTEMS.into_iter().find(|system| tag.contains(system))
}

/// Major and minor version of `17.12` or `17.12-trixie`.
fn parse_release(text: &str) -> Option<(u32, u32)> {
    let (major, minor) = text.split('-').next()?.split_once('.')?;
    Some((major.parse().ok()?, minor.parse().ok()?))
}
