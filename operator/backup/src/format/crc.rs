//! CRC32C of the bulk of a backup. `crc-fast` uses the processor's widest instructions for it, and the S3 client brings that library anyway.

use crc_fast::{CrcAlgorithm, Digest};

/// The CRC32C of these bytes.
pub(crate) fn sum(bytes: &[u8]) -> u32 {
    append(0, bytes)
}

/// The CRC32C of earlier bytes, whose sum is `before`, and these.
pub(crate) fn append(before: u32, bytes: &[u8]) -> u32 {
    // The algorithm's state is its result with all bits inverted.
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc32Iscsi, u64::from(!before));
    digest.update(bytes);
    u32::try_from(digest.finalize() & u64::from(u32::MAX)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn bytes_that_are_cut_anywhere_have_the_sum_that_another_library_finds(
            bytes in prop::collection::vec(any::<u8>(), 0..5000), cut in any::<prop::sample::Index>(),
        ) {
            let (first, second) = bytes.split_at(cut.index(bytes.len() + 1));
            prop_assert_eq!(append(sum(first), second), crc32c::crc32c(&bytes));
        }
    }
}
