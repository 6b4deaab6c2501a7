//! Writes the keys of a connection Secret as files, by the operator's own code: for a PostgreSQL without Kubernetes.

use std::{error::Error, fs, path::PathBuf};

#[allow(dead_code)]
#[path = "../connection.rs"]
mod connection;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [folder, user, password, database, host, port, ca] = arguments.as_slice() else {
        return Err("usage: render_keys FOLDER USER PASSWORD DATABASE HOST PORT CA-FILE".into());
    };
    let (port, ca) = (port.parse()?, fs::read_to_string(ca)?);
    let asked = connection::Connection { user, password, database, host, replica_host: host, port, ca: &ca };
    for (key, value) in connection::render_connection(&asked) {
        fs::write(PathBuf::from(folder).join(key), value)?;
    }
    Ok(())
}
