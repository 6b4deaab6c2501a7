//! The fields `database` and `user` of a rule: lists of names, groups and keywords. Each name is quoted, so no text can become a file,
//! an expression or another field.

use super::KNOWS_EXPRESSIONS;
use crate::{agent_api::HbaEntry, postgres::quote::quote_hba_field};

pub(super) const MAX_NAME_BYTES: usize = 63;

#[derive(Clone, Copy)]
pub(super) enum Field {
    Database,
    User,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Name<'a> {
    All,
    /// A keyword such as `sameuser`, which relates the database to the user.
    Same(&'a str),
    /// The members of this role.
    Group(&'a str),
    Plain(&'a str),
}

pub(super) struct Names<'a> {
    text: &'a str,
    pub(super) parts: Vec<Name<'a>>,
}

impl<'a> Names<'a> {
    pub(super) fn of(entry: &'a HbaEntry, field: Field) -> Self {
        let text = match field {
            Field::Database => &entry.database,
            Field::User => &entry.user,
        };
        let parse = |part: &'a str| match (field, part, part.strip_prefix('+')) {
            (_, "all", _) => Name::All,
            (Field::Database, "sameuser" | "samerole" | "samegroup", _) => Name::Same(part),
            (Field::User, _, Some(group)) if !group.is_empty() => Name::Group(group),
            _ => Name::Plain(part),
        };
        Self { text, parts: text.split(',').map(str::trim).filter(|part| !part.is_empty()).map(parse).collect() }
    }

    /// The text is `all`, or it has no special meaning.
    pub(super) fn is_one_name(&self) -> bool {
        self.text == "all" || self.parts.is_empty() || self.parts == [Name::Plain(self.text)]
    }

    /// Whether it matches this name, whatever the members of the groups are.
    pub(super) fn contains(&self, name: &str) -> bool {
        self.parts.iter().any(|part| [Name::All, Name::Plain(name)].contains(part))
    }

    pub(super) fn has_group(&self) -> bool {
        self.parts.iter().any(|part| matches!(part, Name::Group(_)))
    }

    /// The field for a server of this major version. The whole text matches as one name too, because a name may have a comma.
    pub(super) fn render(&self, version: u32) -> String {
        let is_also_name = self.parts.is_empty() || (!self.is_one_name() && self.text.len() <= MAX_NAME_BYTES);
        let render = |name| match name {
            Name::All => "all".to_owned(),
            Name::Same(keyword) => keyword.to_owned(),
            Name::Group(group) => format!("+{}", quote_hba_field(group)),
            Name::Plain(name) if name.starts_with('/') && version >= KNOWS_EXPRESSIONS => {
                quote_hba_field(&render_expression(name))
            }
            Name::Plain(name) => quote_hba_field(name),
        };
        let names = self.parts.iter().copied().chain(is_also_name.then_some(Name::Plain(self.text)));
        names.map(render).collect::<Vec<_>>().join(",")
    }
}

/// The expression that fits this name alone.
fn render_expression(name: &str) -> String {
    let plain = |c: char| c.is_alphanumeric() || c == '_' || !c.is_ascii();
    let escaped: String = name.chars().map(|c| if plain(c) { c.to_string() } else { format!("\\{c}") }).collect();
    format!("/^{escaped}$")
}
