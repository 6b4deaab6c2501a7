//! What an application needs to connect, in the forms that common drivers take as they are. Pure: the operator keeps the
//! Secret `<cluster>-app` equal to this, whatever its password is.
//!
//! Every text is escaped for the place where it stands, so a password may hold any character but a line break.

use std::collections::BTreeMap;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// Keys and values of a connection Secret.
pub type ConnectionKeys = BTreeMap<String, String>;

/// With these, libpq notices a lost node within 11 seconds while it is idle or waits for an answer. They can't be in `uri`, because other
/// drivers refuse them. `tcp_user_timeout` is left out: it would end a healthy upload whenever the server waits for a lock.
const LIBPQ_TIMEOUTS: &str = "connect_timeout=5&keepalives_idle=5&keepalives_interval=2&keepalives_count=3";
/// pgjdbc takes the times of its keepalives from the kernel. `socketTimeout` is left out: it would end a healthy, long statement.
const JDBC_TIMEOUTS: &str = "connectTimeout=5&tcpKeepAlive=true";

/// A role, its database, and where the cluster is reached.
#[derive(Clone, Copy)]
pub struct Connection<'a> {
    /// The role.
    pub user: &'a str,
    /// Its password.
    pub password: &'a str,
    /// The database.
    pub database: &'a str,
    /// The Service that leads to the primary.
    pub host: &'a str,
    /// The Service that leads to replicas.
    pub replica_host: &'a str,
    /// The port of both.
    pub port: u16,
    /// The certificate of the CA that signed the server's: PEM.
    pub ca: &'a str,
}

/// Every key of the Secret.
#[must_use]
pub fn render_connection(connection: &Connection<'_>) -> ConnectionKeys {
    let Connection { user, password, database, host, replica_host, port, ca } = *connection;
    let (user_part, password_part, database_part) = (encode(user), encode(password), encode(database));
    let (primary, replicas) = (&format!("{host}:{port}"), &format!("{replica_host}:{port}"));
    let uri_to = |scheme: &str, address: &str, database: &str, query: &str| {
        format!("{scheme}://{user_part}:{password_part}@{address}/{database}?{query}")
    };
    let uri = |scheme: &str, address: &str, query: &str| uri_to(scheme, address, &database_part, query);
    let login = format!("user={user_part}&password={password_part}&sslmode=require");
    let jdbc = |address: &str| format!("jdbc:postgresql://{address}/{database_part}?{login}&{JDBC_TIMEOUTS}");
    let pgpass = [host, &port.to_string(), database, user, password].map(escape_pgpass).join(":");
    [
        ("username", user.to_owned()),
        ("user", user.to_owned()),
        ("password", password.to_owned()),
        ("host", host.to_owned()),
        ("host-ro", replica_host.to_owned()),
        ("port", port.to_string()),
        ("dbname", database.to_owned()),
        ("database", database.to_owned()),
        ("sslmode", "require".to_owned()),
        ("ca.crt", ca.to_owned()),
        // These two are what the Service Binding specification asks for.
        ("type", "postgresql".to_owned()),
        ("provider", "pgherd".to_owned()),
        ("uri", uri("postgresql", primary, "sslmode=require")),
        ("uri-ro", uri("postgresql", replicas, "sslmode=require")),
        ("libpq-uri", uri("postgresql", primary, &format!("sslmode=require&{LIBPQ_TIMEOUTS}"))),
        ("jdbc-uri", jdbc(primary)),
        ("jdbc-uri-ro", jdbc(replicas)),
        // node-postgres takes `require` for `verify-full`, and knows no CA but the public ones. It reads neither a timeout nor
        // keepalives from a URI.
        ("node-uri", uri_to("postgresql", primary, &encode_for_node(database), "sslmode=no-verify")),
        // SQLAlchemy passes each parameter on to asyncpg, which knows `ssl` and no `sslmode`. asyncpg has no keepalives, and
        // fails on a `timeout` that it gets as text.
        ("asyncpg-uri", uri("postgresql+asyncpg", primary, "ssl=require")),
        ("npgsql", render_npgsql(connection)),
        ("pgpass", format!("{pgpass}\n")),
    ]
    .into_iter()
    .map(|(key, value)| (key.to_owned(), value))
    .collect()
}

/// Npgsql keeps its own `Timeout` of 15 seconds, because that also limits the wait for a free connection of its pool. The times of the
/// keepalives are left to the kernel, because on Linux Npgsql 4 fails if the string sets them.
fn render_npgsql(connection: &Connection<'_>) -> String {
    [
        ("Host", connection.host),
        ("Port", &connection.port.to_string()),
        ("Database", connection.database),
        ("Username", connection.user),
        ("Password", connection.password),
        ("SSL Mode", "Require"),
        ("Trust Server Certificate", "true"),
        ("Tcp Keepalive", "true"),
    ]
    .map(|(key, value)| format!("{key}={}", quote_ado(value)))
    .join(";")
}

