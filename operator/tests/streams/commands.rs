//! The commands by hand as users run them: with flags beside a file, with files from Windows, and on other distributions.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Output},
};

use pgherd_backup::{layout::ObjectKind, prune::write_noted_makers, store::ObjectStore};
use pgherd_core::backup::{
    maker::Maker,
    record::{BackupLocation, ClusterLocation},
};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{
    encryption::Pair,
    postgres::{Postgres, workspace},
    retention::{ids, take},
    server::{Brand, PASSWORD, Server, USER},
};

const PGHERD: &str = env!("CARGO_BIN_EXE_pgherd");

/// A database, a store, and a location file that names them.
pub(crate) struct Desk {
    pub(crate) server: Postgres,
    pub(crate) minio: Server,
    pub(crate) store: ObjectStore,
    pub(crate) location: ClusterLocation,
    pub(crate) dir: TempDir,
}

/// How a command ended.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) succeeded: bool,
    /// Standard output, which must be one JSON value a line.
    pub(crate) lines: Vec<Value>,
    pub(crate) errors: String,
}

impl From<Output> for Ended {
    fn from(Output { status, stdout, stderr }: Output) -> Self {
        let lines =
            String::from_utf8(stdout).unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        Self { succeeded: status.success(), lines, errors: String::from_utf8(stderr).unwrap() }
    }
}

impl Ended {
    /// The last line.
    #[track_caller]
    pub(crate) fn result(&self) -> &Value {
        assert!(self.succeeded, "{}", self.errors);
        self.lines.last().unwrap()
    }

    #[track_caller]
    fn assert_refused(&self, words: &str) {
        assert!(!self.succeeded && self.errors.contains(words), "{self:?}");
    }
}

impl Desk {
    pub(crate) async fn new() -> Self {
        let dir = workspace();
        Self::with(Server::start_as(Brand::Minio, dir.path()).await, dir).await
    }

    async fn with(minio: Server, dir: TempDir) -> Self {
        let server = Postgres::create(dir.path(), "primary", 1);
        Self { server, store: minio.store().await, location: minio.location(), minio, dir }
    }

    /// Makes a backup. Returns its id, and the name of a segment that was archived after it.
    pub(crate) async fn back_up(&mut self) -> (String, String) {
        let taken = take(&self.server, &self.store, &mut self.location).await;
        self.write_location(&self.location);
        taken
    }

    fn file(&self) -> PathBuf {
        self.dir.path().join("location.json")
    }

    fn write_location(&self, cluster: &ClusterLocation) {
        let location = BackupLocation { cluster: cluster.clone(), backup_id: String::new() };
        fs::write(self.file(), serde_json::to_vec(&location).unwrap()).unwrap();
    }

