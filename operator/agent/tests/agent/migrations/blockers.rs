//! What blocks a cutover is found before clients are cut off.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn an_open_transaction_is_named_and_no_client_is_cut_off() {
    let (source, own) = tokio::join!(Server::start_with(&[("max_prepared_transactions", "1")]), Server::start());
    let tables = "CREATE ROLE crm; CREATE TABLE public.a (id int PRIMARY KEY); CREATE TABLE public.b (id int PRIMARY KEY); \
        ALTER TABLE public.a OWNER TO app; ALTER TABLE public.b OWNER TO crm";
    source.app.execute(tables).await.unwrap();
    let differences = reach(&own, &source, MigrationGoal::Source, MigrationPhase::Following).await;
    let warns = differences.iter().any(|text| text.contains("as superuser") && text.contains("crm"));
    assert_eq!(warns, ask(&source.app, "SHOW server_version").await.starts_with("15"), "{differences:?}");

    let refuses_for = async |blocker: &str| {
        // Closing the database writes a new version of its row.
        let version = "SELECT xmin::text FROM pg_database WHERE datname = 'app'";
        let before = ask(&source.app, version).await;
        let error = migrate(&own.instance.agent, request(&own, &source, MigrationGoal::Here)).await.unwrap_err();
        assert!(error.to_string().contains(blocker), "{error}");
        assert_eq!(ask(&source.app, version).await, before);
    };
    let import = session(&own.instance, "postgres").await;
    import.execute("BEGIN; CREATE TABLE public.imported ()").await.unwrap();
    refuses_for(&ask(&import, "SELECT format('process %s in the database postgres', pg_backend_pid())").await).await;
    import.execute("COMMIT").await.unwrap();
    source.app.execute("BEGIN; INSERT INTO public.a VALUES (1); PREPARE TRANSACTION 'order'").await.unwrap();
    refuses_for("prepared transaction 'order' in the database app").await;
    source.app.execute("COMMIT PREPARED 'order'").await.unwrap();

    reach(&own, &source, MigrationGoal::Here, MigrationPhase::Leading).await;
    assert_eq!(ask(&own.app, "SELECT count(*)::text FROM public.a").await, "1");
    source.instance.terminate().await;
    own.instance.terminate().await;
}
