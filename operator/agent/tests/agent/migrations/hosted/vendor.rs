//! Plain servers that imitate hosted services. Their first superuser belongs to the vendor, and is not called `postgres`.

use std::{path::Path, process::Output};

use pgherd_test_kit::postgres::{Postgres, run, workspace};
use tempfile::TempDir;

use super::*;

/// The rights that the manual asks for, apart from the memberships in owners.
pub(super) const MOVER: &str =
    "CREATE ROLE mover LOGIN REPLICATION PASSWORD 'secret' IN ROLE pg_monitor, pg_signal_backend";

/// The vendor has a closed database. The customer's administrator has made the other roles.
const LIKE_RDS: &str = "CREATE DATABASE rdsadmin; REVOKE ALL ON DATABASE rdsadmin FROM PUBLIC;
    CREATE ROLE rds_superuser IN ROLE pg_monitor, pg_read_server_files; CREATE ROLE rds_replication;
    CREATE ROLE postgres LOGIN CREATEDB CREATEROLE IN ROLE rds_superuser; ALTER DATABASE postgres OWNER TO postgres";

/// The data is in the database `postgres`, beside the vendor's schemas and extensions.
const LIKE_SUPABASE: &str = "CREATE ROLE postgres LOGIN CREATEDB CREATEROLE BYPASSRLS; ALTER DATABASE postgres OWNER TO postgres;
    CREATE ROLE anon; CREATE ROLE authenticator LOGIN NOINHERIT IN ROLE anon; GRANT anon TO postgres;
    CREATE SCHEMA realtime; CREATE TABLE realtime.log (id serial, doc json); CREATE EXTENSION pgstattuple SCHEMA realtime;
    CREATE EXTENSION pg_buffercache; GRANT SELECT ON pg_buffercache TO anon; COMMENT ON EXTENSION pg_buffercache IS 'of the vendor';
    GRANT EXECUTE ON FUNCTION pg_read_file(text) TO postgres;
    CREATE FUNCTION public.watch() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END'; CREATE EVENT TRIGGER watch ON sql_drop EXECUTE FUNCTION watch()";

pub(super) struct Vendor {
    server: Postgres,
    superuser: &'static str,
    _folder: TempDir,
}

impl Vendor {
    pub(super) fn like_rds() -> Self {
        Self::start("rdsadmin", LIKE_RDS)
    }

    pub(super) fn like_supabase() -> Self {
        Self::start("supabase_admin", LIKE_SUPABASE)
    }

    fn start(superuser: &'static str, script: &str) -> Self {
        let folder = workspace();
        let server = Self::create(folder.path());
        server.sql("CREATE ROLE renamer SUPERUSER LOGIN");
        run(server.client("psql").args([
            "-X",
            "-U",
            "renamer",
            "-c",
            &format!("ALTER ROLE postgres RENAME TO {superuser}"),
        ]));
        let vendor = Self { server, superuser, _folder: folder };
        vendor.sql("postgres", &format!("DROP ROLE renamer; {script}"));
        vendor
    }

    fn create(folder: &Path) -> Postgres {
        let mut server = Postgres::create(folder, "source", 16);
        server.stop("fast");
        server.start("-c wal_level=logical");
        server
    }

    /// The client programs, as the vendor's superuser.
    pub(super) fn client(&self, program: &str) -> Command {
        let mut command = self.server.client(program);
        command.env("PGUSER", self.superuser).env("PGOPTIONS", "-c role=none");
        command
    }

    /// Runs the statements one by one.
    pub(super) fn try_as(&self, role: &str, database: &str, statements: &str) -> Output {
        let script = self.server.sockets.join("script.sql");
        fs::write(&script, statements).unwrap();
        self.client("psql")
            .args(["-XAtq", "-v", "ON_ERROR_STOP=1", "-U", role, "-d", database, "-f"])
            .arg(script)
            .output()
            .unwrap()
    }

    /// Runs them as the vendor's superuser, and returns their rows.
    pub(super) fn sql(&self, database: &str, statements: &str) -> String {
        let output = self.try_as(self.superuser, database, statements);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    pub(super) fn admits(&self, role: &str, database: &str) -> bool {
        self.try_as(role, database, "").status.success()
    }

    pub(super) async fn log_in(&self, role: &str, database: &str) -> Session {
        let mut config = tokio_postgres::Config::new();
        config.host_path(&self.server.sockets).port(self.server.port).user(role).dbname(database);
        Session::open(&config, tokio_postgres::NoTls, TIMEOUT).await.unwrap()
    }

    /// The grants on all databases, in a fixed order.
    pub(super) fn list_grants(&self) -> String {
        self.sql(
            "postgres",
            "SELECT datname, unnest(coalesce(datacl, acldefault('d', datdba)))::text FROM pg_database ORDER BY 1, 2",
        )
    }

    pub(super) fn request(&self, own: &Server, goal: MigrationGoal) -> MigrationRequest {
        let uri = format!("postgresql://mover:secret@127.0.0.1:{}/postgres?sslmode=disable", self.server.port);
        let usual = request(own, own, goal);
        MigrationRequest { source: ServerAccess { uri, ca: None }, generated_passwords: vec!["app".into()], ..usual }
    }
}
