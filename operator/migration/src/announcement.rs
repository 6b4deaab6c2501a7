//! Tells the status what long work is doing.

use tokio::sync::watch;

/// Its text is withdrawn when it is dropped, so also when the work is cancelled.
pub(crate) struct Announcement<'a>(pub(crate) &'a watch::Sender<Option<String>>);

impl Announcement<'_> {
    pub(crate) fn say(&self, text: String) {
        self.0.send_replace(Some(text));
    }
}

impl Drop for Announcement<'_> {
    fn drop(&mut self) {
        self.0.send_replace(None);
    }
}
