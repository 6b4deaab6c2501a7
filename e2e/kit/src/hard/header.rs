//! The lines at the top of a case that begin with `--!`, such as `--! refusal migration 16-: force row security`.

const KEYS: [&str; 12] = [
    "since", "if", "database", "options", "seeded", "server", "later", "except", "refusal", "remedy", "differs",
    "names",
];

/// A way in which a database comes back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// `pg_dump -Fc` and `pg_restore --create`.
    Control,
    DatabaseRestore,
    Undo,
    Migration,
}

#[derive(Clone, Debug)]
struct Line {
    key: String,
    ways: Vec<Way>,
    value: String,
}

#[derive(Clone, Debug)]
pub(super) struct Header(Vec<Line>);

impl Header {
    /// Keeps the lines for this major version of PostgreSQL. The error is a line that can't be read.
    pub(super) fn parse(script: &str, version: u32) -> Result<Self, String> {
        let mut lines = Vec::new();
        for text in script.lines().filter_map(|line| line.strip_prefix("--! ")) {
            let (line, is_for_version) = parse_line(text, version).ok_or_else(|| text.to_owned())?;
            lines.extend(is_for_version.then_some(line));
        }
        Ok(Self(lines))
    }

    pub(super) fn find(&self, key: &str) -> Option<&str> {
        self.0.iter().find(|line| line.key == key).map(|line| line.value.as_str())
    }

    pub(super) fn list(&self, key: &'static str, way: Way) -> impl Iterator<Item = &str> {
        self.0.iter().filter(move |line| line.key == key && line.ways.contains(&way)).map(|line| line.value.as_str())
    }
}

fn parse_line(text: &str, version: u32) -> Option<(Line, bool)> {
    let (head, value) = text.split_once(": ").unwrap_or((text, ""));
    let mut words = head.split(' ');
    let key = words.next().filter(|key| KEYS.contains(key))?.to_owned();
    let (mut ways, mut is_for_version) = (Vec::new(), true);
    for word in words {
        match word {
            "control" => ways.push(Way::Control),
            "restore" => ways.push(Way::DatabaseRestore),
            "undo" => ways.push(Way::Undo),
            "migration" => ways.push(Way::Migration),
            range => {
                let (lowest, highest) = range.split_once('-')?;
                let parse = |end: &str| if end.is_empty() { Some(version) } else { end.parse().ok() };
                is_for_version = (parse(lowest)?..=parse(highest)?).contains(&version);
            }
        }
    }
    Some((Line { key, ways, value: value.to_owned() }, is_for_version))
}
