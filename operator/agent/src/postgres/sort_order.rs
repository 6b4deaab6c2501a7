//! How the image sorts text, in a form that can be compared between two images. Reads only.

use super::sql::{Session, SqlError};

/// The order of `C`, which no image changes.
pub const BYTE_ORDER: &str = "byte order";

const DATABASES: &str = "SELECT datname::text FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY oid";

/// A collation is known by its version. musl and `C.UTF-8` have none, so there a sample of characters is sorted.
/// Collation 100 is the database's default.
const ORDERS: &str = "WITH sample AS ( \
        SELECT chr(n) AS c FROM (SELECT generate_series(1, 1999) UNION ALL SELECT generate_series(2000, 1114111, 499)) s (n) \
        WHERE n < 128 OR (getdatabaseencoding() = 'UTF8' AND n NOT BETWEEN 55296 AND 57343)), \
    sorted AS (SELECT nullif(string_agg(c, '' ORDER BY c), string_agg(c, '' ORDER BY ascii(c))) AS text FROM sample) \
    SELECT 100::oid, datname::text, coalesce(pg_database_collation_actual_version(oid), \
        (SELECT 'sample ' || left(encode(sha256(convert_to(text, 'UTF8')), 'hex'), 8) FROM sorted)) \
    FROM pg_database WHERE datname = current_database() \
    UNION ALL SELECT oid, format('collation %s in %s', oid::regcollation, current_database()), pg_collation_actual_version(oid)";
const VERSIONS: &str = "SELECT 100::oid, 100::regcollation::text, datcollversion, pg_database_collation_actual_version(oid) \
    FROM pg_database WHERE datname = current_database() \
    UNION ALL SELECT oid, oid::regcollation::text, collversion, pg_collation_actual_version(oid)";
/// The end of both queries: the other collations that are in use. pg_depend has no rows for built-in collations.
const FROM_USED: &str = "FROM pg_collation WHERE collprovider <> 'd' AND collname NOT IN ('C', 'POSIX') AND oid IN ( \
    SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_collation'::regclass \
    UNION SELECT unnest(indcollation::oid[]) FROM pg_index \
    UNION SELECT unnest(partcollation::oid[]) FROM pg_partitioned_table \
    UNION SELECT rngcollation FROM pg_range \
    UNION SELECT (regexp_matches(concat(indexprs, indpred), ':inputcollid ([0-9]+)', 'g'))[1]::oid FROM pg_index)";
/// The histograms of ANALYZE are sorted samples of the users' own texts.
const HISTOGRAMS: &str = "SELECT attrelid, (CASE stakind1 WHEN 2 THEN stavalues1::text ELSE stavalues2::text END)::text[] AS bounds \
    FROM pg_statistic JOIN pg_attribute ON (attrelid, attnum) = (starelid, staattnum) JOIN pg_class c ON c.oid = attrelid \
    WHERE atttypid IN ('text'::regtype, 'varchar'::regtype) AND (2, $1::oid) IN ((stakind1, stacoll1), (stakind2, stacoll2)) \
        AND relkind IN ('r', 'm', 'p') AND relpersistence <> 't' ORDER BY attrelid, attnum LIMIT 1000";

/// A collation that a database uses.
#[derive(Clone, Debug)]
pub struct SortOrder {
    pub collation: u32,
    /// The same in all major versions, and unique in a server.
    pub name: String,
    /// Equal in images that sort alike.
    pub order: String,
}

/// A collation that a database uses, with its versions. Some libraries have none.
#[derive(Clone, Debug)]
pub struct Version {
    pub collation: u32,
    /// As SQL names it.
    pub name: String,
    /// The version with which the indexes were built.
    pub recorded: Option<String>,
    /// That of this image.
    pub actual: Option<String>,
}

/// The databases that take connections, oldest first.
pub async fn list_databases(session: &Session) -> Result<Vec<String>, SqlError> {
    Ok(session.query(DATABASES, &[]).await?.iter().map(|row| row.get(0)).collect())
}

/// The collations that the session's database uses.
pub async fn observe_orders(session: &Session) -> Result<Vec<SortOrder>, SqlError> {
    let rows = session.query(&format!("{ORDERS} {FROM_USED}"), &[]).await?;
    let orders = rows.iter().map(|row| SortOrder {
        collation: row.get(0),
        name: row.get(1),
        order: row.get::<_, Option<&str>>(2).unwrap_or(BYTE_ORDER).to_owned(),
    });
    Ok(orders.collect())
}

/// The versions of the collations that the session's database uses.
pub async fn observe_versions(session: &Session) -> Result<Vec<Version>, SqlError> {
    let rows = session.query(&format!("{VERSIONS} {FROM_USED}"), &[]).await?;
    Ok(rows
        .iter()
        .map(|row| Version { collation: row.get(0), name: row.get(1), recorded: row.get(2), actual: row.get(3) })
        .collect())
}

/// The tables whose statistics prove that this collation has sorted differently, even if its version is the same or missing.
pub async fn list_disordered_tables(session: &Session, of: &Version) -> Result<Vec<String>, SqlError> {
    let query = format!(
        "SELECT DISTINCT attrelid::regclass::text FROM ({HISTOGRAMS}) sample \
         WHERE EXISTS (SELECT FROM unnest(bounds, bounds[2:]) pair (bound, next) WHERE bound COLLATE {} > next)",
        of.name
    );
    match session.query(&query, &[&of.collation]).await {
        // The image lacks the locale, so no query can compare by this collation at all.
        Err(error) if error.refusal().is_some() => {
            tracing::warn!(collation = of.name, %error, "failed to check the statistics against a collation");
            Ok(Vec::new())
        }
        rows => Ok(rows?.iter().map(|row| row.get(0)).collect()),
    }
}
