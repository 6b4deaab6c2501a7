//! Plain servers that imitate hosted services. Their first superuser belongs to the vendor, and is not called `postgres`.

use std::{path::Path, process::Output};

use pgherd_test_kit::postgres::{Postgres, program, run, workspace};
use tempfile::TempDir;

use super::*;

/// The rights that the manual asks for, apart from the memberships in owners.
pub(super) const MOVER: &str =
    "CREATE ROLE mover LOGIN REPLICATION PASSWORD 'secret' IN ROLE pg_monitor, pg_signal_backend";

/// The vendor has a closed database. The customer's administrator has made the other roles.
const LIKE_RDS: &str = "CREATE DATABASE rdsadmin; REVOKE ALL ON DATABASE rdsadmin FROM PUBLIC;
    CREATE ROLE rds_superuser IN ROLE pg_monitor, pg_read_server_files; CREATE ROLE rds_replication;
    CREATE ROLE postgres LOGIN CREATEDB CREATEROLE IN ROLE rds_superuser; ALTER DATABASE postgres OWNER TO postgres";

/// Each role from the console joins the vendor's group, and reaches all tables through it.
const LIKE_NEON: &str = "CREATE ROLE neon_superuser CREATEDB CREATEROLE REPLICATION BYPASSRLS IN ROLE pg_read_all_data, pg_write_all_data;
    GRANT pg_monitor, pg_signal_backend TO neon_superuser WITH ADMIN OPTION; CREATE TABLE health_check (id serial PRIMARY KEY);
    CREATE ROLE neondb_owner LOGIN CREATEDB CREATEROLE REPLICATION BYPASSRLS IN ROLE neon_superuser;
    CREATE ROLE web LOGIN CREATEDB CREATEROLE REPLICATION BYPASSRLS IN ROLE neon_superuser;
    CREATE DATABASE neondb OWNER neondb_owner; GRANT ALL ON DATABASE neondb TO neon_superuser";

/// Supabase has a module that runs its administrator's statements on publications as a superuser. Here, two event triggers do that.
const PUBLISH_ALL: &str = "CREATE FUNCTION realtime.lend() RETURNS event_trigger SECURITY DEFINER LANGUAGE plpgsql AS $$ BEGIN
      IF session_user <> current_user AND pg_has_role(session_user, 'postgres', 'USAGE') THEN
        EXECUTE format('ALTER ROLE %I %sSUPERUSER', session_user, CASE tg_event WHEN 'ddl_command_end' THEN 'NO' END);
      END IF;
    END $$;
    CREATE EVENT TRIGGER lend ON ddl_command_start WHEN TAG IN ('CREATE PUBLICATION', 'ALTER PUBLICATION') EXECUTE FUNCTION realtime.lend();
    CREATE EVENT TRIGGER take_back ON ddl_command_end WHEN TAG IN ('CREATE PUBLICATION', 'ALTER PUBLICATION') EXECUTE FUNCTION realtime.lend()";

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
        Self::start("supabase_admin", include_str!("supabase.sql"))
    }

    /// For the imitation of Supabase.
    pub(super) fn let_administrator_publish(&self) {
        self.sql("postgres", PUBLISH_ALL);
    }

    pub(super) fn like_neon() -> Self {
        Self::start("cloud_admin", LIKE_NEON)
    }

    /// From now on, only sessions over the unix socket need no password.
    pub(super) fn ask_for_passwords(&self) {
        fs::write(self.server.data.join("pg_hba.conf"), "local all all trust\nhost all all all scram-sha-256\n")
            .unwrap();
        self.sql("postgres", "SELECT pg_reload_conf()");
    }

    /// As on a server that has toasted many values.
    pub(super) fn set_next_oid(&mut self, oid: &str) {
        self.server.stop("fast");
        run(program("pg_resetwal").args(["--next-oid", oid]).arg(&self.server.data));
        self.server.start("-c wal_level=logical");
    }

    pub(super) fn read_log(&self) -> String {
        fs::read_to_string(self.server.sockets.join("log")).unwrap()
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
        self.request_as("mover", own, goal)
    }

    pub(super) fn request_as(&self, login: &str, own: &Server, goal: MigrationGoal) -> MigrationRequest {
        let uri = format!("postgresql://{login}:secret@127.0.0.1:{}/postgres?sslmode=disable", self.server.port);
        let usual = request(own, own, goal);
        MigrationRequest { source: ServerAccess { uri, ca: None }, generated_passwords: vec!["app".into()], ..usual }
    }
}
