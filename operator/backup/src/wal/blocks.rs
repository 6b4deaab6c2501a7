//! Takes a whole WAL record apart into its header, the blocks that it changes, and its main data. The layout is that of
//! `xlogrecord.h` in PostgreSQL 15 to 19.

use std::ops::Range;

use pgherd_core::postgres::lsn::Lsn;

use super::{Cursor, image::ImageHeader, records::Record};
use crate::headers::record::{
    FORK, HAS_IMAGE, LAST_BLOCK_ID, LONG_DATA, ORIGIN, RECORD_BYTES, SAME_FILE, SHORT_DATA, TOP_TRANSACTION,
};

/// The file of a table or an index. The database is 0 for the catalogs that all databases share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RelationFile {
    pub database: u32,
    /// `relfilenode`.
    pub number: u32,
}

impl RelationFile {
    /// Reads a `RelFileLocator`, and skips its tablespace.
    pub fn read(cursor: &mut Cursor<'_>) -> Option<Self> {
        cursor.u32()?;
        Some(Self { database: cursor.u32()?, number: cursor.u32()? })
    }
}

/// The fields that every record begins with.
#[derive(Clone, Copy, Debug)]
pub struct RecordHeader {
    /// The length of the whole record.
    pub bytes: usize,
    /// The transaction or subtransaction that wrote it, or 0.
    pub transaction: u32,
    /// Where the record before this one begins.
    pub previous: Lsn,
    /// The operation and its flags, which each resource manager defines for itself.
    pub info: u8,
    pub manager: u8,
}

impl RecordHeader {
    #[must_use]
    pub fn parse(record: Record<'_>) -> Option<Self> {
        let mut cursor = Cursor(record.head);
        Some(Self {
            bytes: usize::try_from(cursor.u32()?).ok()?,
            transaction: cursor.u32()?,
            previous: Lsn(cursor.u64()?),
            info: cursor.u8()?,
            manager: cursor.u8()?,
        })
    }
}

/// A page that a record changes.
#[derive(Clone, Debug)]
pub struct Block {
    /// Tells the blocks of one record apart.
    pub id: u8,
    pub file: RelationFile,
    /// False for the maps of free space and visibility.
    pub is_main_fork: bool,
    pub number: u32,
    image: Option<(ImageHeader, Range<usize>)>,
    data: Range<usize>,
}

impl Block {
    #[must_use]
    pub fn has_image(&self) -> bool {
        self.image.is_some()
    }
}

/// A whole record whose checksum is right.
#[derive(Clone, Debug)]
pub struct WholeRecord<'a> {
    pub begin: Lsn,
    pub header: RecordHeader,
    pub blocks: Vec<Block>,
    pub main_data: &'a [u8],
    /// The images and the data of all blocks.
    payload: &'a [u8],
}

impl<'a> WholeRecord<'a> {
    /// None for a record that is malformed, or of which the reader has kept only the beginning.
    #[must_use]
    pub fn parse(record: Record<'a>) -> Option<Self> {
        let header = RecordHeader::parse(record)?;
        let body = record.head.get(RECORD_BYTES..header.bytes)?;
        let (mut cursor, mut blocks) = (Cursor(body), Vec::<Block>::new());
        let (mut payload_bytes, mut main_bytes) = (0, 0);
        // The headers end where only the bytes remain that they have announced.
        while cursor.0.len() > payload_bytes + main_bytes {
            match cursor.u8()? {
                SHORT_DATA => main_bytes = cursor.u8()?.into(),
                LONG_DATA => main_bytes = usize::try_from(cursor.u32()?).ok()?,
                ORIGIN => _ = cursor.u16()?,
                TOP_TRANSACTION => _ = cursor.u32()?,
                id @ ..=LAST_BLOCK_ID => {
                    let block = read_block(&mut cursor, id, blocks.last())?;
                    payload_bytes = block.data.end;
                    blocks.push(block);
                }
                _ => return None,
            }
        }
        let payload = cursor.take(payload_bytes)?;
        Some(Self { begin: record.begin, header, blocks, main_data: cursor.take(main_bytes)?, payload })
    }

    #[must_use]
    pub fn block(&self, id: u8) -> Option<&Block> {
        self.blocks.iter().find(|block| block.id == id)
    }

