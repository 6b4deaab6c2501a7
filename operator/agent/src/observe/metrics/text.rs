//! Metrics in Prometheus' text format. What a label or a help text holds stays text, whatever it is.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    fmt::Write,
};

/// The format's media type.
pub(crate) const MEDIA_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// What a metric is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Only grows.
    Counter,
    /// Goes up and down.
    Gauge,
    /// Nobody said.
    Untyped,
}

/// Name, kind and help of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Figure<'a> {
    pub(crate) name: &'a str,
    pub(crate) kind: Kind,
    pub(crate) help: &'a str,
}

impl<'a> Figure<'a> {
    pub(crate) const fn gauge(name: &'a str, help: &'a str) -> Self {
        Self { name, kind: Kind::Gauge, help }
    }

    pub(crate) const fn counter(name: &'a str, help: &'a str) -> Self {
        Self { name, kind: Kind::Counter, help }
    }
}

#[derive(Clone, Debug, PartialEq)]
struct Family {
    kind: Kind,
    help: String,
    /// The values, by their rendered labels.
    samples: BTreeMap<String, f64>,
}

/// Metrics with their values.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Exposition {
    families: BTreeMap<String, Family>,
}

impl Exposition {
    /// Adds a value.
    ///
    /// # Errors
    /// The labels, when the metric has a value with the same ones already: Prometheus takes only one.
    pub(crate) fn add(&mut self, figure: Figure<'_>, labels: &[(&str, &str)], value: f64) -> Result<(), String> {
        let new = || Family { kind: figure.kind, help: figure.help.to_owned(), samples: BTreeMap::new() };
        let family = self.families.entry(figure.name.to_owned()).or_insert_with(new);
        match family.samples.entry(render_labels(labels)) {
            Entry::Occupied(present) => Err(present.key().clone()),
            Entry::Vacant(free) => {
                free.insert(value);
                Ok(())
            }
        }
    }

    /// Takes over what another one holds, all or nothing.
    ///
    /// # Errors
    /// The name of a metric that both have.
    pub(crate) fn merge(&mut self, other: Self) -> Result<(), String> {
        if let Some(taken) = other.families.keys().find(|name| self.families.contains_key(*name)) {
            return Err(taken.clone());
        }
        self.families.extend(other.families);
        Ok(())
    }

    /// The text.
    pub(crate) fn render(&self) -> String {
        let mut text = String::new();
        for (name, Family { kind, help, samples }) in &self.families {
            let kind = match kind {
                Kind::Counter => "counter",
                Kind::Gauge => "gauge",
                Kind::Untyped => "untyped",
            };
            let help = help.replace('\\', "\\\\").replace('\n', "\\n");
            // Writing into a String can't fail.
            let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}");
            for (labels, value) in samples {
                let _ = writeln!(text, "{name}{labels} {}", render_value(*value));
            }
        }
        text
    }
}

fn render_labels(labels: &[(&str, &str)]) -> String {
    if labels.is_empty() {
        return String::new();
    }
    let escape = |value: &str| value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
    let pairs: Vec<String> = labels.iter().map(|(name, value)| format!("{name}=\"{}\"", escape(value))).collect();
    format!("{{{}}}", pairs.join(","))
}

fn render_value(value: f64) -> String {
    match value {
        f64::INFINITY => "+Inf".to_owned(),
        f64::NEG_INFINITY => "-Inf".to_owned(),
        value => value.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SIZE: Figure<'static> = Figure { name: "pg_size", kind: Kind::Gauge, help: "How large\\it is\nnow" };

    #[test]
    fn names_of_users_stay_text() {
        let mut metrics = Exposition::default();
        metrics.add(SIZE, &[("datname", "a\"} 1\nb\\"), ("mode", "x")], 1.5).unwrap();
        let expected = "# HELP pg_size How large\\\\it is\\nnow\n# TYPE pg_size gauge\n\
                        pg_size{datname=\"a\\\"} 1\\nb\\\\\",mode=\"x\"} 1.5\n";
        assert_eq!(metrics.render(), expected);
    }

    #[test]
    fn large_numbers_keep_their_digits_and_infinity_has_its_sign() {
        assert_eq!(render_value(9_007_199_254_740_992.0), "9007199254740992");
        assert_eq!(render_value(f64::INFINITY), "+Inf");
        assert_eq!(render_value(f64::NAN), "NaN");
    }

    #[test]
    fn a_value_and_a_metric_are_there_once() {
        let mut metrics = Exposition::default();
        metrics.add(SIZE, &[("a", "1")], 1.0).unwrap();
        assert_eq!(metrics.add(SIZE, &[("a", "1")], 2.0), Err("{a=\"1\"}".to_owned()));
        let mut other = Exposition::default();
        other.add(Figure { name: "free", ..SIZE }, &[], 1.0).unwrap();
        other.add(SIZE, &[], 1.0).unwrap();
        assert_eq!(metrics.merge(other), Err("pg_size".to_owned()));
        assert!(!metrics.render().contains("free"), "all or nothing");
    }
}
