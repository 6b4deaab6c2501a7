//! `report`: one archive with a cluster's objects, Events and logs. It never reads Secrets or ConfigMaps.

mod redact;

use std::{
    collections::BTreeSet,
    fs::File,
    io,
    path::{Path, PathBuf},
};

use flate2::{Compression, write::GzEncoder};
use jiff::{Timestamp, tz::TimeZone};
use kube::api::{ListParams, LogParams};
use pgherd_crds::names::{self, keys};
use serde_json::{Value, json};

use self::redact::Redactor;
use super::show::observe;
use crate::{
    api::{Api, BACKUPS, CLAIMS, CLUSTERS, EVENTS, Kind, LEASES, PGHERD, PODS, SCHEDULES},
    diagnosis::Diagnosis,
    error::{DONE, Error, Result},
    json::Fields,
    objects::{Cluster, Dependant, Text},
    screens::{self, Style, layout::size},
    session::Session,
    wait,
};

/// Events come last: they are chosen by the objects before them.
const KINDS: [Kind; 14] = [
    BACKUPS.0,
    SCHEDULES.0,
    Kind(PGHERD, "postgresroles"),
    PODS,
    CLAIMS,
    LEASES,
    Kind("v1", "services"),
    Kind("apps/v1", "statefulsets"),
    Kind("apps/v1", "deployments"),
    Kind("apps/v1", "daemonsets"),
    Kind("batch/v1", "jobs"),
    Kind("policy/v1", "poddisruptionbudgets"),
    Kind("networking.k8s.io/v1", "networkpolicies"),
    EVENTS,
];
const LOG_SECONDS: i64 = 86_400;
/// A flooded log has to arrive within the time of one request.
const LOG_LINES: i64 = 50_000;

struct Report {
    redactor: Redactor,
    /// Paths and contents.
    files: Vec<(String, String)>,
    kinds: usize,
    logs: usize,
    left_out: usize,
    /// What could not be read, and why.
    missing: BTreeSet<String>,
}

pub(crate) async fn run(session: &Session, name: &str, file: Option<&Path>) -> Result<i32> {
    let (mut cluster, is_away) = observe(session, name).await?;
    let (redactor, now) = (Redactor::new(&cluster)?, Timestamp::now());
    redactor.object(&mut cluster.json);
    let cluster = Cluster::read(cluster.json)?;
    let mut report = Report { redactor, files: Vec::new(), kinds: 0, logs: 0, left_out: 0, missing: BTreeSet::new() };
    wait::limit(session, report.collect(&session.api, &cluster)).await?;

    let mut notes = vec![format!("left out: {} log lines with statements or data", report.left_out)];
    notes.extend(report.missing.iter().cloned());
    let style = Style { width: None, has_colours: false, now: now.to_zoned(TimeZone::UTC), flags: Vec::new() };
    let diagnosis = Diagnosis::new(&cluster, is_away, &style.now);
    let title = vec![format!("kubectl pgherd {}, {now:.0}", env!("PGHERD_BUILD"))];
    let parts = [title, screens::status(&diagnosis, &style), screens::explain(&diagnosis, &style), notes.clone()];
    report.files.push(("summary.txt".to_owned(), parts.map(|lines| lines.join("\n") + "\n").join("\n")));

    let folder = format!("{name}-{}", now.strftime("%Y%m%dT%H%M%SZ"));
    let path = file.map_or_else(|| PathBuf::from(format!("{folder}.tar.gz")), Path::to_owned);
    let shown = path.display().to_string();
    let bytes = pack(&path, &folder, &report.files, now).map_err(|error| Error::Io(format!("write {shown}"), error))?;
    session.say(&format!("{shown}, {}: {} kind(s) of objects, {} log(s)", size(bytes), report.kinds, report.logs))?;
    notes.iter().try_for_each(|note| session.say(note))?;
    if session.wants_json { session.print_object(&json!({"cluster": name, "file": shown})) } else { Ok(DONE) }
}