    /// What the record says about its change of this block. It is usually empty if the block has an image.
    #[must_use]
    pub fn data(&self, block: &Block) -> &'a [u8] {
        self.payload.get(block.data.clone()).unwrap_or_default()
    }

    /// The page as it is after the change. None if the block has no image, or one that can't be unpacked.
    #[must_use]
    pub fn unpack_page(&self, block: &Block) -> Option<Vec<u8>> {
        let (header, range) = block.image.clone()?;
        header.unpack(self.payload.get(range)?)
    }
}

/// The file of a record's first block. The beginning of the record is enough for this.
pub(super) fn find_first_file(record: Record<'_>) -> Option<RelationFile> {
    let mut cursor = Cursor(record.head.get(RECORD_BYTES..)?);
    let id = cursor.u8().filter(|id| *id <= LAST_BLOCK_ID)?;
    read_block(&mut cursor, id, None).map(|block| block.file)
}

/// Reads an `XLogRecordBlockHeader` behind its id. In the payload, the block's image and data follow those of the block before it.
fn read_block(cursor: &mut Cursor<'_>, id: u8, before: Option<&Block>) -> Option<Block> {
    let (flags, data_bytes) = (cursor.u8()?, usize::from(cursor.u16()?));
    let image = if flags & HAS_IMAGE == 0 { None } else { Some(ImageHeader::read(cursor)?) };
    let file = if flags & SAME_FILE == 0 { RelationFile::read(cursor)? } else { before?.file };
    let image_at = before.map_or(0, |before| before.data.end);
    let data_at = image_at + image.map_or(0, |image| image.stored_bytes);
    Some(Block {
        id,
        file,
        is_main_fork: flags & FORK == 0,
        number: cursor.u32()?,
        image: image.map(|image| (image, image_at..data_at)),
        data: data_at..data_at + data_bytes,
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use proptest::prelude::*;

    use super::*;

    /// A record of transaction 700 with a right checksum.
    pub(crate) fn build_record(previous: u64, manager: u8, info: u8, body: &[u8]) -> Vec<u8> {
        let bytes = u32::try_from(RECORD_BYTES + body.len()).unwrap().to_le_bytes();
        let start = [&bytes[..], &700u32.to_le_bytes(), &previous.to_le_bytes(), &[info, manager, 0, 0]].concat();
        let checksum = crc32c::crc32c_append(crc32c::crc32c(body), &start);
        [&start[..], &checksum.to_le_bytes(), body].concat()
    }

    fn parse(head: &[u8]) -> Option<WholeRecord<'_>> {
        WholeRecord::parse(Record { begin: Lsn(0), head })
    }

    #[test]
    fn blocks_and_main_data_are_found_unless_the_end_is_missing() {
        let file = [1663u32, 5, 16_400].map(u32::to_le_bytes).concat();
        let first = [&[0, 0x20, 2, 0][..], &file, &[7, 0, 0, 0]].concat();
        let second = [1, SAME_FILE | 0x22, 1, 0, 9, 0, 0, 0];
        let bytes = build_record(8, 10, 0, &[&first[..], &second, &[ORIGIN, 1, 0, SHORT_DATA, 4], b"abcmain"].concat());
        let record = parse(&bytes).unwrap();
        let blocks =
            record.blocks.iter().map(|block| (block.file.number, block.is_main_fork, block.number, record.data(block)));
        assert_eq!(blocks.collect::<Vec<_>>(), [(16_400, true, 7, &b"ab"[..]), (16_400, false, 9, &b"c"[..])]);
        assert_eq!(record.main_data, b"main");
        for at in 0..bytes.len() {
            assert!(parse(&bytes[..at]).is_none(), "byte {at}");
        }
    }

    proptest! {
        #[test]
        fn random_bytes_with_a_right_checksum_never_panic(body in prop::collection::vec(prop_oneof![0u8..40, any::<u8>()], 0..200)) {
            let bytes = build_record(8, 10, 0, &body);
            if let Some(record) = parse(&bytes) {
                let used: usize = record.blocks.iter().map(|block| record.data(block).len()).sum();
                prop_assert!(used + record.main_data.len() <= body.len());
            }
        }
    }
}
