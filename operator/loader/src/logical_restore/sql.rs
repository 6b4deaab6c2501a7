//! Quotes text for SQL, and changes names in pg_dump's definitions. Pure. It assumes `standard_conforming_strings = on`.

use std::collections::HashMap;

pub(crate) use pgherd_core::postgres::quote::{quote_identifier as quote_name, quote_literal as quote_text};
use regex::{Captures, Regex};

use crate::error::{Error, Result};

/// Replaces whole names such as `public.orders`. pg_dump always writes an object's name in that one way.
/// It does not know dollar quotes, so it is not meant for the definition of a function.
pub(crate) struct Renaming {
    names: HashMap<String, String>,
    tokens: Regex,
}

impl Renaming {
    pub(crate) fn new(names: HashMap<String, String>) -> Result<Self> {
        let name = r#"(?:"(?:[^"]|"")*"|[A-Za-z0-9_$]+)"#;
        let tokens = Regex::new(&format!(r"'(?<relation>(?:[^']|'')*)'::regclass|'(?:[^']|'')*'|(?:{name}\.)?{name}"))
            .map_err(|error| Error::Failed(error.to_string()))?;
        Ok(Self { names, tokens })
    }

    pub(crate) fn apply(&self, sql: &str) -> String {
        let rename = |token: &Captures<'_>| {
            let renamed = match token.name("relation") {
                Some(name) => self
                    .names
                    .get(&name.as_str().replace("''", "'"))
                    .map(|new| format!("{}::regclass", quote_text(new))),
                None => self.names.get(&token[0]).cloned(),
            };
            renamed.unwrap_or_else(|| token[0].to_owned())
        };
        self.tokens.replace_all(sql, rename).into_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_names_outside_of_texts_are_replaced() {
        let names = [("a.t", "b.t"), (r#"a."It's""#, r#"b."It's""#)];
        let renaming = Renaming::new(names.map(|(old, new)| (old.to_owned(), new.to_owned())).into()).unwrap();
        assert_eq!(
            renaming.apply(r#"a."It's" a.t.id nextval('a."It''s"'::regclass)"#),
            r#"b."It's" b.t.id nextval('b."It''s"'::regclass)"#
        );
        let others = r#"a.tt aa.t "a.t" 'a.t' 'it''s a.t'"#;
        assert_eq!(renaming.apply(others), others);
    }
}
