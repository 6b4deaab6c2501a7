//! A plain server in the place of a pod. Its loads run in threads of the test.

use std::{fs, path::Path, process::Command, thread};

use pgherd_loader::{
    control,
    database::{
        self, Site,
        pace::{Machine, Supply},
    },
    protocol::{READERS_PREFIX, Report, Request},
};

use super::postgres::{Postgres, major_version};
use crate::{
    error::{Error, Result},
    exec::Server,
    verbs::look::logical_restore::host::{CopyEndpoint, Host},
};

/// The size of the volume that loads see.
const VOLUME_MIB: u64 = 10_000;

impl Server for Postgres {
    fn name(&self) -> &str {
        self.data.to_str().unwrap()
    }

    /// As with kubectl, the program runs on when its launcher is killed.
    fn build_launcher(&self, _has_input: bool) -> Command {
        let (client, mut launcher) = (self.client("psql"), Command::new("/bin/sh"));
        let programs = Path::new(client.get_program()).parent().unwrap();
        launcher.env_clear().envs(client.get_envs().map(|(name, value)| (name, value.unwrap())));
        launcher.env("PATH", format!("{}:/usr/bin:/bin", programs.display())).args(["-c", r#""$@"; exit"#, "launcher"]);
        launcher
    }
}

impl Host for Postgres {
    fn name_run_folder(&self) -> String {
        self.sockets.display().to_string()
    }

    async fn find_endpoint(&self) -> Result<Option<CopyEndpoint>> {
        let (host, group) = ("127.0.0.1".to_owned(), format!("{READERS_PREFIX}test"));
        let endpoint = CopyEndpoint { host, port: self.port, is_encrypted: false, group, rule: String::new() };
        Ok((!self.sockets.join("closed").exists()).then_some(endpoint))
    }

    async fn ask_loader(&self, request: &Request) -> Result<Option<Vec<Report>>> {
        let site = describe_site(self);
        let launch = |name: &str| {
            let (site, name, free) = (site.clone(), name.to_owned(), self.sockets.join("free"));
            let measure = move || {
                let free = fs::read_to_string(&free).ok().and_then(|text| text.parse().ok()).unwrap_or(VOLUME_MIB);
                Machine {
                    processors: 2,
                    memory: None,
                    volumes: vec![Supply { total: VOLUME_MIB << 20, free: free << 20 }],
                }
            };
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            thread::Builder::new().spawn(move || runtime.block_on(database::run(&site, &name, &measure))).map(drop)
        };
        control::answer(&site, request.clone(), launch)
            .await
            .map(Some)
            .map_err(|error| Error::Failed(error.to_string()))
    }
}

pub(super) fn describe_site(server: &Postgres) -> Site {
    let (socket, pg_dump) = (server.sockets.clone(), server.client("pg_dump").get_program().into());
    Site { folder: socket.join("loads"), pg_dump, socket, port: server.port, major: major_version(), tls: None }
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
