//! Reads and writes a table with its owner's rights, because both can call the owner's functions.

use std::collections::BTreeMap;

use pgherd_core::postgres::quote::quote_identifier;
use pgherd_sessions::sql::{Session, SqlError};

use super::{
    link::{Link, UNCONVERTED},
    side::Side,
    statements::{IS_EXTENSION_LEFT_OUT, IS_LEFT_OUT, NAME, TABLES},
};
use crate::follow::suspension::execute_quietly;

/// The owners that lack their function, as far as the login can act for them.
const OWNERS: &str = "SELECT relowner FROM (SELECT DISTINCT relowner FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace \
      WHERE relkind IN ('r', 'p') AND nspname !~ '^(pg_|pgherd_migration$|information_schema$)') owners \
    WHERE to_regproc('pgherd_migration.run_as_' || relowner) IS NULL AND pg_has_role(relowner, 'USAGE') \
      AND pg_has_role(relowner, CASE WHEN current_setting('server_version_num') >= '160000' THEN 'SET' ELSE 'MEMBER' END)";
/// Planning a query inlines the functions of the table's indexes. If one of them calls another by its bare name, that needs the
/// database's own `search_path`.
const RUN_QUERY: &str = "BEGIN RETURN QUERY EXECUTE query; EXCEPTION WHEN undefined_function OR undefined_object OR undefined_table THEN \
    PERFORM set_config('search_path', concat_ws(', ', 'pg_catalog', ( \
      SELECT nullif(option_value, '') FROM pg_db_role_setting JOIN pg_database d ON d.oid = setdatabase, pg_options_to_table(setconfig) \
      WHERE datname = current_database() AND setrole = 0 AND option_name = 'search_path'), 'public, pg_temp'), true); \
    RETURN QUERY EXECUTE query; END";
/// The query of a materialized view can neither change the session nor leave work for the commit.
const RUN_CONFINED: &str = "SELECT format('%s CREATE MATERIALIZED VIEW pgherd_migration.running AS SELECT count(*) \
      FROM pgherd_migration.run_as_%s(current_setting(''pgherd.statement'')); DROP MATERIALIZED VIEW pgherd_migration.running; %s', \
      'ALTER TABLE ' || forced || ' NO FORCE ROW LEVEL SECURITY;', relowner, 'ALTER TABLE ' || forced || ' FORCE ROW LEVEL SECURITY'), \
    set_config('pgherd.statement', $2 || convert_from($3, $4::text::name) || $5, true) IS NULL \
    FROM pg_class, LATERAL (SELECT CASE WHEN relforcerowsecurity THEN oid::regclass::text END) it (forced) WHERE oid = $1::text::regclass";

/// Which tables are listed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rows {
    Replicated,
    /// Those of unlogged tables, and those that users have added to the tables of extensions.
    FinalSyncRecord,
}

/// A table on one server.
pub(crate) struct Table<'a> {
    pub(crate) session: &'a Session,
    /// Its schema and its name.
    name: [String; 2],
    /// The owner as whom it is read. None if the session reads it itself.
    reader: Option<u32>,
    /// A `WHERE` clause for the rows that count, or nothing.
    pub(crate) filter: String,
    /// They are sorted by name.
    pub(crate) columns: Vec<String>,
    /// Empty if it has no key.
    pub(crate) key: Vec<String>,
    pub(crate) extension: Option<String>,
}

/// Tables by their names for people.
pub(crate) type Tables<'a> = BTreeMap<String, Table<'a>>;

/// Gives each owner of tables a function that runs a query with that owner's rights. The owner can neither call nor change the function,
/// because it may not use the schema.
pub(crate) async fn install_readers(side: &Side) -> Result<(), SqlError> {
    let [lend, take_back] = side.kind.render_loan();
    let body = RUN_QUERY.replace('\'', "''");
    let missing = format!(
        "SELECT format('CREATE FUNCTION {NAME}.run_as_%s(query text) RETURNS SETOF bytea SECURITY DEFINER LANGUAGE plpgsql \
           SET search_path = pg_catalog AS $$ {body} $$; REVOKE ALL ON FUNCTION {NAME}.run_as_%1$s FROM PUBLIC;' || \
           CASE WHEN pg_get_userbyid(relowner) = session_user THEN '' \
             ELSE '{lend} ALTER FUNCTION {NAME}.run_as_%1$s OWNER TO %2$s; {take_back}' END, relowner, relowner::regrole) FROM ({OWNERS}) it"
    );
    for (_, session) in &side.databases {
        for statements in session.list(&missing).await? {
            execute_quietly(session, &statements).await?;
        }
    }
    Ok(())
}

