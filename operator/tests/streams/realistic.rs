//! The realistic fixture, on a server that pgherd has not made and that has no database `app`.

use pgherd_test_kit::realistic::{Contents, list_superuser_runs, load, psql};

use crate::recoveries::Site;

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_server_equals_its_source_and_the_comparison_finds_each_later_change() {
    let mut site = Site::new().await;
    let source = site.create();
    let at_source = |program: &str| source.client(program);
    site.back_up(&source).await;
    load(&at_source).await.unwrap();
    site.archive(&source).await;
    let copy = site.recover("copy", "", &["--target-latest"]).await;
    let at_copy = |program: &str| copy.client(program);
    let expected = Contents::read(&at_source, &[]).await.unwrap();
    assert_eq!(expected.compare(&Contents::read(&at_copy, &[]).await.unwrap()), [""; 0]);
    assert_eq!(list_superuser_runs(&at_copy).await.unwrap(), [""; 0]);

    let changes = [
        ("UPDATE sales.tenant_note SET note = 'Private' WHERE id = 9", "sales.tenant_note has 10 rows"),
        ("UPDATE sales.product SET price = 101 WHERE id = 2", "sales.product has 3 rows"),
        ("UPDATE sales.payment SET paid = paid WHERE id = 1", "audit.trail has 24 rows"),
        ("INSERT INTO public.event DEFAULT VALUES", "public.event has 4 rows"),
        ("SELECT lo_put(900002, 0, 'x')", "large object 900002"),
        ("ALTER TABLE sales.payment ENABLE TRIGGER always", "ENABLE ALWAYS TRIGGER"),
        ("ALTER ROLE analyst PASSWORD 'other'", "ALTER ROLE analyst WITH"),
        ("ALTER DATABASE shop RESET timezone", "Kathmandu"),
        ("REVOKE staff FROM analyst", "GRANT staff TO analyst"),
    ];
    psql(&at_copy, "shop", &changes.map(|(change, _)| change).join(";")).await.unwrap();
    let differences = expected.compare(&Contents::read(&at_copy, &[]).await.unwrap()).join("\n");
    for (change, words) in changes {
        assert!(differences.contains(words), "{change} is not among: {differences}");
    }
    let runs = ["check", "constant in a generated column", "generated column", "trigger"];
    assert_eq!(list_superuser_runs(&at_copy).await.unwrap(), runs);
}
