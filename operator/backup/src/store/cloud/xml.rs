//! What `object_store` does not pass on of the clouds' XML: the code of an error, and the access tier of a blob.

use std::collections::BTreeSet;

use aws_smithy_xml::decode::{Document, ScopedDecoder, try_data};

const BYTE_ORDER_MARK: &[u8] = b"\xEF\xBB\xBF";

fn parse(body: &[u8]) -> Option<Document<'_>> {
    Document::try_from(body.strip_prefix(BYTE_ORDER_MARK).unwrap_or(body)).ok()
}

fn read_text(element: &mut ScopedDecoder<'_, '_>) -> Option<String> {
    try_data(element).ok().map(|text| text.into_owned())
}

/// The `Code` and the `Message` of an error, as far as the body has them.
pub(super) fn parse_error(body: &[u8]) -> (Option<String>, Option<String>) {
    let (mut code, mut message) = (None, None);
    if let Some(mut document) = parse(body)
        && let Ok(mut root) = document.root_element()
    {
        while let Some(mut field) = root.next_tag() {
            if field.start_el().matches("Code") {
                code = read_text(&mut field);
            } else if field.start_el().matches("Message") {
                message = read_text(&mut field);
            }
        }
    }
    (code, message)
}

/// The names of the blobs that a listing of Azure shows in the tier Archive.
pub(super) fn list_archived(body: &[u8]) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    if let Some(mut document) = parse(body)
        && let Ok(mut root) = document.root_element()
    {
        while let Some(mut section) = root.next_tag() {
            while let Some(mut blob) = section.next_tag() {
                names.extend(find_archived(&mut blob));
            }
        }
    }
    names
}

fn find_archived(blob: &mut ScopedDecoder<'_, '_>) -> Option<String> {
    let (mut name, mut is_archived) = (None, false);
    while let Some(mut field) = blob.next_tag() {
        if field.start_el().matches("Name") {
            name = read_text(&mut field);
        } else if field.start_el().matches("Properties") {
            while let Some(mut property) = field.next_tag() {
                let is_tier = property.start_el().matches("AccessTier");
                is_archived |= is_tier && read_text(&mut property).as_deref() == Some("Archive");
            }
        }
    }
    name.filter(|_| is_archived)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_read_behind_a_byte_order_mark_and_other_text_has_no_code() {
        let body = "\u{feff}<?xml version=\"1.0\"?><Error><Code>ServerBusy</Code><Message>a &amp; b</Message></Error>";
        assert_eq!(parse_error(body.as_bytes()), (Some("ServerBusy".to_owned()), Some("a & b".to_owned())));
        for other in [&b""[..], b"Bad Gateway", b"<html><body>no</body></html>", b"\xff\xfe", b"<Error><Code>"] {
            assert_eq!(parse_error(other).0.filter(|code| !code.is_empty()), None);
        }
    }
}
