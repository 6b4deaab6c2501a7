//! The tables at the end of docs/troubleshoot.md. No file is read or written here: `crdgen` does that.

use super::{Help, Reason, alerts::ALERTS};

/// Everything below this line is generated.
const MARK: &str = "<!-- The rest is generated from crds/src/reasons by `make crds`. -->\n";

/// The page with its tables renewed, or appended if it has none.
#[must_use]
pub fn render_troubles(page: &str) -> String {
    let written = page.split_once(MARK).map_or(page, |(written, _)| written);
    let rows = Reason::ALL.chunk_by(|a, b| a.help() == b.help());
    let words: String = rows.filter_map(render_row).collect();
    let alerts = ALERTS.map(|(name, means, action)| {
        format!("| <a id=\"{}\"></a>`{name}` | {means} | {action} |\n", name.to_lowercase())
    });
    let tables = format!(
        "\n## Status words\n\n| word | means | do |\n|---|---|---|\n{words}\n## Alerts\n\n| alert | means | do |\n|---|---|---|\n{}",
        alerts.concat()
    );
    format!("{written}{MARK}{}", tables.replace("CLUSTER", "shop"))
}

fn render_row(reasons: &[Reason]) -> Option<String> {
    let Help { means, action, page, .. } = reasons.first()?.help();
    let words: Vec<String> = reasons.iter().map(|reason| format!("`{reason}`")).collect();
    let means = page.map_or_else(|| means.to_owned(), |page| format!("[{means}]({page})"));
    Some(format!("| {} | {means} | {action} |\n", words.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_written_part_stays_and_every_word_gets_a_row() {
        let page = render_troubles("# Troubleshoot\n\n");
        assert!(page.starts_with("# Troubleshoot\n\n<!--"));
        assert!(page.contains("| `Hibernated` | stopped on purpose | `kubectl scale pgc shop --replicas=N` |\n"));
        assert!(Reason::ALL.iter().all(|reason| page.contains(&format!("`{reason}`"))));
        assert_eq!(render_troubles(&format!("{page}| `Stale` | | |\n")), page);
    }
}