/// RFC 3986's unreserved characters stay. A space becomes `%20`, never `+`: libpq takes a plus for itself.
const IN_URI: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

pub(crate) fn encode(text: &str) -> String {
    utf8_percent_encode(text, IN_URI).to_string()
}

/// node-postgres reads the database by `decodeURI`, which leaves what is encoded of `;/?:@&=+$,#` as it is. These may stand in a path as they
/// are, but for `?` and `#`: a database with one of them in its name it does not find.
const IN_NODE_PATH: &AsciiSet = &IN_URI
    .remove(b';')
    .remove(b'/')
    .remove(b':')
    .remove(b'@')
    .remove(b'&')
    .remove(b'=')
    .remove(b'+')
    .remove(b'$')
    .remove(b',');

fn encode_for_node(database: &str) -> String {
    utf8_percent_encode(database, IN_NODE_PATH).to_string()
}

/// A field of a pgpass line: `:` and `\` are escaped.
#[must_use]
pub fn escape_pgpass(text: &str) -> String {
    text.replace('\\', "\\\\").replace(':', "\\:")
}

/// A value of an ADO.NET connection string: in double quotes, doubled inside, where it holds more than plain characters.
fn quote_ado(value: &str) -> String {
    let is_plain = value.chars().all(|c| c.is_ascii_alphanumeric() || "-._~/".contains(c));
    if is_plain && !value.is_empty() { value.to_owned() } else { format!("\"{}\"", value.replace('"', "\"\"")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn render(user: &str, password: &str, database: &str) -> ConnectionKeys {
        let (host, replica_host) = ("shop-rw.web.svc", "shop-ro.web.svc");
        render_connection(&Connection { user, password, database, host, replica_host, port: 5432, ca: "PEM" })
    }

    #[test]
    fn a_password_of_plain_characters_stands_as_it_is() {
        let keys = render("app", "abc123", "app");
        assert_eq!(keys["uri"], "postgresql://app:abc123@shop-rw.web.svc:5432/app?sslmode=require");
        assert_eq!(
            keys["jdbc-uri"],
            "jdbc:postgresql://shop-rw.web.svc:5432/app?user=app&password=abc123&sslmode=require&connectTimeout=5&tcpKeepAlive=true"
        );
        assert_eq!(keys["libpq-uri"], format!("{}&{LIBPQ_TIMEOUTS}", keys["uri"]));
        assert_eq!(keys["pgpass"], "shop-rw.web.svc:5432:app:app:abc123\n");
        assert_eq!(
            keys["npgsql"],
            "Host=shop-rw.web.svc;Port=5432;Database=app;Username=app;Password=abc123;SSL Mode=Require;\
             Trust Server Certificate=true;Tcp Keepalive=true"
        );
    }

    #[test]
    fn odd_characters_are_escaped_for_the_place_where_they_stand() {
        let keys = render("app", r#"p@ss/w#rd,=:% +"\"#, "Größe x");
        let password = "p%40ss%2Fw%23rd%2C%3D%3A%25%20%2B%22%5C";
        let database = "Gr%C3%B6%C3%9Fe%20x";
        assert_eq!(keys["password"], r#"p@ss/w#rd,=:% +"\"#);
        assert_eq!(keys["uri"], format!("postgresql://app:{password}@shop-rw.web.svc:5432/{database}?sslmode=require"));
        assert_eq!(
            keys["asyncpg-uri"],
            format!("postgresql+asyncpg://app:{password}@shop-rw.web.svc:5432/{database}?ssl=require")
        );
        assert_eq!(keys["pgpass"], "shop-rw.web.svc:5432:Größe x:app:p@ss/w#rd,=\\:% +\"\\\\\n");
        let node = format!("postgresql://app:{password}@shop-rw.web.svc:5432/{database}?sslmode=no-verify");
        assert_eq!(keys["node-uri"], node);
        assert!(keys["npgsql"].contains(r#"Password="p@ss/w#rd,=:% +""\""#), "{}", keys["npgsql"]);
    }

    #[test]
    fn node_finds_a_database_by_what_it_decodes() {
        let keys = render("a/b", "x", "a/b:c d%");
        assert_eq!(keys["node-uri"], "postgresql://a%2Fb:x@shop-rw.web.svc:5432/a/b:c%20d%25?sslmode=no-verify");
        assert_eq!(keys["uri"], "postgresql://a%2Fb:x@shop-rw.web.svc:5432/a%2Fb%3Ac%20d%25?sslmode=require");
    }
}
