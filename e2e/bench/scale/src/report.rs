//! The figures: printed as a table while they come, and written as JSON at the end.

use std::{fs, time::Duration};

use pgherd_agent::base::causes::describe_chain;
use serde_json::{Value, json};

use crate::{
    Args,
    error::{Doing, Error, Result},
};

#[derive(Default)]
pub(crate) struct Report {
    part: String,
    figures: Vec<Value>,
}

impl Report {
    pub(crate) fn begin(&mut self, part: &str, about: &str) {
        println!("\n{part}: {about}");
        part.clone_into(&mut self.part);
    }

    pub(crate) fn add(&mut self, name: &str, value: f64, unit: &str) {
        println!("  {name:<60} {value:>10.2} {unit}");
        self.figures.push(json!({"part": self.part, "name": name, "value": value, "unit": unit}));
    }

    pub(crate) fn count(&mut self, name: &str, value: u64) {
        println!("  {name:<60} {value:>7}");
        self.figures.push(json!({"part": self.part, "name": name, "value": value}));
    }

    pub(crate) fn time(&mut self, name: &str, time: Duration) {
        self.add(name, time.as_secs_f64(), "s");
    }

    /// By nearest rank: of fewer than 100 times, the 99th percentile is the longest.
    pub(crate) fn percentiles(&mut self, name: &str, mut times: Vec<Duration>) {
        times.sort();
        for percent in [50, 99] {
            if let Some(time) = times.get((times.len() * percent).div_ceil(100).saturating_sub(1)) {
                self.time(&format!("{name}, p{percent}"), *time);
            }
        }
    }

    pub(crate) fn write(&self, args: &Args, error: Option<&Error>) -> Result<()> {
        let all = json!({
            "clusters": args.clusters,
            "pgherd": args.pgherd.to_string_lossy(),
            "releasedAgents": args.released_agents,
            "error": error.map(|error| describe_chain(error)),
            "figures": self.figures,
        });
        fs::write(&args.json, format!("{all:#}\n")).doing(&format!("write {}", args.json.display()))
    }
}
