//! The screens of both clusters of a migration.

use super::*;

fn migrating(status: &Value) -> Value {
    let mut cluster = with(cluster(), json!({"migration": status}));
    cluster["spec"]["migration"] = json!({"from": {"connectionSecretRef": {"name": "old"}}});
    cluster
}

#[test]
fn a_cluster_that_follows_says_so_with_its_lag_and_with_blockers_apart_from_remarks() {
    let following = migrating(&json!({
        "phase": "Following", "lagBytes": 3 << 20, "tables": {"total": 4, "copied": 4, "compared": 3}, "hasWayBack": false,
        "differences": ["a publication stays behind", "web lacks its password"], "obstacles": ["web lacks its password"],
    }));
    let lines = draw(status, &following);
    assert_eq!(lines[..2], ["old follows its source and admits no clients, 2/2 ready.", "The writes can't move yet."]);
    let facts = [
        "migration   Following, 4 of 4 tables copied, 3 compared",
        "lag         3 MiB of WAL",
        "way back    none",
        "blocker     web lacks its password",
        "remark      a publication stays behind",
        "next        kubectl pgherd move-writes old --dry-run -n prod",
    ];
    assert_eq!(lines[lines.len() - facts.len()..], facts);
    assert!(
        draw(explain, &following)
            .ends_with(&["blocker: web lacks its password", "remark: a publication stays behind"].map(String::from))
    );
    let json = summary(&diagnose(&following), &style(None));
    assert_eq!((&json["state"], &json["migration"]["lagBytes"]), (&json!("following"), &json!(3 << 20)));
    assert_eq!(json["migration"]["remarks"], json!(["a publication stays behind"]));
    assert_eq!(judge(&following), "0");
}

#[test]
fn the_first_line_fits_each_phase() {
    let first = |migration: Value| status(&diagnose(&migrating(&migration)), &style(None)).remove(0);
    let follows = "old follows its source and admits no clients, 2/2 ready.";
    assert_eq!(first(json!({"phase": "Following"})), format!("{follows} The writes can move."));
    assert_eq!(
        first(json!({"phase": "Following", "message": "no answer"})),
        format!("{follows} Its migration is not ready yet.")
    );
    assert_eq!(first(json!({"phase": "Copying"})), format!("{follows} Its migration is not ready yet."));
    let schema = json!({"phase": "Pending", "message": "the schema of the database app is being copied"});
    assert_eq!(first(schema), "old takes writes, 2/2 ready. Its migration is being prepared.");
    for phase in ["Leading", "Completed", "Cancelled"] {
        assert_eq!(first(json!({"phase": phase})), "old takes writes, 2/2 ready. All is well.");
    }
    let source = set(cluster(), "Ready=True WritesMoved", 5, "the writes have moved to new");
    assert!(draw(status, &source)[0].starts_with("old has passed its writes on, 2/2 ready."));
}

#[test]
fn a_move_that_has_failed_needs_the_user() {
    let failed = migrating(&json!({"phase": "Following", "failing": true, "error": "why", "message": "why"}));
    assert_eq!(judge(&set(failed, "ChangesProceed=False MigrationFailing", 1, "why")), "3 !MigrationFailing");
}

#[test]
fn status_counts_the_statements_of_a_refusal_and_explain_has_each_on_a_line() {
    let statements =
        Vec::from_iter((0..121).map(|number| format!("ALTER TABLE public.table_{number} REPLICA IDENTITY FULL;")));
    let obstacles = ["raise a limit".to_owned(), format!("tables have no primary key\n{}", statements.join("\n"))];
    let refused = migrating(&json!({"phase": "Refused", "message": "summary", "obstacles": obstacles}));
    let refused = set(refused, "ChangesProceed=False MigrationRefused", 1, "summary");
    let lines = draw(status, &refused).join("\n");
    assert!(
        lines.contains("blockers    2, commands: 121; explain shows them all") && !lines.contains("ALTER"),
        "{lines}"
    );
    let lines = draw(explain, &refused);
    assert_eq!(lines[1..3], ["blocker: raise a limit", "blocker: tables have no primary key"]);
    assert_eq!(Vec::from_iter(lines[3..124].iter().map(|line| line.trim_start())), statements);
    assert_eq!(lines[124], "  do: correct what is named above. The migration then goes on by itself");
}
