//! Headers of a tar archive.

use super::{TAR_BLOCK, TarEntry, TarError, TarKind};

/// Parses one header; `offset` is where its content begins.
pub(super) fn parse_header(header: &[u8; TAR_BLOCK], offset: u64) -> Result<TarEntry, TarError> {
    let at = offset.saturating_sub(TAR_BLOCK as u64);
    let number = |field: &'static str, range: std::ops::Range<usize>| {
        header.get(range).and_then(parse_number).ok_or(TarError::Number { offset: at, field })
    };
    let sum: u64 =
        header.iter().enumerate().map(|(i, byte)| if (148..156).contains(&i) { 32 } else { u64::from(*byte) }).sum();
    if number("checksum", 148..156)? != sum {
        return Err(TarError::Header { offset: at });
    }
    let name = text(header, 0..100)?;
    let prefix = if header.get(257..262) == Some(b"ustar") { text(header, 345..500)? } else { String::new() };
    let path = if prefix.is_empty() { name } else { format!("{prefix}/{name}") };
    // PostgreSQL names one directory like this: `./pg_wal/archive_status`.
    let path = path.strip_prefix("./").map_or(path.clone(), str::to_owned);
    let size = number("size", 124..136)?;
    let mode = u32::try_from(number("mode", 100..108)? & 0o7777).unwrap_or(0o600);
    let (kind, path) = match header.get(156) {
        Some(b'0' | 0) => (TarKind::File, path),
        Some(b'5') => (TarKind::Directory, path.trim_end_matches('/').to_owned()),
        Some(b'2') => (TarKind::Symlink(text(header, 157..257)?), path),
        other => return Err(TarError::Kind { path, kind: other.copied().unwrap_or_default() }),
    };
    if !path.is_empty() || kind != TarKind::Directory {
        validate_path(&path)?;
    }
    // A directory or link has no content, whatever its size field says.
    let size = if kind == TarKind::File { size } else { 0 };
    if offset.checked_add(size).is_none() {
        return Err(TarError::Number { offset: at, field: "size" });
    }
    Ok(TarEntry { path, kind, mode, size, offset })
}

/// The numbers of the user and the group; zero for one that is malformed.
pub(super) fn parse_owner(header: &[u8; TAR_BLOCK]) -> (u32, u32) {
    let number = |at: usize| u32::try_from(parse_number(header.get(at..at + 8)?)?).ok();
    (number(108).unwrap_or_default(), number(116).unwrap_or_default())
}

fn text(header: &[u8; TAR_BLOCK], range: std::ops::Range<usize>) -> Result<String, TarError> {
    let field = header.get(range).unwrap_or_default();
    let end = field.iter().position(|byte| *byte == 0).unwrap_or(field.len());
    let bytes = field.get(..end).unwrap_or_default();
    match std::str::from_utf8(bytes) {
        Ok(text) => Ok(text.to_owned()),
        Err(_) => Err(TarError::NotUtf8(String::from_utf8_lossy(bytes).into_owned())),
    }
}

/// An octal number between blanks, or base-256 when the first bit is set (files of 8 GiB and more).
fn parse_number(field: &[u8]) -> Option<u64> {
    if let Some((first, rest)) = field.split_first()
        && first & 0x80 != 0
    {
        return rest
            .iter()
            .try_fold(u64::from(first & 0x7F), |value, byte| value.checked_mul(256)?.checked_add(u64::from(*byte)));
    }
    let digits = std::str::from_utf8(field).ok()?.trim_matches(['\0', ' ']);
    if digits.is_empty() { Some(0) } else { u64::from_str_radix(digits, 8).ok() }
}

/// Accepts only relative paths of plain components: nothing in them can lead out of a directory.
pub fn validate_path(path: &str) -> Result<(), TarError> {
    let plain = |component: &str| !matches!(component, "" | "." | "..") && !component.contains('\0');
    if path.split('/').all(plain) { Ok(()) } else { Err(TarError::UnsafePath(path.chars().take(256).collect())) }
}