    /// Runs a command with the location file.
    pub(crate) fn run(&self, arguments: &[&str]) -> Ended {
        Command::new(PGHERD).args(arguments).arg("--location").arg(self.file()).output().unwrap().into()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn prune_deletes_only_where_and_what_its_flags_say() {
    let mut desk = Desk::new().await;
    let mut staging = desk.minio.location();
    staging.store.prefix = "staging".to_owned();
    let (old, _) = take(&desk.server, &desk.store, &mut staging).await;
    take(&desk.server, &desk.store, &mut staging).await;
    let both = [desk.back_up().await.0, desk.back_up().await.0];
    let prune = |flags: &[&str]| desk.run(&[&["prune", "--keep-last=1", "--apply"][..], flags].concat());

    let done = prune(&["--prefix=staging"]);
    assert_eq!(ids(&desk.store, &desk.location).await, both, "the file's prefix is left alone");
    assert_eq!((&done.result()["deleted"][0], &done.result()["place"]), (&old.into(), &staging.place().into()));
    assert!(done.errors.contains(&format!("deleting in {}", staging.place())), "{done:?}");

    prune(&["--bucket=another"]).assert_refused("\"another\" does not exist");
    prune(&["--backup-id", &both[1]]).assert_refused("not by --backup-id");
    prune(&["--pin", &both[0].to_lowercase()]).assert_refused("there is no such backup");
    assert_eq!(ids(&desk.store, &desk.location).await, both);

    let listed = desk.run(&["list-backups", "--backup-id", &both[0]]);
    assert!(listed.succeeded && listed.errors.contains("--backup-id has no effect on list-backups"), "{listed:?}");
    assert_eq!(desk.run(&["list-backups"]).errors, "");
    let text = fs::read_to_string(desk.file()).unwrap();
    fs::write(desk.file(), text.replace("\"prefix\"", "\"prefx\"")).unwrap();
    desk.run(&["list-backups"]).assert_refused("unknown key store.prefx");
}

#[tokio::test(flavor = "multi_thread")]
async fn prune_names_each_schedule_and_deletes_one_schedule_s_backups_or_a_single_one() {
    let mut desk = Desk::new().await;
    let mut made = Vec::new();
    for _ in 0..4 {
        made.push(desk.back_up().await.0);
    }
    let [manual, monthly, old, newest] = [0, 1, 2, 3].map(|index| made[index].as_str());
    note_schedules(&desk.store, &desk.location, &[(monthly, "monthly"), (old, "nightly"), (newest, "nightly")]).await;
    let planned = desk.run(&["prune", "--keep-last=1"]);
    let line = planned.lines.iter().find(|line| line["delete"] == monthly).unwrap();
    assert_eq!(line["madeBy"]["name"], "monthly", "{planned:?}");

    let prune = |flags: &[&str]| desk.run(&[&["prune", "--apply"][..], flags].concat());
    prune(&["--delete", newest]).assert_refused("because it is the newest restorable backup");
    prune(&["--delete", "typo"]).assert_refused("there is no such backup");
    prune(&["--delete", manual, "--pin", manual]).assert_refused("choose one");
    prune(&["--schedule=typo", "--keep-last=1"]).assert_refused("no backup here is of that schedule");
    assert_eq!(prune(&["--schedule=nightly", "--keep-last=1"]).result()["deleted"], json!([old]));
    assert_eq!(prune(&["--delete", manual]).result()["deleted"], json!([manual]));

    desk.store.put(&ObjectKind::Makers.key(&desk.location), "{".into()).await.unwrap();
    prune(&["--keep-last=1"]).assert_refused("_makers.json is damaged");
    assert_eq!(ids(&desk.store, &desk.location).await, [monthly, newest]);
}

/// Notes the schedules of these backups, as a run of retention does.
pub(crate) async fn note_schedules(store: &ObjectStore, location: &ClusterLocation, schedules: &[(&str, &str)]) {
    let note = |(id, name): &(&str, &str)| ((*id).to_owned(), Maker::Schedule { name: (*name).to_owned() });
    write_noted_makers(store, location, &schedules.iter().map(note).collect()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn files_from_windows_are_read_or_their_encoding_is_named() {
    let dir = workspace();
    let desk = Desk::with(Server::start(Brand::Minio, dir.path()).await, dir).await;
    let (pair, recipients) = (Pair::make(desk.dir.path(), "identity"), desk.dir.path().join("recipients"));
    fs::write(&recipients, &pair.recipient).unwrap();
    let mut without_ca = desk.location.clone();
    let ca = PathBuf::from(without_ca.store.ca_file.take().unwrap());
    desk.write_location(&without_ca);
    let keys = Path::new(&without_ca.store.credentials_dir);
    let files = [
        desk.file(),
        keys.join("accessKeyId"),
        keys.join("secretAccessKey"),
        ca.clone(),
        recipients.clone(),
        pair.file.clone(),
    ];
    for file in &files {
        fs::write(file, format!("\u{feff}{}", fs::read_to_string(file).unwrap().replace('\n', "\r\n"))).unwrap();
    }
    let flags = [("store-ca", &ca), ("age-recipients-file", &recipients), ("age-identity-file", &pair.file)];
    let flags = flags.map(|(flag, file)| format!("--{flag}={}", file.display()));
    let run = |arguments: &[&str]| desk.run(&[arguments, &flags.each_ref().map(String::as_str)].concat());
    let (host, port) = (desk.server.sockets.to_str().unwrap(), desk.server.port.to_string());
    let made = run(&["backup", "--host", host, "--port", &port]);
    assert_eq!(run(&["verify"]).result()["id"], made.result()["id"]);

    for file in &files {
        let text = fs::read_to_string(file).unwrap();
        fs::write(file, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>()).unwrap();
        let refused = run(&["verify"]);
        refused.assert_refused("is not UTF-8");
        refused.assert_refused(file.to_str().unwrap());
        assert!(!refused.errors.contains(PASSWORD) && !refused.errors.contains(USER));
        fs::write(file, text).unwrap();
    }
}

/// A module of another glibc can crash the process. Here the machine names only a module, so a program that obeyed it would find no host.
#[tokio::test(flavor = "multi_thread")]
async fn host_names_are_looked_up_without_the_modules_of_the_machine() {
    let mut desk = Desk::new().await;
    let (id, _) = desk.back_up().await;
    let mut by_name = desk.location.clone();
    by_name.store.endpoint = by_name.store.endpoint.replace("127.0.0.1", "localhost");
    desk.write_location(&by_name);
    let settings = desk.dir.path().join("nsswitch.conf");
    fs::write(&settings, "hosts: foreign\n").unwrap();
    let mut command = Command::new("unshare");
    if !nix::unistd::geteuid().is_root() {
        command.args(["--map-current-user", "--keep-caps"]);
    }
    command.args(["--mount", "sh", "-c", r#"mount --bind "$0" /etc/nsswitch.conf && exec "$@""#]).arg(settings);
    let listed = Ended::from(command.args([PGHERD, "list-backups", "--location"]).arg(desk.file()).output().unwrap());
    assert_eq!(listed.result()["id"], id);
}