impl Report {
    async fn collect(&mut self, api: &Api, cluster: &Cluster) -> Result<()> {
        let name = cluster.name();
        let mut uids = BTreeSet::from([cluster.metadata.uid.text().to_owned()]);
        self.add_objects(CLUSTERS.0, vec![cluster.json.clone()])?;
        for kind in KINDS {
            let mut selection = ListParams::default();
            // Objects that users write need not have the label.
            if kind.0 != PGHERD && kind != EVENTS {
                selection = selection.labels(&format!("{}={name}", keys::CLUSTER));
            }
            let Some(mut objects) = self.note_failure(kind.1, api.list(kind, &selection).await) else { continue };
            objects.retain(|object| match object.get("involvedObject") {
                // The Events of an instance's earlier pod often tell the cause.
                Some(about) => uids.contains(about.text("uid")) || names::ordinal(name, about.text("name")).is_some(),
                None => {
                    kind.0 != PGHERD || Dependant::read(object.clone()).is_ok_and(|it| it.spec.cluster_ref.name == name)
                }
            });
            uids.extend(objects.iter().map(|object| object.text("metadata.uid").to_owned()));
            for pod in objects.iter().filter(|_| kind == PODS) {
                self.add_logs(api, pod).await;
            }
            self.add_objects(kind, objects)?;
        }
        Ok(())
    }

    fn add_objects(&mut self, kind: Kind, mut objects: Vec<Value>) -> Result<()> {
        if !objects.is_empty() {
            objects.iter_mut().for_each(|object| self.redactor.object(object));
            self.files.push((format!("{}.yaml", kind.1), serde_saphyr::to_string(&objects)?));
            self.kinds += 1;
        }
        Ok(())
    }

    /// Only containers that run pgherd: the secrets in a sidecar's log can't be recognised.
    async fn add_logs(&mut self, api: &Api, pod: &Value) {
        let is_ours = |container: &&Value| {
            container["command"][0].as_str().is_some_and(|program| program.ends_with("/pgherd"))
                || pod.items("spec.containers").len() == 1
        };
        let Some(container) = pod.items("spec.containers").iter().find(is_ours) else { return };
        let mut states = pod.items("status.containerStatuses").iter();
        let has_restarted = states.any(|state| state["name"] == container["name"] && state["restartCount"] != 0);
        for previous in [false].into_iter().chain(has_restarted.then_some(true)) {
            let container = Some(container.text("name").to_owned());
            let options = LogParams {
                container,
                previous,
                since_seconds: Some(LOG_SECONDS),
                tail_lines: Some(LOG_LINES),
                ..LogParams::default()
            };
            let path = format!("logs/{}{}.log", pod.name(), if previous { ".previous" } else { "" });
            if let Some(log) = self.note_failure(&path, api.log(pod.name(), &options).await) {
                let (kept, left_out) = self.redactor.log(&log);
                self.files.push((path, kept));
                self.logs += 1;
                self.left_out += left_out;
            }
        }
    }

    /// A report is needed most when parts are broken, so it goes on without them.
    fn note_failure<T>(&mut self, what: &str, outcome: Result<T>) -> Option<T> {
        self.missing.insert(match outcome {
            Ok(found) => return Some(found),
            Err(Error::Forbidden(right)) => format!("not allowed: {right}"),
            Err(error) => self.redactor.text(&format!("not read: {what}: {error}")),
        });
        None
    }
}

/// Writes a new file, and returns its size in bytes.
fn pack(path: &Path, folder: &str, files: &[(String, String)], now: Timestamp) -> io::Result<i64> {
    let mut archive = tar::Builder::new(GzEncoder::new(File::create_new(path)?, Compression::default()));
    for (name, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o644);
        header.set_mtime(now.as_second().unsigned_abs());
        archive.append_data(&mut header, format!("{folder}/{name}"), content.as_bytes())?;
    }
    Ok(archive.into_inner()?.finish()?.metadata()?.len().cast_signed())
}
