//! The pages docs/status-words.md and docs/alerts.md. No file is read or written here: `crdgen` does that.

use super::{Help, LastResort, Reason, Urgency, alerts::ALERTS};

const GENERATED: &str = "<!-- Generated from crds/src/reasons by `make crds`. Do not edit. -->";

const ABOUT_WORDS: &str = "\
`kubectl get pgc` shows these words in its columns STATUS and ATTENTION. They are also the reasons of conditions, and the phases of
backups, restores and upgrades. Search this page for the word that you see.

`kubectl pgherd explain shop` prints the same help with the details of your cluster, and [Troubleshoot](troubleshoot.md) has the longer
procedures. In the commands below, replace `shop` with your cluster, and `POD` and `NAME` with what the status message names.";

const ABOUT_ALERTS: &str = "\
The chart can install these alerts for Prometheus: [Monitor](monitoring.md) shows how to turn them on. Each alert's `runbook_url` leads to
its row on this page. [alerts.yaml](../charts/pgherd/files/alerts.yaml) has the exact expressions.

In the commands below, replace `shop` and `POD` with the alert's labels `cluster` and `pod`. Run SQL in `kubectl pgherd psql shop`.";

/// The sections in their order, each with its heading and its introduction.
const SECTIONS: [(Urgency, &str, &str); 5] = [
    (Urgency::NeedsYou, "You have to act", "These states stay until you change something."),
    (Urgency::Passing, "pgherd is working on it", "These states should clear by themselves. Act only if one lasts."),
    (Urgency::Lengthy, "Long work is under way", "With much data, these states can last for hours."),
    (Urgency::Notice, "Worth knowing", "These states can wait until it suits you."),
    (Urgency::Fine, "All is well", "These states need no action."),
];

/// The whole page of status words. Each word has an anchor: its name in lower case.
#[must_use]
pub fn render_status_words() -> String {
    let sections = SECTIONS.map(|(urgency, heading, about)| {
        let groups = Reason::ALL.chunk_by(|a, b| a.help() == b.help());
        let rows: String = groups.filter(|group| group[0].help().urgency == urgency).map(render_words).collect();
        let head = match urgency {
            Urgency::Fine => "| word | meaning |\n|---|---|",
            _ => "| word | meaning | what to do |\n|---|---|---|",
        };
        format!("\n## {heading}\n\n{about}\n\n{head}\n{rows}")
    });
    format!("{GENERATED}\n# Status words\n\n{ABOUT_WORDS}\n{}", sections.concat())
}

/// The whole page of alerts. Each alert has an anchor: its name in lower case.
#[must_use]
pub fn render_alerts() -> String {
    let rows = ALERTS.map(|(name, means, action)| render_row(&[&render_name(name), means, action]));
    format!(
        "{GENERATED}\n# Alerts\n\n{ABOUT_ALERTS}\n\n| alert | meaning | what to do |\n|---|---|---|\n{}",
        rows.concat()
    )
}

/// One row for words that share their help. The slice is not empty.
fn render_words(reasons: &[Reason]) -> String {
    let Help { urgency, means, action, last_resort, page } = reasons[0].help();
    let words = reasons.iter().map(|reason| render_name(reason.as_str())).collect::<Vec<_>>().join(", ");
    let means = page.map_or_else(|| means.to_owned(), |page| format!("{means} ([more]({page}))"));
    let action = match last_resort {
        Some(LastResort { action: last, loses }) => format!("{action}. **Last resort, which loses {loses}:** {last}"),
        None => action.to_owned(),
    };
    match urgency {
        Urgency::Fine => render_row(&[&words, &means]),
        _ => render_row(&[&words, &means, &action]),
    }
}

fn render_name(name: &str) -> String {
    format!("<a id=\"{}\"></a>`{name}`", name.to_lowercase())
}

fn render_row(cells: &[&str]) -> String {
    let cells: Vec<String> = cells.iter().map(|cell| cell.replace("CLUSTER", "shop").replace('|', "\\|")).collect();
    format!("| {} |\n", cells.join(" | "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_word_has_exactly_one_anchor() {
        let page = render_status_words();
        for reason in Reason::ALL {
            let anchor = format!("<a id=\"{}\">", reason.as_str().to_lowercase());
            assert_eq!(page.matches(&anchor).count(), 1, "{reason}");
        }
    }

    #[test]
    fn a_command_names_the_example_cluster_and_its_pipe_does_not_end_the_cell() {
        assert_eq!(render_row(&["a", "`get CLUSTER | less`"]), "| a | `get shop \\| less` |\n");
    }
}
