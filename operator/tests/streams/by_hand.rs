//! The script of docs/backup-by-hand.md that brings WAL to a server: what it answers decides whether a recovery ends.

use std::{fs, process::Command};

use pgherd_core::backup::record::ClusterLocation;

use crate::{
    encryption::Pair,
    postgres::{run, workspace},
    server::Server,
};

const GUIDE: &str = include_str!("../../../docs/backup-by-hand.md");
const SEGMENT: &str = "000000010000000000000003";

/// The block that begins with `#!/bin/bash`, for this archive and identity.
fn take_script(wal: &str, identity: &str) -> String {
    let block = GUIDE.lines().skip_while(|line| *line != "    #!/bin/bash").take_while(|line| line.starts_with("    "));
    let lines =
        block.map(|line| if line.starts_with("    wal=") { format!("wal={wal}\n") } else { format!("{line}\n") });
    let script = lines.collect::<String>().replace("/path/to/identity", identity);
    assert!(script.contains("exit 255") && script.contains(identity), "{script}");
    script
}

#[tokio::test(flavor = "multi_thread")]
async fn the_script_for_wal_says_that_a_file_is_absent_only_when_the_store_does() {
    let dir = workspace();
    let mut minio = Server::start_s3(dir.path()).await;
    let (store, pair) = (minio.store().await, Pair::make(dir.path(), "identity"));
    let location = ClusterLocation { system_id: "7".to_owned(), ..minio.location() };
    let (script, fetched) = (dir.path().join("fetch-wal"), dir.path().join("fetched"));
    let wal = format!("store/{}/{}/wal", location.store.bucket, location.root());
    fs::write(&script, take_script(&wal, pair.file.to_str().unwrap())).unwrap();
    // `mc` as a user has it: on the PATH, with the store known to it.
    let client = minio.mc();
    let folder = dir.path().join("bin");
    fs::create_dir(&folder).unwrap();
    std::os::unix::fs::symlink(client.get_program(), folder.join("mc")).unwrap();
    let path = format!("{}:{}", folder.display(), std::env::var("PATH").unwrap());
    let fetch = |name: &str| {
        let mut command = Command::new("bash");
        command.arg(&script).arg(name).arg(&fetched).env("PATH", &path).env("MC_CONFIG_DIR", dir.path().join("mc"));
        command.envs(client.get_envs().filter_map(|(name, value)| Some((name, value?))));
        command.status().unwrap().code().unwrap()
    };

    let plain = zstd::encode_all(&b"plain"[..], 1).unwrap();
    let history = "00000002.history";
    store.put(&location.wal_key(SEGMENT), plain.into()).await.unwrap();
    store.put(&location.wal_key(history), "history".into()).await.unwrap();
    for (name, text) in [(SEGMENT, "plain"), (history, "history")] {
        assert_eq!(fetch(name), 0, "{name}");
        assert_eq!(fs::read_to_string(&fetched).unwrap(), text);
    }
    // Also in a folder that there is not.
    for absent in ["000000010000000000000004", "000000020000000100000001", "00000003.history"] {
        assert_eq!(fetch(absent), 1, "{absent}");
    }
    let sealed = run(Command::new("bash").args(["-c", "printf sealed | zstd -q | age -r \"$0\""]).arg(&pair.recipient));
    let later = "000000010000000000000005";
    store.put(&location.sealed_wal_key(later).unwrap(), sealed.stdout.into()).await.unwrap();
    assert_eq!((fetch(later), fs::read_to_string(&fetched).unwrap().as_str()), (0, "sealed"));
    store.put(&location.wal_key("000000010000000000000006"), "damaged".into()).await.unwrap();
    assert_eq!(fetch("000000010000000000000006"), 255, "there is one, and it can't be read");

    // The pages on Azure and Google use the script on a downloaded copy. There, `mc` takes a missing folder for an error.
    let copy = dir.path().join("downloaded");
    run(minio.mc().arg("mirror").arg(&wal).arg(&copy));
    fs::write(&script, take_script(copy.to_str().unwrap(), pair.file.to_str().unwrap())).unwrap();
    for (name, code) in [(SEGMENT, 0), (later, 0), ("000000010000000000000004", 1), ("000000020000000100000001", 1)] {
        assert_eq!(fetch(name), code, "{name} in the downloaded copy");
    }

    fs::write(&script, take_script(&wal, pair.file.to_str().unwrap())).unwrap();
    minio.stop();
    for name in [SEGMENT, "000000010000000000000004", history] {
        assert_eq!(fetch(name), 255, "{name}: the store is away");
    }
}
