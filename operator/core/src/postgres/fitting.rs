//! What PostgreSQL is set to where the user says nothing, by the memory and the volume that an instance has. Pure.

use std::collections::BTreeMap;

use super::conf::find_configured;
use crate::agent_api::{InstanceSize, VolumeRoom};

const MIB: u64 = 1 << 20;

/// Shared buffers are this part of the memory; the rest is for sessions and for the page cache, which the container pays for as well.
const BUFFERS_PART: u64 = 4;
/// More buffers than that cost more to look after than they bring (MiB).
const MOST_BUFFERS: u64 = 16 << 10;
/// Three autovacuum workers may each take so much, and whoever builds an index.
const MAINTENANCE_PART: u64 = 16;
const MAINTENANCE: (u64, u64) = (8, 1 << 10);
/// Each connection may take `work_mem` several times: all of them together once take this part of the memory.
const SORTS_PART: u64 = 8;
/// PostgreSQL's own, and what is enough for most (MiB).
const SORT: (u64, u64) = (4, 64);
/// PostgreSQL takes no more than four times that (MiB).
const MOST_CACHE: u64 = 4 << 20;

/// WAL between two checkpoints is this part of the volume.
const WAL_PART: u64 = 10;
/// Whoever crashes replays up to so much before it serves again (MiB).
const MOST_WAL: u64 = 4 << 10;
/// As many as initdb keeps; PostgreSQL needs two.
const LEAST_SEGMENTS: u64 = 5;
const USUAL_SEGMENT: u64 = 16 * MIB;
const WAL_SIZES: [&str; 2] = ["max_wal_size", "min_wal_size"];
/// The `max_wal_size` of a restore is this part of the volume, as long as the second part is free.
const REPLAY_WAL_PART: u64 = 2;
const REPLAY_FREE_PART: u64 = 4;

