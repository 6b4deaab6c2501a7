//! Certificates of the user's CAs open the user's roles, and neither pgherd's roles nor the agents.

use std::{fs, os::unix::fs::PermissionsExt, path::Path, process::Command, sync::Arc};

use pgherd_agent::network::tls::build_client_config;
use pgherd_core::agent_api::{
    HbaEntry,
    paths::{CLIENT_CA, SERVER_CA},
};
use pgherd_protocol::trust::trust_for_clients;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, GeneralSubtree, IsCa, KeyPair,
    NameConstraints,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use super::*;

type Ca = CertifiedIssuer<'static, KeyPair>;

fn named(organization: Option<&str>, name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    if let Some(organization) = organization {
        params.distinguished_name.push(DnType::OrganizationName, organization);
    }
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

/// An intermediate one must not sign for barred.example.com.
fn make_ca(name: &str, parent: Option<&Ca>) -> Ca {
    let (mut params, key) = (named(None, name), KeyPair::generate().unwrap());
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let Some(parent) = parent else { return Ca::self_signed(params, key).unwrap() };
    let excluded_subtrees = vec![GeneralSubtree::DnsName("barred.example.com".into())];
    params.name_constraints = Some(NameConstraints { permitted_subtrees: Vec::new(), excluded_subtrees });
    Ca::signed_by(params, key, parent).unwrap()
}

/// Under the names that `build_client_config` reads. The client sends its CA's own certificate along.
fn issue(folder: &Path, ca: &Ca, params: &CertificateParams) {
    let key = KeyPair::generate().unwrap();
    fs::write(folder.join("replication.crt"), params.signed_by(&key, ca).unwrap().pem() + &ca.pem()).unwrap();
    fs::write(folder.join("replication.key"), key.serialize_pem()).unwrap();
    fs::set_permissions(folder.join("replication.key"), fs::Permissions::from_mode(0o600)).unwrap();
}

fn opens(instance: &Instance, folder: &Path, role: &str, replication: bool) -> bool {
    let server = format!(
        "host=localhost port={} dbname=postgres user={role} replication={replication} sslmode=require sslcert=replication.crt sslkey=replication.key",
        instance.agent.layout.postgres_port
    );
    let mut psql = Command::new(Binaries::observe().unwrap().program("psql"));
    psql.args(["-Xw", "-d", &server, "-c", "SHOW port"]).current_dir(folder).output().unwrap().status.success()
}

async fn agent_answers(instance: &Instance, folder: &Path) -> bool {
    let connector = tokio_rustls::TlsConnector::from(Arc::new(build_client_config(folder).unwrap()));
    let stream = TcpStream::connect(("localhost", instance.agent.layout.api_port)).await.unwrap();
    let Ok(mut stream) = connector.connect("localhost".try_into().unwrap(), stream).await else { return false };
    stream.write_all(b"GET /v1/status HTTP/1.1\r\nhost: localhost\r\n\r\n").await.is_ok()
        && stream.read_u8().await.is_ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_companys_certificates_open_only_its_own_roles() {
    try_certificates("all").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rule_for_a_group_opens_none_of_pgherds_roles_that_are_in_it() {
    try_certificates("+everybody").await;
}

async fn try_certificates(users: &str) {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let [database, user, address, method] = ["all", users, "all", "cert"].map(str::to_owned);
    cluster.config.hba.push(HbaEntry { database, user, address, method });
    (cluster.config.has_client_ca, cluster.config.has_pooler, cluster.config.superuser_clients) = (true, true, true);
    let (root, unknown) = (make_ca("root", None), make_ca("unknown", None));
    let intermediate = make_ca("intermediate", Some(&unknown));
    let (client, mounted) = (cluster.root.path(), cluster.root.path().join("certificates"));
    let given = root.pem() + &intermediate.pem();
    let trusted = trust_for_clients(&fs::read(mounted.join("ca.crt")).unwrap(), given.as_bytes()).unwrap();
    fs::write(mounted.join(CLIENT_CA), trusted).unwrap();
    fs::copy(mounted.join(SERVER_CA), client.join(SERVER_CA)).unwrap();
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    let roles = ["wiki", "barred.example.com", "pgherd_migration"];
    assert_eq!(apply(&primary.agent, roles.map(role).into()).await, []);
    let members = r#"wiki, "barred.example.com", postgres, pgherd_migration, pgherd_pooler, pgherd_replication"#;
    run(&primary, "postgres", &format!("CREATE ROLE everybody ROLE {members}")).await;

    let own = primary.agent.layout.tls();
    assert!([false, true].into_iter().all(|replication| opens(&primary, &own, "pgherd_replication", replication)));
    assert!(agent_answers(&primary, &own).await);
    assert_eq!(logs_in(&primary, "pgherd_migration", &role("").password.unwrap()).await, users == "all");
    for ca in [&root, &intermediate, &make_ca("below the root", Some(&root))] {
        for organization in [None, Some("Example")] {
            for name in ["wiki", "postgres", "pgherd_migration", "pgherd_pooler", "pgherd_replication"] {
                issue(client, ca, &named(organization, name));
                assert_eq!(opens(&primary, client, name, false), name == "wiki", "{name} of {organization:?}");
            }
            assert!(!opens(&primary, client, "pgherd_replication", true));
        }
        issue(client, ca, &named(None, "pgherd-operator"));
        assert!(!agent_answers(&primary, client).await);
    }
    for (ca, is_trusted) in [(&root, true), (&intermediate, false), (&unknown, false)] {
        issue(client, ca, &named(None, "barred.example.com"));
        assert_eq!(opens(&primary, client, "barred.example.com", false), is_trusted);
    }
    primary.terminate().await;
}