/// The tables of the leader, and those of the follower.
pub(crate) async fn list_tables(link: &Link, rows: Rows) -> Result<[Tables<'_>; 2], SqlError> {
    Ok(tokio::try_join!(list_of(&link.leader, rows), list_of(&link.follower, rows))?.into())
}

async fn list_of(session: &Session, rows: Rows) -> Result<Tables<'_>, SqlError> {
    let query = include_str!("table.sql")
        .replace(":tables", TABLES)
        .replace(":is_extension_left_out", IS_EXTENSION_LEFT_OUT)
        .replace(":is_left_out", IS_LEFT_OUT);
    let mut tables = Tables::new();
    for row in session.query(&query, &[&(rows == Rows::Replicated)]).await? {
        let (name, filter) = ([row.get(0), row.get(1)], row.get::<_, Option<String>>(3).unwrap_or_default());
        let table = Table {
            session,
            name,
            reader: row.get(2),
            filter,
            columns: row.get(4),
            key: row.get(5),
            extension: row.get(6),
        };
        tables.insert(render_name([row.get(0), row.get(1)]), table);
    }
    Ok(tables)
}

/// For people. It is the same on all versions, whose keywords differ.
pub(crate) fn render_name(name: [&str; 2]) -> String {
    let is_plain = |part: &str| part.chars().all(|letter| matches!(letter, 'a'..='z' | '0'..='9' | '_'));
    name.map(|part| if is_plain(part) { part.to_owned() } else { quote_identifier(part) }).join(".")
}

pub(crate) fn quote_columns(columns: &[String]) -> String {
    Vec::from_iter(columns.iter().map(|name| quote_identifier(name))).join(", ")
}

/// An expression that is equal on both servers if these columns are.
pub(crate) fn render_hash(columns: &[String], encoding: &str) -> String {
    let row = format!("ROW({})::text", quote_columns(columns));
    let text = if encoding == UNCONVERTED { row } else { format!("encode(convert_to({row}, '{encoding}'), 'hex')") };
    format!("hashtextextended({text} COLLATE \"C\", 0)")
}

impl Table<'_> {
    pub(crate) fn quote(&self) -> String {
        self.name.each_ref().map(|part| quote_identifier(part)).join(".")
    }

    /// Begins a transaction that only reads, and has no snapshot yet. The lock comes first, because a TRUNCATE would empty the table
    /// even for an older snapshot.
    pub(crate) fn render_begin(&self) -> String {
        format!("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; LOCK ONLY {} IN ACCESS SHARE MODE;", self.quote())
    }

    /// The statement and the values that run a query with one column of the type bytea.
    pub(crate) fn render_call(&self, query: String) -> (String, Vec<String>) {
        match self.reader {
            Some(owner) => (format!("SELECT * FROM {NAME}.run_as_{owner}($1)"), vec![query]),
            None => (query, Vec::new()),
        }
    }

    /// Runs such a query. The caller must roll its transaction back next.
    pub(crate) async fn read(&self, query: String) -> Result<Vec<Vec<u8>>, SqlError> {
        let (statement, values) = self.render_call(query);
        let rows = match values.first() {
            Some(query) => self.session.query(&statement, &[query]).await?,
            None => self.session.query(&statement, &[]).await?,
        };
        Ok(rows.iter().map(|row| row.get(0)).collect())
    }

    /// Runs an INSERT or a DELETE as the owner, in the caller's transaction. Its text is `start`, `middle` in `encoding`, and `end`.
    pub(crate) async fn write(&self, start: &str, middle: &[u8], encoding: &str, end: &str) -> Result<(), SqlError> {
        let (start, end) = (format!("WITH done AS ({start}"), format!("{end}\n) SELECT NULL::bytea"));
        let row = self.session.one(RUN_CONFINED, &[&self.quote(), &start, &middle, &encoding, &end]).await?;
        self.session.execute(row.get(0)).await
    }

    /// Deletes the rows that match the filter, in the caller's transaction.
    pub(crate) async fn delete(&self, filter: &str) -> Result<(), SqlError> {
        self.write(&format!("DELETE FROM ONLY {} {filter}", self.quote()), b"", UNCONVERTED, "").await
    }
}
