//! Turns a definition into a call that runs it with its owner's rights. PostgreSQL evaluates parts of an expression while it creates an
//! object, so a superuser would run the owner's functions. Pure.

use pgherd_core::postgres::sandbox;
use serde::{Deserialize, Serialize};
use serde_json::json;

/// What an owner gets for one definition.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Loan {
    pub(crate) kind: LoanKind,
    pub(crate) name: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum LoanKind {
    /// Nothing is lent, because the superuser runs the definition.
    Superuser,
    /// The ownership of a table.
    Table,
    /// The ownership of all tables below a table.
    Children,
    References,
    Server,
    Function,
    Parameter,
}

/// The statements before the first call. All schemas must exist by then.
pub(crate) fn render_opening() -> String {
    [sandbox::OPEN, include_str!("define.sql")].concat()
}

/// The statements after the last call, in the same transaction.
pub(crate) fn render_closing() -> String {
    format!("CALL pgherd_rescue.change_opened('REVOKE USAGE ON SCHEMA %s FROM PUBLIC'); {}", sandbox::CLOSE)
}

/// The three texts and the result have the same encoding, which may be any that a database can have.
pub(crate) fn render_call(owner: &[u8], schema: &[u8], definition: &[u8], loans: &[&Loan]) -> Vec<u8> {
    let quote = |text: &[u8]| {
        [b"'", text.split(|byte| *byte == b'\'').collect::<Vec<_>>().join(&b"''"[..]).as_slice(), b"', "].concat()
    };
    let end = format!("'\\x{}');\n", hex::encode(json!(loans).to_string()));
    [b"CALL pgherd_rescue.define(".to_vec(), quote(owner), quote(schema), quote(definition), end.into_bytes()].concat()
}
