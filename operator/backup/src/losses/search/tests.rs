//! The search on WAL that no server writes. `operator/tests/streams/losses.rs` has the tests with a real server.

use proptest::prelude::*;

use super::*;
use crate::{
    losses::LossKind,
    wal::{PAGE_BYTES, build_record, segment_with},
};

const BEGIN: u64 = 0x30_0000;
const FIRST_RECORD: usize = 40;

/// The resource manager, the `info` and the body of a record.
type Draft = (u8, u8, Vec<u8>);

fn words(numbers: &[u32]) -> Vec<u8> {
    numbers.iter().flat_map(|number| number.to_le_bytes()).collect()
}

/// The body of a record that changes the first page of a file in database 5.
fn change_page(file: u32, image: &[u8], data: &[u8], main: &[u8]) -> Vec<u8> {
    let length = |bytes: &[u8]| u16::try_from(bytes.len()).unwrap().to_le_bytes();
    let (flags, image_header) = match image {
        [] => (0, Vec::new()),
        // The hole is in the middle of the image.
        _ => (0x10, [&length(image)[..], &length(&image[..image.len() / 2]), &[1]].concat()),
    };
    let block = [&[0, flags][..], &length(data), &image_header, &words(&[1663, 5, file, 0])].concat();
    [&block[..], &[255, length(main)[0]], image, data, main].concat()
}

fn delete_row() -> Draft {
    (10, 0x10, change_page(16_400, &[], &[], &[0; 8]))
}

fn commit(flagged_parts: &[u32]) -> Draft {
    let main = [vec![0; 8], words(flagged_parts)].concat();
    (1, 0x80, [vec![255, u8::try_from(main.len()).unwrap()], main].concat())
}

fn switch() -> Draft {
    (0, 0x40, Vec::new())
}

/// A segment with these records, which must fit on its first page.
fn build_segment(drafts: &[Draft]) -> Vec<u8> {
    let (mut segment, mut at, mut previous) = (segment_with(BEGIN, 0, &[]), FIRST_RECORD, 0);
    for (manager, info, body) in drafts {
        let record = build_record(previous, *manager, *info, body);
        segment[at..PAGE_BYTES][..record.len()].copy_from_slice(&record);
        (previous, at) = (BEGIN + at as u64, (at + record.len()).next_multiple_of(8));
    }
    segment
}

const WANTED: Wanted = Wanted {
    reachable_from: Lsn(BEGIN),
    since: Timestamp::UNIX_EPOCH,
    min_rows: 2,
    include: None,
    include_until: None,
    with_spans: true,
    with_neighbours: false,
};

fn search(segment: &[u8]) -> Findings {
    LossSearch::new(VersionLayout::nearest(17), WANTED).read(segment, Lsn(BEGIN)..Lsn(BEGIN + (1 << 20))).finish()
}

#[test]
fn a_dropped_relation_whose_row_is_unknown_is_listed_without_a_name() {
    let Findings { losses, flaw, .. } =
        search(&build_segment(&[commit(&[0]), commit(&[1 << 8, 1, 2, 5, 16_400]), switch()]));
    let found: Vec<_> = losses.into_iter().map(|loss| (loss.kind, loss.database_oid, loss.table, loss.lsn)).collect();
    assert_eq!((found, flaw), (vec![(LossKind::Dropped, 5, None, Lsn(BEGIN + FIRST_RECORD as u64))], None));
}

#[test]
fn wal_that_is_damaged_or_breaks_off_is_reported_with_the_losses_before_it() {
    let drafts = [delete_row(), delete_row(), commit(&[0]), delete_row(), switch()];
    let (last_commit, last_delete) = (FIRST_RECORD + 2 * 56, FIRST_RECORD + 2 * 56 + 40);
    let position = |at: usize| Lsn(BEGIN + at as u64);
    let judge = |segment: &[u8]| {
        let Findings { losses, flaw, .. } = search(segment);
        assert_eq!(losses.iter().map(|loss| loss.rows).collect::<Vec<_>>(), [Some(2)]);
        flaw
    };
    let mut segment = build_segment(&drafts);
    assert_eq!(judge(&segment), None);
    assert_eq!(judge(&build_segment(&drafts[..4])), Some(Flaw::BreaksOff(position(last_delete))));
    segment[last_delete + 30] ^= 1;
    assert_eq!(judge(&segment), Some(Flaw::Damaged(position(last_delete))));
    let (manager, info, body) = delete_row();
    let of_another_history = build_record(8, manager, info, &body);
    segment[last_delete..][..of_another_history.len()].copy_from_slice(&of_another_history);
    assert_eq!(judge(&segment), Some(Flaw::BreaksOff(position(last_commit))));
}

#[test]
fn a_commit_above_the_limit_is_reported_and_another_record_of_that_size_is_skipped() {
    let note = |manager: u8| {
        let mut head = build_record(0, manager, 0, &[]);
        head[..4].copy_from_slice(&words(&[17 << 20]));
        LossSearch::new(VersionLayout::nearest(17), WANTED).note(Record { begin: Lsn(8), head: &head })
    };
    assert_eq!((note(1), note(21)), (Err(Flaw::TooLarge(Lsn(8))), Ok(())));
}

/// Bytes that are often small, as lengths and offsets are.
fn bytes(most: usize) -> impl Strategy<Value = Vec<u8>> {
    prop::collection::vec(prop_oneof![3 => Just(0), 2 => 0u8..40, 1 => any::<u8>()], 0..most)
}

/// Changes of catalogs and ends of transactions, with random content behind right headers.
fn random_draft() -> impl Strategy<Value = Draft> {
    let files = prop::sample::select(vec![1249, 1259, 1262, 2608, 2615, 16_400]);
    let change =
        (files, any::<u8>(), bytes(200), bytes(200), bytes(20)).prop_map(|(file, info, mut image, data, main)| {
            if let Some(header) = image.get_mut(12..18) {
                header.copy_from_slice(&[40, 0, 0, 0, 0, 0x20]);
            }
            (10, info, change_page(file, &image, &data, &main))
        });
    prop_oneof![4 => change, 1 => prop::collection::vec(prop_oneof![0u32..3, 0u32..512], 1..20).prop_map(|parts| commit(&parts))]
}

proptest! {
    #[test]
    fn random_records_with_right_checksums_never_panic(drafts in prop::collection::vec(random_draft(), 0..15)) {
        prop_assert!(search(&build_segment(&drafts)).flaw.is_some(), "the segment ends without a switch");
    }

    #[test]
    fn any_changed_byte_of_a_record_is_noticed(record in 0usize..2, at in 0usize..54, change in 1u8..) {
        let mut segment = build_segment(&[delete_row(), delete_row(), commit(&[0]), switch()]);
        segment[FIRST_RECORD + 56 * record + at] ^= change;
        prop_assert!(search(&segment).flaw.is_some());
    }
}
