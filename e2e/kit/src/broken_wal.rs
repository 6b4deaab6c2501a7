//! Breaks the WAL in an archive, and leaves the names of its files complete.

use pgherd_backup::{store::ObjectStore, wal};
use pgherd_core::{backup::record::ClusterLocation, postgres::lsn::Lsn};

/// What happens to an archived segment.
#[derive(Clone, Copy, Debug)]
pub enum Damage {
    /// The record that begins here is damaged before the upload, so the object's own checksum is right.
    Record(Lsn),
    /// The stored object is truncated.
    Object,
}

impl Damage {
    /// Applies it to the segment of this name.
    pub async fn apply(self, store: &ObjectStore, location: &ClusterLocation, name: &str) {
        let key = location.wal_key(name);
        match self {
            Self::Object => {
                let object = store.get(&key).await.unwrap().unwrap();
                store.put(&key, object.slice(..object.len() / 2)).await.unwrap();
            }
            Self::Record(begin) => {
                let mut segment = wal::read(store, location, name).await.unwrap().unwrap();
                // The transaction ID is always on the page on which its record begins.
                let transaction = usize::try_from(begin.0).unwrap() % segment.len() + 4;
                segment[transaction] ^= 1;
                let file = tempfile::NamedTempFile::new().unwrap();
                std::fs::write(&file, segment).unwrap();
                store.delete(&key).await.unwrap();
                wal::push(store, location, file.path(), name).await.unwrap();
            }
        }
    }
}

/// The position that a message about a recovery's early end offers as the target.
pub fn find_offered_position(message: &str) -> Lsn {
    let (_, rest) = message.split_once("restore to the position ").unwrap_or_else(|| panic!("no advice in: {message}"));
    rest.split([' ', ',', ';', '.', '\n']).next().unwrap().parse().unwrap()
}
