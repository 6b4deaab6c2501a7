//! One record of PostgreSQL's log, and who can have written its message.
//!
//! Clients choose much of the log's text: their statements, their rows, their names, and the messages that they raise. So a watcher asks
//! for [`Record::own_message`] or [`Record::server_message`], and compares its beginning.

use std::{borrow::Cow, ops::Range};

/// The value of `log_line_prefix` for the format JSON. A user and a database may have any character, so their width tells where they end.
pub(crate) const JSON_PREFIX: &str = "pgherd %-63u%-63d\t%m\t%p\tstate:%e\t%b\t%h\t%a\t";
const JSON_MARK: &[u8] = b"pgherd ";
const NAME_BYTES: usize = 63;
/// The fields of that prefix which follow the two names.
const JSON_FIELDS: usize = 6;
/// No prefix is longer.
const MAX_PREFIX: usize = 512;
/// The names of a user, a database and an application, with what stands between them.
const MAX_NAMES: usize = 3 * (NAME_BYTES + 1);
const AFTER_LABEL: &[u8] = b":  ";
/// A watcher sees no more of a text.
const MAX_WATCHED: usize = 8 << 10;

/// The word that follows the prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Label {
    Debug,
    Log,
    Info,
    Notice,
    Warning,
    Error,
    Fatal,
    Panic,
    Detail,
    Hint,
    Query,
    Context,
    Location,
    Backtrace,
    Statement,
}

/// These are PostgreSQL's own words, because `lc_messages` is fixed.
const LABELS: [(Label, &str); 15] = [
    (Label::Log, "LOG"),
    (Label::Detail, "DETAIL"),
    (Label::Statement, "STATEMENT"),
    (Label::Error, "ERROR"),
    (Label::Context, "CONTEXT"),
    (Label::Hint, "HINT"),
    (Label::Warning, "WARNING"),
    (Label::Fatal, "FATAL"),
    (Label::Panic, "PANIC"),
    (Label::Notice, "NOTICE"),
    (Label::Info, "INFO"),
    (Label::Debug, "DEBUG"),
    (Label::Query, "QUERY"),
    (Label::Location, "LOCATION"),
    (Label::Backtrace, "BACKTRACE"),
];

impl Label {
    pub(super) fn as_str(self) -> &'static str {
        LABELS.iter().find(|(label, _)| *label == self).map_or("", |(_, word)| word)
    }

    /// A severity begins a record. The other labels add to it.
    pub(super) fn is_severity(self) -> bool {
        use Label::{Debug, Error, Fatal, Info, Log, Notice, Panic, Warning};
        matches!(self, Debug | Log | Info | Notice | Warning | Error | Fatal | Panic)
    }
}

/// The fields of [`JSON_PREFIX`].
pub(super) struct Fields<'a> {
    pub(super) user: &'a [u8],
    pub(super) database: &'a [u8],
    pub(super) time: &'a [u8],
    pub(super) pid: &'a [u8],
    pub(super) state: &'a [u8],
    pub(super) backend_type: &'a [u8],
    pub(super) host: &'a [u8],
    pub(super) application: &'a [u8],
    /// The bytes of the whole prefix.
    length: usize,
}

impl<'a> Fields<'a> {
    fn parse(text: &'a [u8]) -> Option<Self> {
        let (user, rest) = text.strip_prefix(JSON_MARK)?.split_at_checked(NAME_BYTES)?;
        let (database, rest) = rest.split_at_checked(NAME_BYTES)?;
        let mut values = rest.strip_prefix(b"\t")?.splitn(JSON_FIELDS + 1, |byte| *byte == b'\t');
        let (time, pid, state) = (values.next()?, values.next()?, values.next()?.strip_prefix(b"state:")?);
        let (backend_type, host, application) = (values.next()?, values.next()?, values.next()?);
        let length = text.len() - values.next()?.len();
        let unpadded = |name: &'a [u8]| &name[..name.iter().rposition(|byte| *byte != b' ').map_or(0, |last| last + 1)];
        Some(Self {
            user: unpadded(user),
            database: unpadded(database),
            time,
            pid,
            state,
            backend_type,
            host,
            application,
            length,
        })
    }

    /// Whether `text` ends within the two names, where a client may have put a line break.
    pub(super) fn is_within_names(text: &[u8]) -> bool {
        text.starts_with(JSON_MARK) && text.len() <= JSON_MARK.len() + 2 * NAME_BYTES
    }
}

/// A prefix, a label and a text, which may have several lines.
#[derive(Debug)]
pub(super) struct Part {
    bytes: Vec<u8>,
    /// The label, with the place of its word and its colon. None for the output of a program that PostgreSQL has called.
    label: Option<(Label, Range<usize>)>,
}

impl Part {
    pub(super) fn parse(bytes: Vec<u8>) -> Self {
        let from = Fields::parse(&bytes).map_or(0, |fields| fields.length);
        Self { label: find_label(&bytes, from, MAX_PREFIX), bytes }
    }

    pub(super) fn label(&self) -> Option<Label> {
        self.label.as_ref().map(|(label, _)| *label)
    }