/// The settings that fit such an instance. Nothing of the memory's or the volume's where that is not known, and none that the user sets.
#[must_use]
pub fn fit_defaults(
    size: InstanceSize,
    segment_bytes: Option<u64>,
    parameters: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let by_memory = size.memory.into_iter().flat_map(|bytes| fit_memory(bytes / MIB, count_connections(parameters)));
    let by_volume =
        size.volume.into_iter().flat_map(|bytes| fit_volume(bytes / MIB, segment_bytes.unwrap_or(USUAL_SEGMENT) / MIB));
    let is_set = |name: &str| parameters.keys().any(|given| given.eq_ignore_ascii_case(name));
    let sets_wal = sets_wal_size(parameters);
    by_memory
        .chain(by_volume)
        .filter(|(name, _)| !(is_set(name) || sets_wal && WAL_SIZES.contains(name)))
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

/// Turns huge pages off, unless the instance has a limit for them or the user sets the parameter. Without a limit, the kernel grants
/// PostgreSQL the node's huge pages, and then kills it with a bus error when it uses one.
#[must_use]
pub fn fit_huge_pages(size: InstanceSize, parameters: &BTreeMap<String, String>) -> Option<(String, String)> {
    const NAME: &str = "huge_pages";
    let is_set = parameters.keys().any(|given| given.eq_ignore_ascii_case(NAME));
    (!size.has_huge_pages && !is_set).then(|| (NAME.to_owned(), "off".to_owned()))
}

/// Lets the replay of a restore keep more WAL while its volume has `room`. Each restartpoint writes all changed pages again, which takes
/// a slow disk as long as the WAL itself. `checkpoint_timeout` still limits the work that a power cut can undo.
///
/// It is empty when the room gets short. A restartpoint then frees that WAL, but it must first write the shared buffers while the replay
/// goes on. So the room must also be as large as the instance's memory.
#[must_use]
pub fn fit_replay(
    size: InstanceSize,
    room: VolumeRoom,
    segment_bytes: Option<u64>,
    parameters: &BTreeMap<String, String>,
) -> Vec<(String, String)> {
    let Some(volume) = size.volume.map(|claimed| claimed.min(room.size)) else { return Vec::new() };
    let is_ample = room.free >= (volume / REPLAY_FREE_PART).max(size.memory.unwrap_or_default());
    let most = volume / REPLAY_WAL_PART;
    if sets_wal_size(parameters) || !is_ample || most < LEAST_SEGMENTS * segment_bytes.unwrap_or(USUAL_SEGMENT) {
        return Vec::new();
    }
    // Recycled segments would keep their room after the restore.
    let settings =
        [(WAL_SIZES[0], format!("{}MB", (most / MIB).min(i32::MAX as u64))), ("wal_recycle", "off".to_owned())];
    settings.map(|(name, value)| (name.to_owned(), value)).into()
}

/// The two sizes depend on each other, so pgherd sets neither if the user sets one.
fn sets_wal_size(parameters: &BTreeMap<String, String>) -> bool {
    parameters.keys().any(|given| WAL_SIZES.iter().any(|name| given.eq_ignore_ascii_case(name)))
}

fn count_connections(parameters: &BTreeMap<String, String>) -> u64 {
    let given = find_configured(parameters, "max_connections").and_then(|given| given.trim().parse().ok());
    given.unwrap_or(100_u64).max(1)
}

fn fit_memory(memory: u64, connections: u64) -> [(&'static str, String); 4] {
    let megabytes = |value: u64| format!("{value}MB");
    let clamp = |value: u64, (least, most): (u64, u64)| value.clamp(least, most);
    [
        ("shared_buffers", megabytes(clamp(memory / BUFFERS_PART, (8, MOST_BUFFERS)))),
        ("effective_cache_size", megabytes(clamp(memory - memory / BUFFERS_PART, (8, MOST_CACHE)))),
        ("maintenance_work_mem", megabytes(clamp(memory / MAINTENANCE_PART, MAINTENANCE))),
        ("work_mem", megabytes(clamp(memory / SORTS_PART / connections, SORT))),
    ]
}

fn fit_volume(volume: u64, segment: u64) -> [(&'static str, String); 3] {
    let least = segment * LEAST_SEGMENTS;
    let most = (volume / WAL_PART).min(MOST_WAL).max(least);
    [
        (WAL_SIZES[0], format!("{most}MB")),
        (WAL_SIZES[1], format!("{}MB", (most / 4).max(least))),
        // A page anywhere costs hardly more than the next one: volumes are solid state, or a network away.
        ("random_page_cost", "1.1".to_owned()),
    ]
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const GIB: u64 = 1 << 30;

    fn fit(memory: Option<u64>, volume: Option<u64>, given: &[(&str, &str)]) -> BTreeMap<String, String> {
        let given = given.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        fit_defaults(InstanceSize { memory, volume, ..InstanceSize::default() }, None, &given)
    }

    fn megabytes(fitted: &BTreeMap<String, String>, name: &str) -> u64 {
        fitted[name].strip_suffix("MB").unwrap().parse().unwrap()
    }

    #[test]
    fn settings_grow_with_the_instance() {
        let fitted = |memory: u64, volume: u64| {
            let fitted = fit(Some(memory), Some(volume), &[]);
            fitted.into_iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(
            fitted(128 * MIB, GIB),
            "effective_cache_size=96MB maintenance_work_mem=8MB max_wal_size=102MB min_wal_size=80MB \
             random_page_cost=1.1 shared_buffers=32MB work_mem=4MB"
        );
        assert_eq!(
            fitted(16 * GIB, 100 * GIB),
            "effective_cache_size=12288MB maintenance_work_mem=1024MB max_wal_size=4096MB min_wal_size=1024MB \
             random_page_cost=1.1 shared_buffers=4096MB work_mem=20MB"
        );
    }

    #[test]
    fn the_benchmark_measures_these_settings() {
        let fitted = fit(Some(2 * GIB), Some(20 * GIB), &[]);
        let lines: String = fitted.iter().map(|(name, value)| format!("{name} = '{value}'\n")).collect();
        assert_eq!(lines, include_str!("../../../../e2e/bench/defaults/fitted.conf"));
    }

    #[test]
    fn what_nobody_said_stays_postgresqls_own() {
        assert_eq!(fit(None, None, &[]), BTreeMap::new());
        assert!(!fit(None, Some(GIB), &[]).contains_key("shared_buffers"));
        assert!(!fit(Some(GIB), None, &[]).contains_key("max_wal_size"));
    }

    #[test]
    fn what_the_user_sets_is_left_alone_and_counted_on() {
        let fitted = fit(Some(16 * GIB), Some(100 * GIB), &[("Shared_Buffers", "1GB"), ("max_wal_size", "512MB")]);
        assert!(!fitted.contains_key("shared_buffers") && !fitted.contains_key("min_wal_size"), "{fitted:?}");
        let fitted = fit(Some(16 * GIB), None, &[("max_connections", "400")]);
        assert_eq!(fitted["work_mem"], "5MB", "more sessions have less each");
    }

    #[test]
    fn large_segments_have_room() {
        let size = InstanceSize { memory: None, volume: Some(GIB), ..InstanceSize::default() };
        let fitted = fit_defaults(size, Some(GIB), &BTreeMap::new());
        assert_eq!((fitted["max_wal_size"].as_str(), fitted["min_wal_size"].as_str()), ("5120MB", "5120MB"));
    }

    #[test]
    fn a_replay_keeps_more_wal_only_while_there_is_room_and_the_user_has_set_no_size() {
        let fit = |memory: u64, (size, free): (u64, u64), given: &[&str]| {
            let instance = InstanceSize { memory: Some(memory * GIB), volume: Some(20 * GIB), has_huge_pages: false };
            let room = VolumeRoom { size: size * GIB, free: free * GIB, reserved: 0 };
            let given = given.iter().map(|name| ((*name).to_owned(), "1GB".to_owned())).collect();
            fit_replay(instance, room, None, &given).into_iter().next().map(|(_, value)| value)
        };
        assert_eq!(fit(2, (20, 5), &[]).as_deref(), Some("10240MB"));
        assert_eq!(fit(2, (500, 50), &[]).as_deref(), Some("10240MB"), "a folder on a large disk");
        assert_eq!(fit(2, (20, 4), &[]), None);
        assert_eq!(fit(16, (20, 15), &[]), None, "the buffers could take long to write");
        assert_eq!(fit(2, (20, 19), &["Max_WAL_Size"]), None);
    }

    proptest! {
        #[test]
        fn an_instance_never_promises_more_memory_than_it_has(memory in 128..1_u64 << 26, connections in 1_u64..5_000) {
            let fitted = fit(Some(memory * MIB), None, &[("max_connections", &connections.to_string())]);
            let of = |name| megabytes(&fitted, name);
            prop_assert!(of("shared_buffers") + 3 * of("maintenance_work_mem") <= memory / 2);
            prop_assert!(of("work_mem") == SORT.0 || of("work_mem") * connections <= memory / 8);
            prop_assert!(of("effective_cache_size") <= memory);
        }

        #[test]
        fn any_size_gives_values_that_postgresql_takes(memory: u64, volume: u64, power in 20_u32..=30) {
            let size = InstanceSize { memory: Some(memory), volume: Some(volume), ..InstanceSize::default() };
            let fitted = fit_defaults(size, Some(1 << power), &BTreeMap::new());
            for name in ["shared_buffers", "effective_cache_size"] {
                prop_assert!((8..=(i32::MAX as u64 / 2) * 8 / 1024).contains(&megabytes(&fitted, name)), "{name}");
            }
            let segment = (1 << power) / MIB;
            let (least, most) = (megabytes(&fitted, "min_wal_size"), megabytes(&fitted, "max_wal_size"));
            prop_assert!(2 * segment <= least && least <= most);
            prop_assert!(most <= (volume / MIB / 10).max(5 * segment));
        }
    }
}
