//! Fits text to a terminal. Without a width, as in a pipe, nothing is wrapped or cut.

use console::{Alignment, measure_text_width, pad_str, truncate_str};
use pgherd_core::{message::is_command, quantity::render_bytes};
use textwrap::{Options, WordSplitter};

/// One line without control characters: a message can quote text that would steer the terminal.
pub(crate) fn clean(text: &str) -> String {
    text.replace(char::is_control, " ").trim_end().to_owned()
}

/// All of the text, with `first` before its first line and `rest` before the others. A command stays whole on a line of its own, so that
/// it can be pasted. Other line breaks are not kept.
pub(crate) fn wrap(text: &str, first: &str, rest: &str, width: Option<usize>) -> Vec<String> {
    let all = Vec::from_iter(
        text.trim_end().split('\n').enumerate().map(|(number, line)| (number > 0 && is_command(line), line)),
    );
    let mut lines = Vec::new();
    for part in all.chunk_by(|(is_command, _), (is_next, _)| !is_command && !is_next) {
        let text = Vec::from_iter(part.iter().map(|(_, line)| *line)).join(" ");
        match (lines.is_empty(), text.trim_start_matches(['.', ',', ';', ' '])) {
            (true, _) => lines = wrap_line(&text, first, rest, width),
            (false, "") => {}
            (false, text) => lines.extend(wrap_line(text, rest, rest, width.filter(|_| !part[0].0))),
        }
    }
    lines
}

fn wrap_line(text: &str, first: &str, rest: &str, width: Option<usize>) -> Vec<String> {
    let text = clean(text);
    let Some(width) = width else { return vec![format!("{first}{text}")] };
    let options = Options::new(width).word_splitter(WordSplitter::NoHyphenation);
    textwrap::wrap(&text, options.initial_indent(first).subsequent_indent(rest)).into_iter().map(String::from).collect()
}

/// Two lines at most. The middle is cut, because a message ends with its cause. A text with commands stays whole, because it says
/// what they do.
pub(super) fn abridge(text: &str, width: Option<usize>) -> Vec<String> {
    const GAP: &str = "  ... ";
    let mut lines = wrap(text, "", "  ", width);
    if let Some(width) = width.filter(|_| lines.len() > 2 && !text.lines().skip(1).any(is_command)) {
        let text = clean(text);
        let end: String = text.chars().skip(text.chars().count().saturating_sub(width - GAP.len())).collect();
        let whole_words = end.split_once(' ').filter(|(part, _)| part.len() < 16).map_or(&*end, |(_, rest)| rest);
        lines.truncate(1);
        lines.push(format!("{GAP}{whole_words}"));
    }
    lines
}

/// Aligned columns, a line for each row. A long line loses its end.
pub(crate) fn table(rows: &[Vec<String>], width: Option<usize>) -> Vec<String> {
    let widest =
        |column: usize| rows.iter().filter_map(|row| row.get(column)).map(|cell| measure_text_width(cell)).max();
    let widths: Vec<usize> = (0..).map_while(widest).collect();
    let align = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths).map(|(cell, width)| pad_str(cell, width + 2, Alignment::Left, None));
        truncate_str(&clean(&cells.collect::<String>()), width.unwrap_or(usize::MAX), "...").into_owned()
    };
    rows.iter().map(align).collect()
}

/// Such as `49 KiB` or `1.5 GiB`.
pub(crate) fn size(bytes: i64) -> String {
    render_bytes(bytes.try_into().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_rounded_as_the_operator_rounds_them() {
        assert_eq!([2_090_000, 3 << 40, 1_536, 0].map(size), ["2 MiB", "3 TiB", "1.5 KiB", "0 B"]);
    }

    #[test]
    fn columns_are_aligned_and_cut_by_their_width_on_the_terminal() {
        let rows = [["注文", "12345678"], ["order", "1"]].map(|row| row.map(str::to_owned).to_vec());
        assert_eq!(table(&rows, None), ["注文   12345678", "order  1"]);
        assert_eq!(table(&rows, Some(12)), ["注文   12...", "order  1"]);
    }
}
