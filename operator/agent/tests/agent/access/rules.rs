//! A rule of `pgHba` admits the same clients as the same line in a plain pg_hba.conf.

use std::{fs, sync::Arc};

use pgherd_core::agent_api::{HbaEntry, InstanceConfig};
use pgherd_test_kit::{
    postgres::{Postgres, program, workspace},
    realistic::psql,
    wait_while,
};

use crate::support::{Cluster, Instance, takeover::bring_up};

const ROLES: &str = r#"CREATE ROLE staff; CREATE ROLE "Night shift" IN ROLE staff; CREATE DATABASE ann; CREATE DATABASE staff;
    CREATE ROLE ann LOGIN IN ROLE "Night shift" PASSWORD 'p'; CREATE ROLE bob LOGIN PASSWORD 'p'; ALTER ROLE postgres PASSWORD 'p'"#;
const LOADED_AT: &str = "SELECT pg_conf_load_time()";

fn logs_in(port: u16, more: &str) -> bool {
    let server = format!("host=127.0.0.1 port={port} dbname=postgres password=p {more}");
    program("psql").args(["-Xw", "-c", "SHOW port", "-d", &server]).output().unwrap().status.success()
}

fn list_admitted(port: u16) -> Vec<String> {
    let logins =
        ["ann", "bob", "postgres"].map(|user| ["ann", "staff"].map(|name| format!("user={user} dbname={name}")));
    logins.into_iter().flatten().filter(|login| logs_in(port, login)).collect()
}

async fn start() -> (Cluster, Instance) {
    let mut cluster = Cluster::alone();
    cluster.config.superuser_clients = true;
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    primary.psql("postgres", ROLES).await;
    (cluster, primary)
}

/// Returns when new sessions meet these rules.
async fn set_rules(primary: &Instance, config: &InstanceConfig, rules: &[[&str; 3]]) {
    let build = |rule: &[&str; 3]| {
        let [database, user, method] = rule.map(str::to_owned);
        HbaEntry { database, user, address: "all".into(), method }
    };
    let mut config = InstanceConfig { hba: rules.iter().map(build).collect(), ..config.clone() };
    let stamp = uuid::Uuid::new_v4().to_string();
    config.parameters.insert("test.stamp".into(), stamp.clone());
    primary.config.send_replace(Arc::new(config));
    let query = "SELECT current_setting('test.stamp', true)";
    wait_while("the rules are not loaded", async || primary.psql("postgres", query).await != stamp).await;
    assert_eq!(primary.psql("postgres", "SELECT error FROM pg_hba_file_rules").await, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_lists_and_keywords_mean_what_they_mean_in_postgresql() {
    let ((cluster, primary), folder) = (start().await, workspace());
    let plain = Postgres::create(folder.path(), "plain", 16);
    psql(&|name: &str| plain.client(name), "postgres", ROLES).await.unwrap();
    for (database, user) in [
        ("all", "+staff"),
        ("all", "ann,bob"),
        ("ann, staff", "bob, +Night shift"),
        ("sameuser", "all"),
        ("samerole", "all"),
        ("samegroup,other", "other,all"),
        ("staff", "postgres"),
    ] {
        set_rules(&primary, &cluster.config, &[[database, user, "reject"]]).await;
        let (before, user) = (plain.sql(LOADED_AT), user.replace("Night shift", "\"Night shift\""));
        let text = format!("local all all trust\nhost {database} {user} all reject\nhost all all all scram-sha-256\n");
        fs::write(plain.data.join("pg_hba.conf"), text).unwrap();
        plain.sql("SELECT pg_reload_conf()");
        wait_while("the plain file is not loaded", async || plain.sql(LOADED_AT) == before).await;
        let expected = list_admitted(plain.port);
        assert!((1..6).contains(&expected.len()), "{database} {user}: {expected:?}");
        assert_eq!(list_admitted(primary.agent.layout.postgres_port), expected, "{database} {user}");
    }
    let odd =
        ["@/etc/passwd", "/(", "a,", ",", "+", "+/(,@x", "a #b\\", "a,replication"].map(|text| [text, text, "reject"]);
    set_rules(&primary, &cluster.config, &odd).await;
    assert_eq!(list_admitted(primary.agent.layout.postgres_port).len(), 6);
    primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rules_narrow_the_superuser_but_never_widen_it_or_stop_replication() {
    let (cluster, primary) = start().await;
    let (port, tls) = (primary.agent.layout.postgres_port, primary.agent.layout.tls().display().to_string());
    set_rules(&primary, &cluster.config, &[["all", "all", "reject"]]).await;
    assert_eq!(list_admitted(port), [""; 0]);
    let replica = format!("user=pgherd_replication sslcert={tls}/replication.crt sslkey={tls}/replication.key");
    assert!(logs_in(port, &replica) && logs_in(port, &format!("{replica} replication=true")));

    let (rule, plain) =
        ([["all", "postgres,bob", "md5"]], InstanceConfig { plain_clients: true, ..cluster.config.clone() });
    set_rules(&primary, &plain, &rule).await;
    assert!(logs_in(port, "user=postgres") && logs_in(port, "user=bob sslmode=disable"));
    assert!(!logs_in(port, "user=postgres sslmode=disable"));
    set_rules(&primary, &InstanceConfig { superuser_clients: false, ..plain }, &rule).await;
    assert!(!logs_in(port, "user=postgres"));
    primary.terminate().await;
}
