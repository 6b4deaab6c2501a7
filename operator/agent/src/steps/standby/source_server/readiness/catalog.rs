//! The findings in the catalogs: sort orders, locales, extensions, passwords, and what WAL does not carry.

use pgherd_core::{
    agent_api::Readiness,
    message::render_command,
    moving::{facts, findings::tell},
};
use tokio_postgres::error::SqlState;

use super::{super::clients::PASSWORDS, TIMEOUT};
use crate::{
    postgres::{
        access::explain_refusal,
        roles::read_app_credentials,
        sort_order::list_databases,
        sql::{Session, SqlError},
        verifier::is_stored_as,
    },
    state::agent::Agent,
};

/// Each query lists the names for its sentence.
const DIFFERENCES: [(&str, &str); 3] = [
    (
        "subscriptions that the promotion disables",
        "SELECT subname::text FROM pg_subscription WHERE subenabled ORDER BY 1",
    ),
    (
        "privileged roles that can still log in (drop those that only the old setup needs)",
        "SELECT rolname::text FROM pg_roles WHERE rolcanlogin AND rolname !~ '^(postgres$|pgherd_)' \
         AND (rolsuper OR rolreplication OR pg_has_role(oid, 'pg_read_all_stats', 'MEMBER')) ORDER BY 1",
    ),
    (
        "roles without a password, which only a certificate can let in (give each a password, or drop it if only the old setup needs it)",
        "SELECT rolname::text FROM pg_authid WHERE rolcanlogin AND rolname !~ '^(postgres$|pgherd_)' AND rolpassword IS NULL ORDER BY 1",
    ),
];
const NO_CHECKSUMS: &str = "SELECT WHERE current_setting('data_checksums') = 'off'";

pub(super) async fn check(agent: &Agent, session: &Session, found: &mut Readiness) -> Result<(), SqlError> {
    check_databases(agent, session, found).await?;
    let what = "roles whose passwords would be replaced (declare each in spec.roles, with passwordSecretRef or passwordPolicy: External)";
    tell(&mut found.blockers, what, &list_replaced_passwords(agent, session).await?);
    for (what, query) in DIFFERENCES {
        tell(
            &mut found.differences,
            what,
            &Vec::from_iter(session.query(query, &[]).await?.iter().map(|row| row.get(0))),
        );
    }
    if !session.query(NO_CHECKSUMS, &[]).await?.is_empty() {
        found.differences.push("the data has no checksums, so pgherd can't notice damaged pages".to_owned());
    }
    Ok(())
}

async fn check_databases(agent: &Agent, session: &Session, found: &mut Readiness) -> Result<(), SqlError> {
    let [mut unusable, mut orders, mut extensions, mut unlogged] = [const { Vec::new() }; 4];
    for database in list_databases(session).await? {
        let ask = async {
            Session::connect_own(&agent.layout, &database, TIMEOUT)
                .await?
                .query(
                    &include_str!("database.sql")
                        .replace(":extensions", facts::EXTENSIONS)
                        .replace(":unlogged", facts::UNLOGGED),
                    &[],
                )
                .await
        };
        match ask.await {
            Ok(rows) => {
                for (list, column) in
                    [(&mut orders, "sort_orders"), (&mut extensions, "extensions"), (&mut unlogged, "unlogged")]
                {
                    let names = rows.iter().flat_map(|row| row.get::<_, Vec<String>>(column));
                    list.extend(names.map(|name| format!("{name} in {database}")));
                }
            }
            // The source has dropped it meanwhile.
            Err(error) if find_login_code(&error) == Some(&SqlState::UNDEFINED_DATABASE) => {}
            Err(error) => match error.refusal() {
                Some(said) => unusable.push(format!("{database} ({})", explain_refusal(&error, said))),
                None => return Err(error),
            },
        }
    }
    tell(&mut found.blockers, "databases that don't work in this image", &unusable);
    report_sort_orders(agent, &orders, found);
    let what = "extensions that the image lacks (add them with spec.image or spec.postgresql.extensionImages, or drop them on the source)";
    tell(&mut found.blockers, what, &extensions);
    tell(&mut found.differences, "unlogged tables and sequences, which begin empty", &unlogged);
    Ok(())
}

fn report_sort_orders(agent: &Agent, orders: &[String], found: &mut Readiness) {
    let system_id = agent.board.status().system_id.unwrap_or_default();
    if agent.config().source_server().is_some_and(|server| server.accepted_sort_order.as_ref() == Some(&system_id)) {
        return tell(
            &mut found.differences,
            "text may sort differently here, so the promotion rebuilds indexes",
            orders,
        );
    }
    let what = format!(
        "the image may sort text differently from the source, so indexes can miss rows and accept duplicates. Use an image with the source's \
         operating system, or spec.migration. To have the promotion rebuild them, which makes it longer, annotate the cluster with \
         pgherd.dev/accept-sort-order={system_id}. These differ"
    );
    tell(&mut found.blockers, &what, orders);
}

async fn list_replaced_passwords(agent: &Agent, session: &Session) -> Result<Vec<String>, SqlError> {
    let config = agent.config();
    let generated = config.source_server().map(|server| server.generated_passwords.clone()).unwrap_or_default();
    // The user may have created the application's Secret with the old password. A Secret that can't be read does not have it.
    let app = read_app_credentials(&agent.layout, &config).ok().flatten().map(|app| app.role());
    let stays = |name: &str, verifier: &str| {
        let password = app.as_ref().filter(|app| app.name == name).and_then(|app| app.password.as_deref());
        password.is_some_and(|password| is_stored_as(verifier, name, password))
    };
    Ok(session
        .query(PASSWORDS, &[&generated])
        .await?
        .iter()
        .filter(|row| !stays(row.get(0), row.get(1)))
        .map(|row| row.get(0))
        .collect())
}

/// The statement that lets the agent in. Its effect arrives with the source's WAL.
pub(super) fn find_login_remedy(error: &SqlError) -> Option<String> {
    let remedies = [
        (
            SqlState::INVALID_AUTHORIZATION_SPECIFICATION,
            "Create the role, or let it log in,",
            "CREATE ROLE postgres SUPERUSER LOGIN;",
        ),
        (SqlState::INSUFFICIENT_PRIVILEGE, "Make the role a superuser", "ALTER ROLE postgres SUPERUSER;"),
        (SqlState::UNDEFINED_DATABASE, "Create the database", "CREATE DATABASE postgres;"),
        (
            SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
            "Open the database",
            "ALTER DATABASE postgres ALLOW_CONNECTIONS true;",
        ),
    ];
    let (_, what, statement) = remedies.into_iter().find(|(code, ..)| find_login_code(error) == Some(code))?;
    Some(format!(". {what} on the source{}", render_command(statement)))
}

fn find_login_code(error: &SqlError) -> Option<&SqlState> {
    if let SqlError::Connect(source) = error { source.code() } else { None }
}
