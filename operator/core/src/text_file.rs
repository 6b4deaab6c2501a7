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

/// Why no client could send a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnusablePassword {
    /// It has the mark of UTF-16, or a zero byte beside each letter.
    #[error("is saved as UTF-16: save it as UTF-8 without a byte order mark")]
    Utf16,
    /// It has another encoding.
    #[error("is not UTF-8: save it in that encoding")]
    OtherEncoding,
    /// libpq would end the password there.
    #[error("has a NUL byte, which no client can send: remove it")]
    Nul,
}

/// The password in a Secret, without the line break that a tool has added. A byte order mark stays a part of it, because clients that
/// read the same Secret send that too.
///
/// # Errors
/// [`UnusablePassword`].
pub fn decode_password(bytes: &[u8]) -> Result<&str, UnusablePassword> {
    if decode_pem(bytes).is_err() || (bytes.len() > 2 && bytes.chunks(2).all(|pair| pair.contains(&0))) {
        return Err(UnusablePassword::Utf16);
    }
    let text = std::str::from_utf8(bytes).map_err(|_| UnusablePassword::OtherEncoding)?;
    if text.contains('\0') { Err(UnusablePassword::Nul) } else { Ok(text.trim_end_matches(['\n', '\r'])) }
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

    #[test]
    fn a_password_keeps_its_byte_order_mark_and_an_unusable_one_names_its_cause() {
        assert_eq!(decode_password("\u{feff}secret\r\n".as_bytes()), Ok("\u{feff}secret"));
        assert_eq!(decode_password(b"sec\0ret"), Err(UnusablePassword::Nul));
        assert_eq!(decode_password(b"caf\xe9"), Err(UnusablePassword::OtherEncoding));
        for bytes in [b"\xff\xfea\0", b"a\0b\0", b"\0a\0b"] {
            assert_eq!(decode_password(bytes), Err(UnusablePassword::Utf16));
        }
    }
}
