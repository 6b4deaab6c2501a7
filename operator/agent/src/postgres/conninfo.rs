//! How PostgreSQL's own programs reach another instance: the connection string of a WAL receiver and of pg_rewind.

use std::path::Path;

use pgherd_core::{
    agent_api::{REPLICATION_ROLE, paths::SERVER_CA},
    postgres::{
        conf::REPLICA_TIMEOUT_SECONDS,
        quote::render_conninfo,
        session_settings::{Login, render_options},
    },
};

use super::upstream::Upstream;

/// The database that pgherd's own sessions are in.
const DATABASE: &str = "postgres";

/// The connection string of a WAL receiver. It asks for the short timeout, which the primary does not set for everybody. Where the standby copies
/// slots an ordinary session goes by it too, which needs a database; the receiver itself takes no notice of that.
#[must_use]
pub fn render_receiver_conninfo(upstream: &Upstream, tls: &Path, application_name: &str, copies_slots: bool) -> String {
    let conninfo = render_upstream_conninfo(upstream, tls, application_name, None);
    let options = render_options(&[("wal_sender_timeout", &format!("{REPLICA_TIMEOUT_SECONDS}s"))]);
    let mut more = vec![("options", options.as_str())];
    more.extend(copies_slots.then_some(("dbname", DATABASE)));
    format!("{conninfo} {}", render_conninfo(&more))
}

/// The connection string of a WAL receiver or of pg_rewind: verified TLS, and a dead peer is noticed within seconds.
#[must_use]
pub fn render_upstream_conninfo(
    upstream: &Upstream,
    tls: &Path,
    application_name: &str,
    database: Option<&str>,
) -> String {
    let (port, ca, cert, key) = (
        upstream.port.to_string(),
        tls.join(SERVER_CA).display().to_string(),
        tls.join("replication.crt").display().to_string(),
        tls.join("replication.key").display().to_string(),
    );
    // Where the address is known the name is only verified. libpq's look-up has no bound in time: a receiver that fell back to it
    // while its primary restarted would hang for as long as DNS is away.
    let address = upstream.address.map(|address| address.to_string());
    let mut pairs = vec![
        ("host", upstream.host.as_str()),
        ("port", &port),
        ("user", REPLICATION_ROLE),
        ("application_name", application_name),
        ("sslmode", "verify-full"),
        ("sslrootcert", &ca),
        ("sslcert", &cert),
        ("sslkey", &key),
        ("connect_timeout", "5"),
        ("keepalives_idle", "5"),
        ("keepalives_interval", "2"),
        ("keepalives_count", "3"),
    ];
    pairs.extend(address.as_deref().map(|address| ("hostaddr", address)));
    let options = Login::Ordinary.render_options(&[("client_encoding", "UTF8")]);
    pairs.extend(database.into_iter().flat_map(|name| [("dbname", name), ("options", &options)]));
    render_conninfo(&pairs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receiver_verifies_whom_it_follows() {
        let upstream = Upstream { pod: "c-0".into(), host: "c-0.c-pods.db.svc".into(), address: None, port: 5432 };
        let conninfo = render_upstream_conninfo(&upstream, Path::new("/run/pgherd/tls"), "m-1", None);
        assert!(conninfo.contains("host='c-0.c-pods.db.svc'"));
        assert!(conninfo.contains("sslmode='verify-full'"));
        assert!(conninfo.contains("application_name='m-1'"));
        assert!(!conninfo.contains("dbname") && !conninfo.contains("hostaddr") && !conninfo.contains("options"));
        let conninfo = render_upstream_conninfo(&upstream, Path::new("/run/pgherd/tls"), "x", Some("postgres"));
        assert!(
            conninfo.contains("dbname='postgres' options='-crole=none ") && conninfo.contains("=read\\\\ committed ")
        );
    }

    #[test]
    fn whoever_copies_slots_needs_a_database() {
        let upstream = Upstream { pod: "c-0".into(), host: "c-0.c-pods.db.svc".into(), address: None, port: 5432 };
        let render =
            |copies_slots| render_receiver_conninfo(&upstream, Path::new("/run/pgherd/tls"), "m-1", copies_slots);
        assert!(render(true).ends_with(" options='-cwal_sender_timeout=5s' dbname='postgres'"));
        assert_eq!(render(true).strip_suffix(" dbname='postgres'"), Some(render(false).as_str()));
    }

    #[test]
    fn a_receiver_looks_no_name_up_where_the_address_is_known() {
        let address = Some("10.244.1.7".parse().expect("an address"));
        let upstream = Upstream { pod: "c-0".into(), host: "c-0.c-pods.db.svc".into(), address, port: 5432 };
        let conninfo = render_upstream_conninfo(&upstream, Path::new("/run/pgherd/tls"), "m-1", None);
        assert!(conninfo.contains("host='c-0.c-pods.db.svc'") && conninfo.contains("hostaddr='10.244.1.7'"));
    }
}
