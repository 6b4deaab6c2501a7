//! Reads `workloads.txt`. `PGHERD_WORKLOADS` may name another file with the same names, to try the judgement on cases that are new to it.
//!
//! A workload begins with its name in brackets. Each further line begins with one of these words, and an indented line continues it:
//!
//! | word | meaning |
//! |---|---|
//! | `expect KIND WORD...` | The cause, and words that its description must have. |
//! | `hidden` | Beside the neighbour, the evidence may be missing. A wrong cause still fails the run. |
//! | `sizes USUAL OTHER` | What stands for `SIZE`. |
//! | `timeout NAME=VALUE` | The setting of the variant with impatient clients. |
//! | `pool SIZE` | The variant with a pooler has so few connections, instead of 20. |
//! | `set NAME=VALUE`, `replica` | The cluster has this parameter, or a synchronous replica. |
//! | `run SQL`, `await SQL` | psql runs this, or repeats it until it is true. |
//! | `hold SQL`, `hold-on-replica SQL` | A session of the application `forgotten` runs this, and stays. |
//! | `stop-replica` | The replica ends. |
//! | `leave SQL` | As `hold`, but only when the clients begin, and as the application `harmless`. |
//! | `stall MILLISECONDS` | While the clients run, the replica confirms WAL only so often. |
//! | `clients COUNT SCRIPT` | So many clients repeat a script, which `clients.rs` describes. |

/// How a workload is run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Variant {
    Alone,
    BesideNeighbour,
    OtherSize,
    ShortTimeouts,
    Pooled,
}

pub(super) struct Workload(Vec<(String, String)>);

fn read_file() -> String {
    let other = std::env::var_os("PGHERD_WORKLOADS").map(|path| std::fs::read_to_string(path).unwrap());
    other.unwrap_or_else(|| include_str!("workloads.txt").to_owned())
}

pub(super) fn list_names() -> Vec<String> {
    read_file().lines().filter_map(|line| Some(line.strip_prefix('[')?.strip_suffix(']')?.to_owned())).collect()
}

impl Workload {
    /// None if the workload has no such variant.
    pub(super) fn read(name: &str, variant: Variant) -> Option<Self> {
        let (text, mut lines) = (read_file(), Vec::<(String, String)>::new());
        let own =
            text.split_once(&format!("\n[{name}]\n")).unwrap().1.lines().take_while(|line| !line.starts_with('['));
        for line in own.filter(|line| !line.is_empty() && !line.starts_with('#')) {
            match line.split_once(' ').unwrap_or((line, "")) {
                ("", more) => lines.last_mut().unwrap().1.extend(["\n", more]),
                (word, rest) => lines.push((word.to_owned(), rest.to_owned())),
            }
        }
        let mut workload = Self(lines);
        let size = workload.find("sizes").and_then(|it| it.split(' ').nth(usize::from(variant == Variant::OtherSize)));
        let size = size.map(str::to_owned);
        workload.0.iter_mut().for_each(|(_, rest)| *rest = rest.replace("SIZE", size.as_deref().unwrap_or_default()));
        let exists = match variant {
            Variant::OtherSize => size.is_some(),
            Variant::ShortTimeouts => workload.find("timeout").is_some(),
            _ => true,
        };
        exists.then_some(workload)
    }

    pub(super) fn lines(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(word, rest)| (word.as_str(), rest.as_str()))
    }

    pub(super) fn list(&self, wanted: &str) -> Vec<&str> {
        self.lines().filter(|(word, _)| *word == wanted).map(|(_, rest)| rest).collect()
    }

    pub(super) fn find(&self, wanted: &str) -> Option<&str> {
        self.list(wanted).first().copied()
    }
}
