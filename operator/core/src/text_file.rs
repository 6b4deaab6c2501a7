//! The text of a file that a user has saved. Programs on Windows often begin it with a byte order mark, or write UTF-16.

/// The bytes are not text in UTF-8.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it is not UTF-8: save it in that encoding (in PowerShell, with Set-Content -Encoding utf8)")]
pub struct NotUtf8;

/// The text without its byte order mark.
///
/// # Errors
/// [`NotUtf8`], also for UTF-16 without a mark, which has zero bytes between its letters.
pub fn decode(bytes: &[u8]) -> Result<&str, NotUtf8> {
    std::str::from_utf8(skip_mark(bytes)).ok().filter(|text| !text.contains('\0')).ok_or(NotUtf8)
}

/// As [`decode`], for PEM. The comments between its blocks may be in any encoding.
///
/// # Errors
/// [`NotUtf8`] for UTF-16 with a byte order mark.
pub fn decode_pem(bytes: &[u8]) -> Result<&[u8], NotUtf8> {
    if matches!(bytes, [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..]) { Err(NotUtf8) } else { Ok(skip_mark(bytes)) }
}

fn skip_mark(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mark_of_utf_8_is_skipped_and_utf_16_is_refused() {
        assert_eq!((decode(b"\xEF\xBB\xBFkey"), decode(b"key")), (Ok("key"), Ok("key")));
        for other in [&b"\xFF\xFEk\0"[..], b"\xFE\xFF\0k", b"k\0e\0", b"caf\xE9"] {
            assert_eq!(decode(other), Err(NotUtf8));
        }
        assert_eq!(decode_pem(b"\xEF\xBB\xBF# caf\xE9"), Ok(&b"# caf\xE9"[..]));
        assert_eq!(decode_pem(b"\xFF\xFE-\0"), Err(NotUtf8));
    }
}
