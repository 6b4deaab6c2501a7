//! What the status says of extension images that were removed from the spec.

use super::input::StatusInput;

/// The removed images that nothing uses. Once an image is listed it stays so, because the next primary may have lost its files already.
pub(super) fn list_unused(input: &StatusInput<'_>) -> Vec<String> {
    let known = &input.cluster.status.unused_extension_images;
    // The list is part of what the stopped rollout has tried. Changing it would start that rollout again.
    if input.cluster.is_put_back {
        return known.clone();
    }
    let is_unused = |name: &&String| known.contains(name) || find_uses(input, name).is_some_and(<[String]>::is_empty);
    input.cluster.extensions.leaving.iter().filter(is_unused).cloned().collect()
}

/// Why the pods keep an image that the spec no longer has.
pub(super) fn explain_kept(input: &StatusInput<'_>) -> Option<String> {
    let unused = &input.cluster.status.unused_extension_images;
    input.cluster.extensions.leaving.iter().filter(|name| !unused.contains(name)).find_map(|name| {
        let first = find_uses(input, name)?.first()?;
        Some(format!(
            "the instances keep the extension image {name}, because {first}: remove that, or put the image back into \
             spec.postgresql.extensionImages"
        ))
    })
}

/// Returns what uses the image, or None until the primary has checked that.
fn find_uses<'a>(input: &'a StatusInput<'_>, image: &str) -> Option<&'a [String]> {
    let primary = input.holder_status().filter(|status| status.is_primary)?;
    primary.health.extension_uses.get(image).map(Vec::as_slice)
}
