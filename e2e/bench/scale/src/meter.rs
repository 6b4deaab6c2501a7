//! Reads counters: processor time and memory from /proc, requests from the API server's metrics.

use std::{collections::BTreeMap, fs, path::Path};

use tokio::time::{Instant, timeout};

use crate::{
    error::{Doing, Error, Result, TIMEOUT},
    fleet::Fleet,
    report::Report,
};

/// /proc counts in hundredths of a second, whatever the kernel's own tick is.
const TICK_MS: f64 = 10.0;

/// Counters at one moment, by the name of the figure that their growth in a second is.
pub(crate) struct Counters {
    at: Instant,
    values: BTreeMap<String, f64>,
}

impl Counters {
    /// Reports those that have grown.
    pub(crate) fn report_since(&self, before: &Self, unit: &'static str, report: &mut Report) {
        for (name, value) in &self.values {
            let grown = value - before.values.get(name).unwrap_or(&0.0);
            if grown > 0.0 {
                report.add(name, grown / (self.at - before.at).as_secs_f64(), unit);
            }
        }
    }
}

pub(crate) fn read(path: impl AsRef<Path>) -> Result<String> {
    fs::read_to_string(&path).doing(&format!("read {}", path.as_ref().display()))
}

fn sum_fields(text: &str, fields: &[usize]) -> Result<f64> {
    let parse = |field: &usize| text.split_whitespace().nth(*field).unwrap_or_default().parse::<f64>();
    fields.iter().map(|field| parse(field).doing("parse a number of /proc")).sum()
}

/// Milliseconds of processor time. The machine's show whether something else ran.
pub(crate) fn observe_processors(fleet: &Fleet, operator: Option<u32>) -> Result<Counters> {
    let mut pids = vec![("fake nodes", "self".to_owned())];
    pids.extend(operator.map(|pid| ("operator", pid.to_string())));
    for name in ["apiserver", "etcd", "controller-manager"] {
        pids.push((name, read(fleet.args.state.join(format!("{name}.pid")))?));
    }
    let busy = sum_fields(&read("/proc/stat")?, &[1, 2, 3, 6, 7])?;
    let mut values = BTreeMap::from([("processor: whole machine".to_owned(), busy * TICK_MS)]);
    for (name, pid) in pids {
        let stat = read(format!("/proc/{}/stat", pid.trim()))?;
        // utime and stime, counted from behind the program's name, which may hold spaces.
        let ticks = sum_fields(stat.rsplit(')').next().unwrap_or_default(), &[11, 12])?;
        values.insert(format!("processor: {name}"), ticks * TICK_MS);
    }
    Ok(Counters { at: Instant::now(), values })
}

pub(crate) fn report_memory(operator: u32, report: &mut Report) -> Result<()> {
    let status = read(format!("/proc/{operator}/status"))?;
    for (key, name) in [("VmRSS:", "resident"), ("RssAnon:", "resident without files"), ("VmHWM:", "peak")] {
        let line = status.lines().find_map(|line| line.strip_prefix(key));
        let kib = sum_fields(line.ok_or_else(|| Error::Missing("the operator's process".to_owned()))?, &[0])?;
        report.add(&format!("operator's memory: {name}"), kib / 1024.0, "MiB");
    }
    Ok(())
}

/// Requests of all clients, the API server's own among them. A watch counts when it ends.
pub(crate) async fn observe_requests(fleet: &Fleet) -> Result<Counters> {
    let what = "read the API server's metrics";
    let request = http::Request::get("/metrics").body(Vec::new()).doing(what)?;
    let at = Instant::now();
    let text = timeout(TIMEOUT, fleet.client.request_text(request)).await.doing(what)?.doing(what)?;
    let mut values = BTreeMap::new();
    for (series, value) in text.lines().filter_map(|line| line.rsplit_once("} ")) {
        for name in name_figures(series) {
            *values.entry(format!("API requests: {name}")).or_default() += value.parse::<f64>().doing(what)?;
        }
    }
    Ok(Counters { at, values })
}

/// The figures that a series counts towards.
fn name_figures(series: &str) -> Vec<String> {
    let Some((metric, labels)) = series.split_once('{') else { return Vec::new() };
    let label = |key: &str| {
        let value = labels.split(',').find_map(|pair| pair.strip_prefix(key)?.strip_prefix('='));
        value.unwrap_or_default().trim_matches('"')
    };
    match metric {
        "apiserver_request_total" if !label("resource").is_empty() => {
            let name = format!("{} {}/{}", label("verb"), label("resource"), label("subresource"));
            vec![name.trim_end_matches('/').to_owned(), "all".to_owned()]
        }
        "apiserver_flowcontrol_dispatched_requests_total" if label("flow_schema") == "service-accounts" => {
            vec!["the operator's".to_owned()]
        }
        _ => Vec::new(),
    }
}
