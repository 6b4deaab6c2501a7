//! A standby that waits for WAL says so twice a second, for as long as its source is idle. The container's log gets it once for each position.

const WAITING: &str = "LOG:  waiting for WAL to become available at ";

/// Finds the pieces of the server's log that only repeat that message.
#[derive(Debug, Default)]
pub(super) struct Repeats {
    position: String,
    is_within_line: bool,
}

impl Repeats {
    /// True only for a piece that is one whole line, so nothing else is ever lost with it.
    pub(super) fn is_repeat(&mut self, piece: &[u8]) -> bool {
        let was_within_line = std::mem::replace(&mut self.is_within_line, !piece.ends_with(b"\n"));
        let line = str::from_utf8(piece).ok().and_then(|text| text.strip_suffix('\n'));
        let line = line.filter(|line| !was_within_line && !line.contains('\n'));
        let Some((_, position)) = line.and_then(|line| line.split_once(WAITING)) else { return false };
        std::mem::replace(&mut self.position, position.to_owned()) == position
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_line_that_names_the_same_position_again_is_left_out() {
        let mut repeats = Repeats::default();
        for (piece, is_repeat) in [
            (format!("10:00:00 {WAITING}0/3\n"), false),
            (format!("10:00:01 {WAITING}0/3\n"), true),
            (format!("ERROR:  another line\n10:00:02 {WAITING}0/3\n"), false),
            (format!("10:00:03 {WAITING}0/4\n"), false),
            ("10:00:04 ".to_owned(), false),
            (format!("{WAITING}0/4\n"), false),
            (format!("10:00:05 {WAITING}0/4\n"), true),
        ] {
            assert_eq!(repeats.is_repeat(piece.as_bytes()), is_repeat, "{piece}");
        }
    }
}
