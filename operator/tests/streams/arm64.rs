//! The program for arm64 runs under QEMU, beside this machine's PostgreSQL and MinIO.

use std::{fs, path::Path, process::Command};

use crate::{
    commands::Ended,
    postgres::Postgres,
    recoveries::Site,
    released::{list_releases, load, read_expected, start_and_sum},
};

const PROGRAM: &str = "pgherd-arm64";

/// Puts a script into the place of the site's `pgherd`.
fn emulate(folder: &Path) {
    let program = folder.join(PROGRAM);
    fs::copy(std::env::var("PGHERD_ARM64").expect("set PGHERD_ARM64"), &program).unwrap();
    fs::write(folder.join("pgherd"), format!("#!/bin/sh\nexec qemu-aarch64 '{}' \"$@\"\n", program.display())).unwrap();
}

async fn restore(site: &Site, name: &str, backup: &str, flags: &[&str]) -> (Postgres, String) {
    let settings = site.restore(name, backup, flags).unwrap().join("postgresql.auto.conf");
    // The restore_command names the program itself, which this machine can start only through the script.
    fs::write(&settings, fs::read_to_string(&settings).unwrap().replace(PROGRAM, "pgherd")).unwrap();
    start_and_sum(site, name).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a cross compiler and QEMU: make test-parts PARTS=arm64"]
async fn on_request_it_restores_an_encrypted_backup_of_a_release_and_makes_a_new_backup() {
    let release = list_releases().remove(0);
    let mut site = load(&release).await;
    emulate(site.dir.path());
    site.location.cluster = "sealed".to_owned();
    let (server, sum) = restore(&site, "released", "", &["--target-latest"]).await;
    assert_eq!(sum, read_expected(&release)["sealed"]);

    (site.location.cluster, site.location.store.encryption) = ("arm64".to_owned(), None);
    let mut backup = Command::new(site.dir.path().join("pgherd"));
    backup.args(["backup", "--port", &server.port.to_string(), "--host"]).arg(&server.sockets);
    let made = Ended::from(backup.arg("--location").arg(site.write_location("")).output().unwrap());
    assert_eq!(restore(&site, "own", made.result()["id"].as_str().unwrap(), &[]).await.1, sum);
}
