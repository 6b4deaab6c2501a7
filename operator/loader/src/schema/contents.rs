//! Queries for what a dump of a schema lacks besides the rows: large objects, and the positions of sequences.

use pgherd_core::postgres::quote::quote_literal;

/// Its file describes it.
pub const LARGE_OBJECTS: &str = include_str!("large_objects.sql");
/// How many of the next $2 large objects after the OID $1 exist, and the OID of the last one.
pub const NEXT_LARGE_OBJECTS: &str =
    "SELECT count(*), max(oid) FROM (SELECT oid FROM pg_largeobject_metadata WHERE oid > $1 ORDER BY oid LIMIT $2) it";

/// One query for each of these quoted names. It returns the statement that sets a sequence to the same position. A recovery can leave an
/// unlogged sequence without a position, and then it returns no row.
#[must_use]
pub fn render_positions(sequences: &[String]) -> String {
    let ask = |name: &String| {
        format!(
            "SELECT format('SELECT setval(%L, %s, %L);', {}, last_value, is_called) FROM {name};",
            quote_literal(name)
        )
    };
    sequences.iter().map(ask).collect()
}
