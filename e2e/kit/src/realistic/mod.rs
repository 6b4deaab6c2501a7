//! A server as people leave it after years of use, and the comparison of two servers. Both need only PostgreSQL's client programs, so
//! they work on this machine and in a pod.

use std::{
    collections::BTreeSet,
    io,
    process::{Command, Stdio},
};

use tokio::io::AsyncWriteExt;

/// These override the settings of a database that would keep a superuser from reading all of it, also on a replica.
const OPTIONS: &str = r"-c role=none -c statement_timeout=0 -c default_transaction_isolation=read\\ committed";

const SPELLINGS: [(&str, &str); 6] = [
    ("ALTER SEQUENCE", "ALTER TABLE"),
    ("ALTER VIEW", "ALTER TABLE"),
    ("ALTER MATERIALIZED VIEW", "ALTER TABLE"),
    (" WITH INHERIT TRUE", ""),
    (", INHERIT TRUE", ""),
    ("TABLES TO", "TABLES  TO"),
];

/// Makes the command that runs one of PostgreSQL's client programs against a server.
pub trait Clients: Fn(&str) -> Command {}

impl<T: Fn(&str) -> Command> Clients for T {}

/// Creates the roles and databases of `fixture.sql`.
pub async fn load(server: &impl Clients) -> io::Result<()> {
    psql(server, "postgres", include_str!("fixture.sql")).await.map(drop)
}

/// Runs `deployment.sql`, which changes indexes concurrently, truncates a table, and writes as a superuser.
pub async fn deploy(server: &impl Clients) -> io::Result<()> {
    psql(server, "shop", include_str!("deployment.sql")).await.map(drop)
}

/// The kinds of the fixture owner's code that a superuser has run, such as `trigger`.
pub async fn list_superuser_runs(server: &impl Clients) -> io::Result<Vec<String>> {
    Ok(psql(server, "shop", "TABLE audit.superuser_runs ORDER BY 1").await?.lines().map(str::to_owned).collect())
}

/// The roles of a server, and the schema and the row checksums of its databases. It lacks the positions of sequences, which jump in a
/// recovery, and all that each pgherd cluster makes for itself.
#[derive(Clone, Debug)]
pub struct Contents(BTreeSet<String>);

impl Contents {
    /// Reads all databases but the `skipped` ones, into which a test may be writing.
    pub async fn read(server: &impl Clients, skipped: &[&str]) -> io::Result<Self> {
        let mut contents = Self(BTreeSet::new());
        contents.add("roles", &run(server, "pg_dumpall", &["--globals-only"], "postgres", "").await?);
        let databases = psql(server, "postgres", "SELECT datname FROM pg_database WHERE datallowconn").await?;
        for database in databases.lines().filter(|name| !skipped.contains(name)) {
            let arguments = ["--schema-only", "--create", "--exclude-schema=pgherd_*"];
            contents.add(database, &run(server, "pg_dump", &arguments, database, "").await?);
            contents.add(database, &psql(server, database, include_str!("checksums.sql")).await?);
        }
        Ok(contents)
    }

    /// What `other` lacks, and what it has besides. Empty if the two are equal.
    pub fn compare(&self, other: &Self) -> Vec<String> {
        let missing = self.0.difference(&other.0).map(|fact| format!("missing in {fact}"));
        missing.chain(other.0.difference(&self.0).map(|fact| format!("unexpected in {fact}"))).collect()
    }

    /// The same without what each major version of pg_dump spells in its own way. That includes the queries of views.
    #[must_use]
    pub fn without_spellings(&self) -> Self {
        let simplify = |fact: &String| {
            let head = fact
                .split_once(" AS\n")
                .filter(|(head, _)| head.contains(" VIEW "))
                .map_or(fact.as_str(), |(head, _)| head);
            SPELLINGS.iter().fold(head.to_owned(), |fact, (new, old)| fact.replace(new, old))
        };
        Self(self.0.iter().map(simplify).collect())
    }

    /// The same without the rows of a table, into which a test is still writing. Name it with its schema.
    #[must_use]
    pub fn without_rows_of(mut self, table: &str) -> Self {
        let rows = format!(": {table} has ");
        self.0.retain(|fact| !fact.contains(&rows));
        self
    }

    fn add(&mut self, place: &str, script: &str) {
        let is_content = |line: &&str| !["--", "\\", "SET "].iter().any(|start| line.starts_with(start));
        let script: String = script.split_inclusive('\n').filter(is_content).collect();
        let is_of_cluster = |fact: &str| fact.contains("pgherd_") || fact.starts_with("ALTER ROLE app WITH");
        let facts = script.split(";\n").map(str::trim).filter(|fact| !fact.is_empty() && !is_of_cluster(fact));
        self.0.extend(facts.map(|fact| format!("{place}: {fact}")));
    }
}

/// Runs a script as the superuser, and returns its rows.
pub async fn psql(server: &impl Clients, database: &str, script: &str) -> io::Result<String> {
    run(server, "psql", &["-XAtq", "-v", "ON_ERROR_STOP=1"], database, script).await
}

async fn run(
    server: &impl Clients,
    program: &str,
    arguments: &[&str],
    database: &str,
    input: &str,
) -> io::Result<String> {
    let name = database.replace('\\', r"\\").replace('\'', r"\'");
    let connection = format!("user=postgres dbname='{name}' client_encoding=UTF8 options='{OPTIONS}'");
    Ok(String::from_utf8_lossy(&run_client(server, program, arguments, &connection, input).await?).into_owned())
}

/// Runs one of PostgreSQL's client programs with this connection string, and returns its output.
pub(crate) async fn run_client(
    server: &impl Clients,
    program: &str,
    arguments: &[&str],
    connection: &str,
    input: &str,
) -> io::Result<Vec<u8>> {
    let mut command = tokio::process::Command::from(server(program));
    command.args(arguments).args(["-d", connection]).kill_on_drop(true);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    child.stdin.take().unwrap().write_all(input.as_bytes()).await?;
    let output = child.wait_with_output().await?;
    if !output.status.success() {
        return Err(io::Error::other(format!(
            "{}\n{program} has failed with {connection}",
            String::from_utf8_lossy(&output.stderr)
        )));
    }
    Ok(output.stdout)
}
