//! Archives that the server sends as LZ4, decoded piece by piece. The rest of the crate sees only plain tar archives.

use bytes::{Buf, Bytes, BytesMut};
use compression_codecs::{
    DecodeV2, Lz4Decoder,
    core::util::{PartialBuffer, WriteBuffer},
};

use super::BaseBackupEvent;
use crate::replication::ReplicationError;

/// The server adds this to the name of each archive that it compresses.
const SUFFIX: &str = ".lz4";
/// The size of the server's LZ4 blocks. A smaller piece would make the decoder copy each block once more.
pub(crate) const PIECE_BYTES: usize = 256 << 10;

/// Decodes the compressed archives of a base backup, and passes all other events on unchanged.
#[derive(Debug, Default)]
pub(super) struct Unpacker {
    archive: Archive,
    /// Received, and not decoded yet.
    input: Bytes,
    /// The memory of the last piece. It is used again if that piece has been dropped.
    output: Bytes,
}

#[derive(Debug, Default)]
enum Archive {
    #[default]
    Plain,
    Compressed(Lz4Decoder),
    /// The compressed archive has reached its end mark.
    Ended,
}

impl Unpacker {
    /// Takes the server's next event, after [`Self::next_piece`] has returned `None`. Compressed data is kept for that function.
    pub(super) fn accept(&mut self, event: BaseBackupEvent) -> Result<Option<BaseBackupEvent>, ReplicationError> {
        match (event, &self.archive) {
            (event @ BaseBackupEvent::Progress(_), _) | (event @ BaseBackupEvent::Data(_), Archive::Plain) => {
                Ok(Some(event))
            }
            (BaseBackupEvent::Data(data), _) => {
                self.input = data;
                Ok(None)
            }
            (_, Archive::Compressed(_)) => Err(violation("it ends before its end mark")),
            (BaseBackupEvent::Archive { name, path }, _) => {
                let plain_name = name.strip_suffix(SUFFIX).map(str::to_owned);
                self.archive =
                    if plain_name.is_some() { Archive::Compressed(Lz4Decoder::new()) } else { Archive::Plain };
                Ok(Some(BaseBackupEvent::Archive { name: plain_name.unwrap_or(name), path }))
            }
            (event, _) => Ok(Some(event)),
        }
    }

    /// Returns up to [`PIECE_BYTES`] of the archive, or `None` when more input is needed.
    pub(super) fn next_piece(&mut self) -> Result<Option<Bytes>, ReplicationError> {
        // The end mark follows the last block, so the decoder has given all its output before the input is used up.
        while !self.input.is_empty() {
            let Archive::Compressed(decoder) = &mut self.archive else {
                return Err(violation("data follows its end mark"));
            };
            let reused = std::mem::take(&mut self.output).try_into_mut().ok().filter(|used| used.len() == PIECE_BYTES);
            let mut piece = reused.unwrap_or_else(|| BytesMut::zeroed(PIECE_BYTES));
            let (mut input, mut output) =
                (PartialBuffer::new(&self.input[..]), WriteBuffer::new_initialized(&mut piece));
            let has_ended = decoder.decode(&mut input, &mut output).map_err(violation)?;
            let (read, written) = (input.written().len(), output.written_len());
            self.input.advance(read);
            self.output = piece.freeze();
            if has_ended {
                self.archive = Archive::Ended;
            }
            if written > 0 {
                return Ok(Some(self.output.slice(..written)));
            }
        }
        Ok(None)
    }
}

fn violation(what: impl std::fmt::Display) -> ReplicationError {
    ReplicationError::Protocol(format!("an archive is not valid LZ4: {what}"))
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use compression_codecs::{
        EncodeV2, Lz4Encoder,
        lz4::params::{BlockSize, EncoderParams},
    };
    use proptest::prelude::*;

    use super::*;

    fn compress(plain: &[u8], block: BlockSize) -> Vec<u8> {
        let mut encoder = Lz4Encoder::new(EncoderParams::default().block_size(block));
        let mut packed = vec![0; 2 * plain.len() + (5 << 20)];
        let (mut input, mut output) = (PartialBuffer::new(plain), WriteBuffer::new_initialized(&mut packed));
        while !input.unwritten().is_empty() {
            encoder.encode(&mut input, &mut output).unwrap();
        }
        while !encoder.finish(&mut output).unwrap() {}
        output.written().to_vec()
    }

    fn rows(bytes: usize) -> &'static [u8] {
        static ROWS: LazyLock<Vec<u8>> =
            LazyLock::new(|| (0u64..150_000).flat_map(|n| (n * n / 7).to_be_bytes()).collect());
        &ROWS[..bytes]
    }

    /// Passes an archive through in messages of one size. All pieces are kept, so none of them may be overwritten.
    fn unpack(name: &str, sent: &[u8], message_bytes: usize) -> Result<Vec<u8>, ReplicationError> {
        let (mut unpacker, mut pieces) = (Unpacker::default(), Vec::new());
        let begin = |name: &str| BaseBackupEvent::Archive { name: name.into(), path: String::new() };
        assert_eq!(unpacker.accept(begin(name))?, Some(begin("base.tar")));
        for message in sent.chunks(message_bytes) {
            if let Some(BaseBackupEvent::Data(piece)) =
                unpacker.accept(BaseBackupEvent::Data(message.to_vec().into()))?
            {
                pieces.push(piece);
            }
            while let Some(piece) = unpacker.next_piece()? {
                assert!(piece.len() <= PIECE_BYTES);
                pieces.push(piece);
            }
        }
        unpacker.accept(BaseBackupEvent::Manifest(Bytes::new()))?;
        Ok(pieces.concat())
    }

    #[test]
    fn an_archive_without_the_suffix_passes_unchanged() {
        assert_eq!(unpack("base.tar", b"plain bytes", 4).unwrap(), b"plain bytes");
    }

    #[test]
    fn an_archive_that_ends_early_or_goes_on_after_its_end_is_refused() {
        let packed = compress(rows(600_000), BlockSize::Max256KB);
        let error = |sent: &[u8]| unpack("base.tar.lz4", sent, 32 << 10).unwrap_err().to_string();
        assert!(error(&packed[..packed.len() - 1]).contains("it ends before its end mark"));
        assert!(error(&[&packed[..], b"x"].concat()).contains("data follows its end mark"));
        assert!(error(b"this is not LZ4 at all").contains("not valid LZ4"));
    }

    proptest! {
        #[test]
        fn an_archive_comes_back_however_it_is_cut_into_messages(
            length in 0usize..1_200_000, message_bytes in 2000usize..400_000, has_large_blocks in any::<bool>(),
        ) {
            let plain = rows(length);
            let packed = compress(plain, if has_large_blocks { BlockSize::Max1MB } else { BlockSize::Max256KB });
            prop_assert!(unpack("base.tar.lz4", &packed, message_bytes).unwrap() == plain);
        }

        #[test]
        fn changed_bytes_give_an_error_or_a_bounded_output(changes in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 1..6)) {
            let mut packed = compress(rows(20_000), BlockSize::Max256KB);
            for (at, byte) in changes {
                let at = at.index(packed.len());
                packed[at] = byte;
            }
            // LZ4 can't expand more than 255 times.
            prop_assert!(unpack("base.tar.lz4", &packed, 5000).map_or(true, |plain| plain.len() <= 255 * packed.len()));
        }
    }
}
