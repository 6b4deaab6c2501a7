//! Cuts the frames that are to be fetched into runs, each of which is one request. Pure.
//!
//! Every request waits for the store's first byte, so runs are long. They take about equally long, and their number is a multiple of the
//! requests that are under way at a time, so all connections work until the end.

use super::plan::Frame;
use crate::format::frames::FRAME_BYTES;

/// A run weighs no more than about this, so that one slow connection delays the end only a little.
const MAX_WEIGHT: u64 = 64 << 20;
/// A small backup gets fewer requests. Each of them holds one frame that an interruption would lose.
const MIN_FRAMES: usize = 10;
/// Decoding and writing a byte takes about a tenth of the time in which one connection brings a byte.
const DECODED_PER_STORED: u64 = 10;

fn weigh(frame: &Frame) -> u64 {
    u64::from(frame.stored) + u64::from(frame.decoded) / DECODED_PER_STORED + 1
}

/// How many requests may be under way if there is memory for `usual` of them with frames of the usual size.
pub(super) fn count_requests(frames: &[Frame], usual: usize) -> usize {
    let largest = frames.iter().map(|frame| frame.stored as usize).max().unwrap_or(0);
    (usual / (largest / FRAME_BYTES).max(1)).max(1)
}

/// The runs in the order in which they are to be begun. `frames` are sorted, and may have gaps.
pub(super) fn cut_runs(frames: &[Frame], requests: usize) -> Vec<&[Frame]> {
    let total: u64 = frames.iter().map(weigh).sum();
    let width = requests.min(frames.len() / MIN_FRAMES).max(1);
    let count = total.div_ceil(MAX_WEIGHT).next_multiple_of(width as u64).max(1);
    let (share, mut weight) = (total.div_ceil(count), 0);
    let (mut runs, mut first) = (Vec::new(), 0);
    for (number, frame) in frames.iter().enumerate() {
        let before = weight;
        weight += weigh(frame);
        let goes_on = frames.get(number + 1).is_some_and(|next| next.follows(frame));
        if !goes_on || weight / share > before / share {
            runs.push(&frames[first..=number]);
            first = number + 1;
        }
    }
    spread(runs, width)
}

/// Another order of what is worked on `width` at a time: neighbours come from distant places, so that they seldom write into the same
/// file, where each would wait for the other.
fn spread<T>(items: Vec<T>, width: usize) -> Vec<T> {
    let share = items.len().div_ceil(width).max(1);
    let mut numbered: Vec<(usize, T)> = items.into_iter().enumerate().collect();
    numbered.sort_by_key(|(number, _)| (number % share, number / share));
    numbered.into_iter().map(|(_, item)| item).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const MIB: u32 = 1 << 20;

    /// Frames that do not compress, in objects of `per_object` frames.
    fn frames(count: u32, per_object: u32) -> Vec<Frame> {
        let frame = |number: u32| Frame {
            object: number / per_object,
            offset: u64::from(number % per_object) << 20,
            stored: MIB,
            decoded: MIB,
            tar_offset: u64::from(number) << 20,
        };
        (0..count).map(frame).collect()
    }

    #[test]
    fn every_request_gets_the_same_number_of_equally_long_runs() {
        for (count, requests, runs) in [(5, 32, 1), (100, 32, 10), (1000, 32, 32), (4000, 32, 96), (4000, 4, 72)] {
            let frames = frames(count, u32::MAX);
            let lengths: Vec<usize> = cut_runs(&frames, requests).iter().map(|run| run.len()).collect();
            assert_eq!(lengths.len(), runs, "{count} frames");
            assert!(lengths.iter().all(|length| length.abs_diff(frames.len() / runs) <= 1), "{lengths:?}");
        }
    }

    #[test]
    fn what_is_done_at_the_same_time_lies_far_apart() {
        assert_eq!(spread((0..10).collect(), 4), [0, 3, 6, 9, 1, 4, 7, 2, 5, 8]);
    }

    #[test]
    fn larger_frames_get_fewer_requests() {
        let frame = |stored| Frame { stored, ..frames(1, 1)[0] };
        assert_eq!(
            [100, MIB + 50, 8 * MIB, 32 * MIB].map(|stored| count_requests(&[frame(stored)], 16)),
            [16, 16, 2, 1]
        );
    }

    proptest! {
        #[test]
        fn each_frame_is_in_one_run_and_no_run_has_a_gap(
            is_wanted in prop::collection::vec(prop::bool::weighted(0.9), 0..300), per_object in 1u32..200, requests in 1usize..70,
        ) {
            let wanted: Vec<Frame> =
                frames(300, per_object).into_iter().zip(is_wanted).filter_map(|(frame, is)| is.then_some(frame)).collect();
            let runs = cut_runs(&wanted, requests);
            prop_assert!(runs.iter().all(|run| run.windows(2).all(|pair| pair[1].follows(&pair[0]))));
            let mut all = runs.concat();
            all.sort_by_key(|frame| frame.tar_offset);
            prop_assert_eq!(all, wanted);
        }
    }
}
