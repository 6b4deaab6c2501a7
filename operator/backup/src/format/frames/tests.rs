use proptest::prelude::*;

use super::*;

async fn compress(chunks: &[Vec<u8>], workers: usize) -> Vec<(Vec<u8>, u64)> {
    let (mut writer, mut reader) = pipeline(FramePool::new(1, workers).unwrap());
    let read = tokio::spawn(async move {
        let mut frames = Vec::new();
        while let Some(item) = reader.next().await.unwrap() {
            match item {
                FrameItem::Frame(frame) => frames.push((frame.bytes().to_vec(), frame.input().len() as u64)),
                FrameItem::BeginArchive(_) => {}
                FrameItem::EndArchive => return frames,
            }
        }
        panic!("no end of the archive");
    });
    writer.begin_archive("base").await.unwrap();
    for chunk in chunks {
        writer.write(chunk).await.unwrap();
    }
    writer.end_archive().await.unwrap();
    read.await.unwrap()
}

fn block_on<F: Future>(future: F) -> F::Output {
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(future)
}

#[test]
fn frames_come_in_order_and_concatenate_to_a_plain_zstd_stream() {
    let chunks: Vec<Vec<u8>> = (0..150u32).map(|i| i.to_le_bytes().repeat(25_000)).collect();
    let frames = block_on(compress(&chunks, 3));
    let input = chunks.concat();
    assert_eq!(frames.len(), input.len().div_ceil(FRAME_BYTES));
    let joined: Vec<u8> = frames.iter().flat_map(|(bytes, _)| bytes.clone()).collect();
    assert!(zstd::decode_all(&joined[..]).unwrap() == input);
    let mut decoder = FrameDecoder::new().unwrap();
    for ((bytes, length), expected) in frames.iter().zip(input.chunks(FRAME_BYTES)) {
        assert!(decoder.decode(bytes, usize::try_from(*length).unwrap()).unwrap() == expected);
    }
}

#[test]
fn a_frame_that_holds_more_than_it_may_takes_no_memory_for_it() {
    let bomb = zstd::bulk::compress(&vec![0; 64 << 20], 19).unwrap();
    let mut decoder = FrameDecoder::new().unwrap();
    assert!(bomb.len() < 16 << 10 && decoder.decode(&bomb, 1000).is_err());
    assert!(decoder.output.capacity() < 4096, "{}", decoder.output.capacity());
}

#[test]
fn a_writer_whose_reader_is_gone_fails_instead_of_waiting() {
    block_on(async {
        let (mut writer, reader) = pipeline(FramePool::new(1, 1).unwrap());
        drop(reader);
        let data = vec![7; 3 * FRAME_BYTES];
        assert!(matches!(writer.write(&data).await, Err(FrameError::Closed)));
    });
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]
    #[test]
    fn any_input_comes_back(chunks in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..5000), 0..20)) {
        let frames = block_on(compress(&chunks, 2));
        let (input, joined) = (chunks.concat(), frames.iter().flat_map(|(bytes, _)| bytes.clone()).collect::<Vec<u8>>());
        // An empty archive has no frame at all; a tar archive is never empty.
        prop_assert_eq!(input.is_empty(), joined.is_empty());
        prop_assert!(input.is_empty() || zstd::decode_all(&joined[..]).unwrap() == input);
    }

    #[test]
    fn a_damaged_frame_is_noticed(content in prop::collection::vec(any::<u8>(), 1..3000), at in any::<prop::sample::Index>(), bit in 0u8..8) {
        let frames = block_on(compress(std::slice::from_ref(&content), 1));
        let mut damaged = frames[0].0.clone();
        damaged[at.index(frames[0].0.len())] ^= 1 << bit;
        let mut decoder = FrameDecoder::new().unwrap();
        prop_assert!(decoder.decode(&damaged, content.len()).map_or(true, |output| output == content));
        // It is of use afterwards.
        prop_assert_eq!(decoder.decode(&frames[0].0, content.len()).unwrap(), &content[..]);
    }
}