    /// None unless the prefix is [`JSON_PREFIX`].
    pub(super) fn fields(&self) -> Option<Fields<'_>> {
        Fields::parse(&self.bytes).filter(|_| self.label.is_some())
    }

    pub(super) fn whole(&self) -> &[u8] {
        &self.bytes
    }

    pub(super) fn prefix(&self) -> &[u8] {
        &self.bytes[..self.label.as_ref().map_or(0, |(_, place)| place.start)]
    }

    /// All that follows the label.
    pub(super) fn content(&self) -> &[u8] {
        &self.bytes[self.label.as_ref().map_or(0, |(_, place)| place.end)..]
    }

    /// The content without the SQLSTATE, which `log_error_verbosity = verbose` puts before a message.
    fn text(&self) -> &[u8] {
        let content = self.content();
        let has_state = self.label().is_some_and(Label::is_severity)
            && content.get(5..7) == Some(b": ")
            && content[..5].iter().all(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase());
        let text = if has_state { &content[7..] } else { content };
        text.get(..MAX_WATCHED).unwrap_or(text)
    }

    /// The process, if the prefix names it in the usual way.
    pub(super) fn pid(&self) -> Option<&[u8]> {
        let bracketed = || self.prefix().split(|byte| *byte == b'[').nth(1)?.split(|byte| *byte == b']').next();
        self.fields().map(|fields| fields.pid).or_else(bracketed)
    }

    /// The label may be a part of a client's name, and the true label follows. A message that quotes another server's has a colon before
    /// its second label.
    fn is_doubtful(&self) -> bool {
        let Some((_, first)) = self.label.as_ref().filter(|_| self.fields().is_none()) else { return false };
        find_label(&self.bytes, first.end, MAX_NAMES).is_some_and(|(_, second)| {
            let before = &self.bytes[..second.start];
            !before.ends_with(b": ") || names_session(before)
        })
    }
}

/// The first label that ends within `reach` bytes after `from`, on the same line.
fn find_label(bytes: &[u8], from: usize, reach: usize) -> Option<(Label, Range<usize>)> {
    let mut colon = from;
    while let Some(byte) = bytes.get(colon).filter(|byte| **byte != b'\n' && colon < from + reach) {
        if *byte == b':' && bytes[colon..].starts_with(AFTER_LABEL) {
            let found = LABELS.iter().find(|(_, word)| bytes[from..colon].ends_with(word.as_bytes()));
            if let Some((label, word)) = found {
                return Some((*label, colon - word.len()..colon + AFTER_LABEL.len()));
            }
        }
        colon += 1;
    }
    None
}

/// Whether a prefix has `user@database/` after the process, as pgherd's default has for sessions.
fn names_session(prefix: &[u8]) -> bool {
    let names = prefix.iter().position(|byte| *byte == b']').and_then(|end| prefix.get(end + 2..));
    let after_user =
        names.and_then(|names| names.get(names.iter().position(|byte| *byte == b'@').filter(|at| *at > 0)?..));
    after_user.is_some_and(|rest| rest.contains(&b'/'))
}

/// A message with its details.
#[derive(Debug)]
pub(super) struct Record {
    pub(super) first: Part,
    pub(super) further: Vec<Part>,
    pub(super) is_truncated: bool,
}

impl Record {
    /// `log_statement` and the like can make thousands of these a second, and no watcher needs them.
    pub(super) fn is_logged_statement(&self) -> bool {
        let beginnings: [&[u8]; 3] = [b"statement: ", b"duration: ", b"execute "];
        let text = self.first.text();
        self.first.label() == Some(Label::Log) && beginnings.iter().any(|beginning| text.starts_with(beginning))
    }

    /// The text of the part with this label, whoever has written it.
    pub(super) fn text(&self, label: Label) -> Option<Cow<'_, str>> {
        let part = [&self.first].into_iter().chain(&self.further).find(|part| part.label() == Some(label))?;
        Some(String::from_utf8_lossy(part.text()))
    }

    /// The line of a program that PostgreSQL has called, such as `restore_command`.
    pub(super) fn foreign_line(&self) -> Option<Cow<'_, str>> {
        self.first.label().is_none().then(|| String::from_utf8_lossy(self.first.text()))
    }

    /// The message, if it has this severity and PostgreSQL itself has begun it. It may still quote a client's text further on.
    pub(super) fn own_message(&self, severity: Label) -> Option<Cow<'_, str>> {
        let is_own = self.first.label() == Some(severity) && !self.first.is_doubtful() && !self.is_raised();
        is_own.then(|| String::from_utf8_lossy(self.first.text()))
    }

    /// As [`Self::own_message`], but not from the session of a client. With a user's own prefix, that may not be known.
    pub(super) fn server_message(&self, severity: Label) -> Option<Cow<'_, str>> {
        let is_session =
            || self.first.fields().map_or_else(|| names_session(self.first.prefix()), |it| !it.user.is_empty());
        self.own_message(severity).filter(|_| !is_session())
    }

    /// A function has chosen the message. It can't choose the severities FATAL and PANIC.
    fn is_raised(&self) -> bool {
        let others = ["PL/Perl", "PL/Python", "PL/Tcl", "Traceback"];
        let says_so = |context: Cow<'_, str>| {
            [" at RAISE", " at ASSERT"].iter().any(|place| context.contains(place))
                || others.iter().any(|language| context.starts_with(language))
        };
        !matches!(self.first.label(), Some(Label::Fatal | Label::Panic))
            && self.text(Label::Context).is_some_and(says_so)
    }
}
