//! A plain server in the place of a pod. The folder of its socket also has the pod's other files.

use std::{env, ffi::OsString, fs, path::Path, process::Command};

use pgherd_loader::{database, protocol::READERS_PREFIX, runner::messages::Event};

use super::{
    child,
    postgres::{Postgres, program},
};
use crate::{
    error::Result,
    exec::Server,
    verbs::look::{
        link::{CopyEndpoint, Link},
        runner::Runner,
    },
};

pub(super) const EXEC: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/verbs/look/with_postgres/exec.sh");

impl Server for Postgres {
    fn name(&self) -> &str {
        self.data.to_str().unwrap()
    }

    fn build_launcher(&self, _has_input: bool) -> Command {
        let (client, mut launcher) = (self.client("psql"), Command::new(EXEC));
        launcher.env_clear().envs(client.get_envs().map(|(name, value)| (name, value.unwrap())));
        launcher.envs(list_variables());
        launcher
    }
}

/// What `exec.sh` and the programs that it starts need.
pub(super) fn list_variables() -> [(&'static str, OsString); 3] {
    let psql = program("psql");
    let programs = Path::new(psql.get_program()).parent().unwrap();
    [
        ("PATH", format!("{}:/usr/bin:/bin", programs.display()).into()),
        ("PGHERD_PG_BIN", programs.into()),
        ("TEST_BINARY", env::current_exe().unwrap().into()),
    ]
}

/// A runner beside the `primary`, and its way into the `copy`.
pub(super) async fn connect(primary: &Postgres, copy: &Postgres) -> Result<(Runner, Link)> {
    Ok((Runner::start(primary, &[copy]).await?, link(primary, copy).await?))
}

pub(super) async fn link(primary: &Postgres, copy: &Postgres) -> Result<Link> {
    let (host, group) = ("127.0.0.1".to_owned(), format!("{READERS_PREFIX}test"));
    let endpoint = CopyEndpoint { host, port: copy.port, is_encrypted: false, group, rule: String::new() };
    Link::open((primary, copy), copy.name(), (!copy.sockets.join("closed").exists()).then_some(endpoint), true).await
}

pub(super) fn ignore(_: Event) -> Result<()> {
    Ok(())
}

pub(super) fn describe_site(server: &Postgres) -> database::Site {
    child::describe_site(&server.sockets, server.port)
}

/// The loads of this server see so much free room from now on.
pub(super) fn set_free_mib(server: &Postgres, free: u64) {
    fs::write(server.sockets.join("free.new"), free.to_string()).unwrap();
    fs::rename(server.sockets.join("free.new"), server.sockets.join("free")).unwrap();
}

/// The server no longer admits readers, like a copy that `restore` has made.
pub(super) fn close_endpoint(server: &Postgres) {
    fs::write(server.sockets.join("closed"), "").unwrap();
}

/// The pod has a program that knows no `run`, as that of 0.12.0.
pub(super) async fn install_old_program(server: &Postgres) {
    let install = r#"rm -f "$0" "$0-runner"; cat >"$0" && chmod +x "$0""#;
    let output = server.feed(&["sh", "-c", install, crate::exec::PROGRAM], "#!/bin/sh\nexit 2\n").await.unwrap();
    assert!(output.status.success());
}
