//! Unpacks the image of a page in a WAL record. PostgreSQL leaves out the unused middle of the page, which it calls the hole, and
//! compresses the rest as `wal_compression` says. An image of a server that was built with another page size can't be unpacked.

use super::Cursor;
use crate::headers::{
    page::PAGE_BYTES,
    record::{HAS_HOLE, LZ4, PGLZ, ZSTD},
};

const COMPRESSION: u8 = PGLZ | LZ4 | ZSTD;

/// `XLogRecordBlockImageHeader`.
#[derive(Clone, Copy, Debug)]
pub(super) struct ImageHeader {
    pub(super) stored_bytes: usize,
    hole_at: usize,
    hole_bytes: usize,
    compression: u8,
}

impl ImageHeader {
    pub(super) fn read(cursor: &mut Cursor<'_>) -> Option<Self> {
        let (stored_bytes, hole_at, flags) = (cursor.u16()?.into(), cursor.u16()?.into(), cursor.u8()?);
        let compression = flags & COMPRESSION;
        let hole_bytes = match (flags & HAS_HOLE, compression) {
            (0, _) => 0,
            (_, 0) => PAGE_BYTES.saturating_sub(stored_bytes),
            _ => cursor.u16()?.into(),
        };
        Some(Self { stored_bytes, hole_at, hole_bytes, compression })
    }

    /// The whole page, with zeros in its hole.
    pub(super) fn unpack(self, stored: &[u8]) -> Option<Vec<u8>> {
        let bytes = PAGE_BYTES.checked_sub(self.hole_bytes)?;
        let plain = match self.compression {
            0 => stored.to_vec(),
            PGLZ => decompress_pglz(stored, bytes)?,
            LZ4 => lz4::block::decompress(stored, Some(i32::try_from(bytes).ok()?)).ok()?,
            ZSTD => zstd::bulk::decompress(stored, bytes).ok()?,
            _ => return None,
        };
        let (before, after) = plain.split_at_checked(self.hole_at)?;
        (plain.len() == bytes).then(|| [before, &vec![0; self.hole_bytes], after].concat())
    }
}

/// PostgreSQL's own compression (`pg_lzcompress.c`). Each bit of a control byte announces either one literal byte, or a reference to
/// earlier output. A reference has 4 bits of length and 12 bits of distance, and the greatest length is extended by a third byte.
fn decompress_pglz(stored: &[u8], bytes: usize) -> Option<Vec<u8>> {
    let (mut input, mut output) = (Cursor(stored), Vec::with_capacity(bytes));
    while output.len() < bytes {
        let control = input.u8()?;
        for bit in 0..8 {
            if output.len() >= bytes {
                break;
            }
            let first = input.u8()?;
            if control & (1 << bit) == 0 {
                output.push(first);
                continue;
            }
            let distance = (usize::from(first >> 4) << 8) | usize::from(input.u8()?);
            let extension = if first & 0x0F == 0x0F { input.u8()? } else { 0 };
            let length = 3 + usize::from(first & 0x0F) + usize::from(extension);
            let from = output.len().checked_sub(distance)?;
            // A reference may reach into its own output, so it is copied byte by byte.
            for at in from..from + length {
                output.push(*output.get(at)?);
            }
        }
    }
    Some(output)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn pglz_repeats_earlier_output_and_refuses_a_reference_to_before_its_start() {
        assert_eq!(decompress_pglz(&[0b0100, b'a', b'b', 0x02, 2, b'c'], 8).unwrap(), b"abababac");
        assert_eq!(decompress_pglz(&[0b10, b'x', 0x0F, 1, 2], 21).unwrap(), [b'x'; 21]);
        for distance in [0, 3] {
            assert_eq!(decompress_pglz(&[0b0100, b'a', b'b', 0x02, distance], 7), None);
        }
    }

    proptest! {
        #[test]
        fn random_bytes_give_a_whole_page_or_none(
            stored in prop::collection::vec(any::<u8>(), 0..100), hole_at in 0usize..100, hole_bytes in 8100usize..8200,
            compression in prop::sample::select(vec![0, PGLZ, LZ4, ZSTD, COMPRESSION]),
        ) {
            let page = ImageHeader { stored_bytes: stored.len(), hole_at, hole_bytes, compression }.unpack(&stored);
            prop_assert!(page.is_none_or(|page| page.len() == PAGE_BYTES));
        }
    }
}
