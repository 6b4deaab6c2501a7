//! What an upgrade loses, and what it leaves to the user.

use pgherd_agent::features::upgrade::losses::Losses;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn an_upgrade_names_the_extensions_that_stay_at_an_old_version() {
    let (cluster, primary, upgrade) = prepare().await;
    let extensions = "CREATE EXTENSION citext VERSION '1.4' SCHEMA public; CREATE EXTENSION hstore SCHEMA public";
    for database in ["app", "postgres"] {
        session(&primary, database).await.execute(extensions).await.unwrap();
    }
    primary.terminate().await;
    perform(&upgrade).await.unwrap();

    let primary = serve_again(&cluster).await;
    let offered =
        ask(&primary, "app", "SELECT default_version FROM pg_available_extensions WHERE name = 'citext'").await;
    let expected = format!(
        "the extension citext still has version 1.4 in app, postgres: run ALTER EXTENSION citext UPDATE there to get version {offered}"
    );
    assert_eq!(primary.agent.board.status().upgraded.unwrap().warnings, [expected]);
    primary.terminate().await;
}

/// The name and the description of the losses, without the digest in the name.
async fn describe_losses(instance: &Instance) -> Option<String> {
    let losses = Losses::observe(&instance.agent).await.unwrap().summarize()?;
    Some(format!("{}: {}", losses.name.rsplit_once('-').unwrap().0, losses.description))
}

#[tokio::test(flavor = "multi_thread")]
async fn only_unlogged_data_that_exists_is_a_loss_and_a_consent_covers_no_later_table() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let instances = bring_up(&cluster, 2).await;
    let (primary, app) = (&instances[0], session(&instances[0], "app").await);
    // Planning a query of the table would call the function of its index.
    let empty = "SET search_path = public; CREATE UNLOGGED SEQUENCE ticket; CREATE UNLOGGED TABLE \"My cache\" (id serial); \
        INSERT INTO \"My cache\" DEFAULT VALUES; DELETE FROM \"My cache\"; \
        CREATE FUNCTION f() RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN 1 / (current_setting(''search_path'') = ''public'')::int; END'; \
        CREATE INDEX ON \"My cache\" ((id + f()))";
    app.execute(empty).await.unwrap();
    assert_eq!(describe_losses(primary).await, None);

    app.execute("INSERT INTO \"My cache\" SELECT generate_series(1, 100000); SELECT nextval('ticket')").await.unwrap();
    let expected = "unlogged-data: this upgrade empties the unlogged tables and sequences, because it has replicas: \
        app.public.\"My cache\", app.public.ticket";
    assert_eq!(describe_losses(primary).await.as_deref(), Some(expected));

    let losses = Losses::observe(&primary.agent).await.unwrap();
    let name = losses.find_unaccepted(None).unwrap().name;
    assert_eq!(losses.find_unaccepted(Some(&name)), None);
    app.execute("CREATE UNLOGGED TABLE later AS SELECT 1").await.unwrap();
    assert!(Losses::observe(&primary.agent).await.unwrap().find_unaccepted(Some(&name)).is_some());
    for instance in instances {
        instance.terminate().await;
    }
}

/// The upgrade itself is the control: pgherd must name the subscription exactly if it does not survive.
#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_is_a_loss_only_where_pg_upgrade_forgets_its_state() {
    let (cluster, primary, upgrade) = prepare().await;
    let (layout, source) = (&primary.agent.layout, session(&primary, "postgres").await);
    source
        .execute("CREATE TABLE public.t (n int PRIMARY KEY); CREATE PUBLICATION feed FOR TABLE public.t")
        .await
        .unwrap();
    source.execute("SELECT pg_create_logical_replication_slot('feed', 'pgoutput')").await.unwrap();
    let app = session(&primary, "app").await;
    app.execute("CREATE TABLE public.t (n int PRIMARY KEY); CREATE UNLOGGED TABLE public.kept AS SELECT 1")
        .await
        .unwrap();
    let subscribe = format!(
        "CREATE SUBSCRIPTION feed CONNECTION 'host={} port={} dbname=postgres user=postgres' PUBLICATION feed \
         WITH (create_slot = false, copy_data = false, enabled = false)",
        layout.socket_dir.display(),
        layout.postgres_port
    );
    app.execute(&subscribe).await.unwrap();
    app.execute("SELECT pg_replication_origin_advance('pg_' || oid, '1/2345') FROM pg_subscription").await.unwrap();
    source.execute("SELECT pg_drop_replication_slot('feed')").await.unwrap();
    let losses = describe_losses(&primary).await;
    primary.terminate().await;
    perform(&upgrade).await.unwrap();

    let primary = serve_again(&cluster).await;
    let state = "SELECT concat((SELECT count(*) FROM pg_subscription_rel), ' ', (SELECT max(remote_lsn) FROM pg_replication_origin_status))";
    let has_survived = ask(&primary, "app", state).await == "1 1/2345";
    let expected = (!has_survived).then_some("subscriptions: this upgrade ends the subscriptions: app.feed");
    assert_eq!(losses.as_deref(), expected);
    primary.terminate().await;
}
