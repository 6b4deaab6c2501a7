//! `pgherd.image` in the data directory tells with which image the indexes were last found to fit. It can be read before the server
//! starts, so a start or a failover with the same image opens no database and waits for nothing.

use std::{fs, path::Path, time::UNIX_EPOCH};

use sha2::{Digest, Sha256};

use crate::{
    base::file_work,
    postgres::{binaries::Binaries, processor},
    volume::{inherited::read_text, local_state::write_durably},
};

const FILE_NAME: &str = "pgherd.image";
/// This fits no image.
const UNFITTING: &str = "unfitting";

/// How this image relates to the one in that file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Image {
    Same,
    /// The indexes must be examined before clients use them.
    Other,
    /// The data is new, or has served only under an earlier release of pgherd.
    Unknown,
}

#[must_use]
pub fn observe_image(pgdata: &Path) -> Image {
    match fs::read(pgdata.join(FILE_NAME)) {
        Ok(noted) if noted == identify_own().as_bytes() => Image::Same,
        Ok(_) => Image::Other,
        Err(_) => Image::Unknown,
    }
}

/// Notes whether every index either fits this image or is in a journal.
pub async fn note_fit(pgdata: &Path, fits: bool) {
    let (path, text) = (pgdata.join(FILE_NAME), if fits { identify_own() } else { UNFITTING.to_owned() });
    let write = move || if read_text(&path) == text { Ok(()) } else { write_durably(&path, text.as_bytes()) };
    if let Err(error) = file_work::run(write).await.map_err(std::io::Error::other).and_then(|written| written) {
        tracing::warn!(%error, file = FILE_NAME, "failed to note which image the indexes fit");
    }
}

/// An image with other libraries has another operating system, or another build of PostgreSQL.
fn identify_own() -> String {
    let server = Binaries::observe().ok().and_then(|binaries| fs::metadata(binaries.program("postgres")).ok());
    let built = server.as_ref().and_then(|file| file.modified().ok()?.duration_since(UNIX_EPOCH).ok());
    let system = Sha256::digest(read_text(Path::new("/etc/os-release")));
    let system = system.iter().take(8).fold(0_u64, |number, byte| (number << 8) | u64::from(*byte));
    let (bytes, seconds) = (server.map_or(0, |file| file.len()), built.unwrap_or_default().as_secs());
    format!("{} {system:016x} {bytes} {seconds}", processor::name_own())
}
