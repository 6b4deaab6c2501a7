//! An empty cluster, made as somebody asked for.

use std::sync::Arc;

use pgherd_agent::{
    lease::store::MemoryRegister,
    postgres::{binaries::Binaries, parameters::accept_parameters},
};
use pgherd_core::agent_api::{InitdbOptions, Phase};

use crate::support::{
    Cluster,
    takeover::{first_register, session, wait_for},
};

#[tokio::test(flavor = "multi_thread")]
async fn a_locale_that_is_not_there_is_told_and_a_corrected_one_makes_the_cluster() {
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    cluster.register.edit(|register| register.quorum.acks = 0);
    let locale = |text: &str| Some(text.to_owned());
    cluster.config.initdb = InitdbOptions { locale: locale("xx_XX.UTF-8"), ..InitdbOptions::default() };
    let instance = cluster.start("c-0", "uid-0");
    let status = wait_for(&instance, "refused", |status| status.phase == Phase::Failed).await;
    let said = status.message;
    assert!(said.contains("spec.bootstrap.initdb") && said.contains("invalid locale name"), "{said}");

    let mut config = cluster.config.clone();
    config.initdb = InitdbOptions {
        locale_provider: Some("icu".to_owned()),
        locale: locale("de-DE"),
        wal_segment_size: Some(64),
        ..InitdbOptions::default()
    };
    instance.config.send_replace(Arc::new(config));
    wait_for(&instance, "primary", |status| status.is_primary).await;
    // Without the locale an umlaut comes after all other letters, and lc_time is PostgreSQL's own default.
    let sql = "SELECT concat_ws(' ', current_setting('wal_segment_size'), current_setting('lc_time'), 'ä' < 'b')";
    let found: String = session(&instance, "postgres").await.query(sql, &[]).await.unwrap()[0].get(0);
    assert_eq!(found, "64MB C.UTF-8 t");
    let rows = session(&instance, "postgres").await.query("SHOW huge_pages", &[]).await.unwrap();
    assert_eq!(rows[0].get::<_, &str>(0), "off", "the instance has no limit for huge pages");
    instance.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_database_waits_for_a_valid_time_zone_but_not_for_other_parameters() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    cluster.register.edit(|register| (register.holder, register.quorum.acks) = (None, 0));
    let instance = cluster.start("c-0", "uid-0");
    let set_time_zone = async |zone: &str| {
        let mut config = cluster.config.clone();
        let parameters = [("timezone", zone), ("work_mem", "much")];
        config.parameters.extend(parameters.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let accepted = accept_parameters(&instance.agent.layout, &instance.agent.board, config).await;
        instance.config.send_replace(Arc::new(accepted));
    };
    set_time_zone("Mars/Base").await;
    cluster.register.edit(|register| register.holder = first_register().holder);
    let status = wait_for(&instance, "decided", |status| status.phase == Phase::Failed || status.is_primary).await;
    assert!(!status.is_primary && status.message.contains("timezone: "), "{:?}: {}", status.phase, status.message);

    set_time_zone("Asia/Kolkata").await;
    wait_for(&instance, "primary", |status| status.is_primary).await;
    let sql = "SELECT setting FROM pg_file_settings WHERE lower(name) = 'timezone' ORDER BY seqno DESC";
    let rows = session(&instance, "postgres").await.query(sql, &[]).await.unwrap();
    assert_eq!(rows[0].get::<_, &str>(0), "Asia/Kolkata");
    instance.terminate().await;
}

#[tokio::test]
async fn initdb_uses_no_huge_pages_from_version_16_on() {
    let (binaries, data) = (Binaries::observe().unwrap(), tempfile::tempdir().unwrap());
    binaries.run_initdb(&["--no-sync", "--locale=C", data.path().to_str().unwrap()]).await.unwrap();
    let conf = std::fs::read_to_string(data.path().join("postgresql.conf")).unwrap();
    assert_eq!(conf.contains("\nhuge_pages = off"), binaries.observe_major().await.unwrap() >= Some(16));
}
