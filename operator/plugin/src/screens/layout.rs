//! Fits text to a terminal. Without a width, as in a pipe, nothing is wrapped or cut.

use textwrap::{Options, WordSplitter};

/// One line without control characters: a message can quote text that would steer the terminal.
pub(crate) fn clean(text: &str) -> String {
    text.replace(char::is_control, " ").trim_end().to_owned()
}

/// All of the text, with `first` before its first line and `rest` before the others.
pub(crate) fn wrap(text: &str, first: &str, rest: &str, width: Option<usize>) -> Vec<String> {
    let text = clean(text);
    let Some(width) = width else { return vec![format!("{first}{text}")] };
    let options = Options::new(width).word_splitter(WordSplitter::NoHyphenation);
    textwrap::wrap(&text, options.initial_indent(first).subsequent_indent(rest)).into_iter().map(String::from).collect()
}

/// Two lines at most. The middle is cut, because a message ends with its cause.
pub(super) fn abridge(text: &str, width: Option<usize>) -> Vec<String> {
    const GAP: &str = "  ... ";
    let mut lines = wrap(text, "", "  ", width);
    if let Some(width) = width.filter(|_| lines.len() > 2) {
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
    let widest = |column: usize| rows.iter().filter_map(|row| row.get(column)).map(|cell| cell.chars().count()).max();
    let widths: Vec<usize> = (0..).map_while(widest).collect();
    let align = |row: &Vec<String>| {
        let pad = |(cell, width): (&String, &usize)| cell.clone() + &" ".repeat(width - cell.chars().count() + 2);
        let line = clean(&row.iter().zip(&widths).map(pad).collect::<String>());
        match width.filter(|width| line.chars().count() > *width) {
            Some(width) => line.chars().take(width - 3).chain("...".chars()).collect(),
            None => line,
        }
    };
    rows.iter().map(align).collect()
}

/// Such as `49 KiB` or `1.5 GiB`.
pub(crate) fn size(bytes: i64) -> String {
    match bytes {
        ..0x400 => format!("{bytes} B"),
        0x400..0x10_0000 => format!("{} KiB", bytes >> 10),
        0x10_0000..0x4000_0000 => format!("{} MiB", bytes >> 20),
        _ => format!("{:.1} GiB", (bytes >> 20) as f64 / 1024.0),
    }
}
