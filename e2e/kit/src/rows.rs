//! The comparison of a replica's rows with its primary's. It only has the statements, so that it works through any client.
//!
//! Read all replicas before the primary. A read on the primary logs images of its pages, and those repair a replica that is wrong.

use std::collections::BTreeSet;

/// Lists the databases that admit a session.
pub const DATABASES: &str = "SELECT datname::text FROM pg_database WHERE datallowconn AND datconnlimit <> -2";

/// Reads all tables of a database, except the unlogged and temporary ones, which a replica lacks. [`SUMS`] then has the result.
pub const ADD_UP: &str = r#"SET lock_timeout = '30s'; SET search_path = pg_catalog; DO $$
DECLARE name text; line text; sums text := '';
BEGIN
  FOR name IN SELECT oid::regclass FROM pg_class
      WHERE relkind IN ('r', 'm') AND relpersistence = 'p' AND relispopulated
        AND relnamespace::regnamespace::text !~ '^(pg_|information_schema$)' LOOP
    EXECUTE format('SELECT count(*) || '' rows with the checksum '' || coalesce(sum(hashtextextended(ROW(t.*)::text COLLATE "C", 0)), 0)
      FROM ONLY %s t', name) INTO line;
    sums := sums || format(E'%s has %s\n', name, line);
  END LOOP;
  PERFORM set_config('test.sums', sums, false);
END $$"#;

/// One line for each table, in the session that has run [`ADD_UP`].
pub const SUMS: &str = "SELECT current_setting('test.sums')";

/// The databases of one server, and the number and the checksum of each table's rows.
#[derive(Clone, Debug, Default)]
pub struct Rows(BTreeSet<String>);

impl Rows {
    /// Adds the result of [`SUMS`], without the `skipped` tables. Name those with their schema.
    pub fn add(&mut self, database: &str, sums: &str, skipped: &[&str]) {
        let is_compared = |line: &&str| line.rsplit_once(" has ").is_none_or(|(table, _)| !skipped.contains(&table));
        self.0.insert(format!("the database {database} exists"));
        self.0.extend(sums.lines().filter(is_compared).map(|line| format!("in {database}, {line}")));
    }

    /// Says how these rows of a replica differ from those of the `primary`. None if they are equal.
    #[must_use]
    pub fn compare(&self, primary: &Self) -> Option<String> {
        let (own, theirs) =
            (Vec::from_iter(self.0.difference(&primary.0)), Vec::from_iter(primary.0.difference(&self.0)));
        (self.0 != primary.0).then(|| format!("only on the replica: {own:?}; only on the primary: {theirs:?}"))
    }
}
