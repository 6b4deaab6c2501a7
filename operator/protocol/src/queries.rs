//! The user's own queries, as the operator hands them to the instances: read from the form of postgres_exporter's queries.yaml, with what
//! is wrong in the place of what can't be used. It only checks them; the agent runs them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The queries of one text, by name.
pub type QuerySet = BTreeMap<String, Entry>;

/// A query, or why there is none.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Entry {
    /// It can be run.
    Query(UserQuery),
    /// It can't; what is wrong, and what helps.
    Broken(String),
}

/// One query and what its columns are.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UserQuery {
    /// A SELECT.
    pub query: String,
    /// What the names of its metrics begin with. Default: its key in the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// A SELECT of one boolean. The query runs only where that is true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub predicate_query: Option<String>,
    /// Run it on the primary alone.
    #[serde(default, alias = "primary")]
    pub master: bool,
    /// For how long an answer serves.
    #[serde(default)]
    pub cache_seconds: u64,
    /// Versions of PostgreSQL that it is for, such as `>=16.0.0 <18.0.0`.
    #[serde(default)]
    pub runonserver: Option<String>,
    /// Databases to run it in, `*` for all; without any: the application's.
    #[serde(default)]
    pub target_databases: Vec<String>,
    #[serde(default)]
    pub metrics: Vec<BTreeMap<String, Column>>,
}

/// What becomes of a column.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Column {
    /// Its use.
    pub usage: Usage,
    /// The name for its metric or label. Default: the column's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The metric's help text.
    #[serde(default)]
    pub description: String,
    /// Numbers for texts, with [`Usage::MappedMetric`].
    #[serde(default)]
    pub metric_mapping: Option<BTreeMap<String, f64>>,
}

/// The uses that a column can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Usage {
    /// A label of the row's metrics.
    #[serde(rename = "LABEL")]
    Label,
    /// A number that only grows.
    #[serde(rename = "COUNTER")]
    Counter,
    /// A number.
    #[serde(rename = "GAUGE")]
    Gauge,
    /// A text that stands for a number.
    #[serde(rename = "MAPPEDMETRIC")]
    MappedMetric,
    /// Nothing.
    #[serde(rename = "DISCARD")]
    Discard,
}

impl UserQuery {
    /// Checks what can be checked without a server. `key` is its key in the file.
    ///
    /// # Errors
    /// What is wrong, and what helps.
    pub fn check(&self, key: &str) -> Result<(), String> {
        if !is_metric_name(self.name.as_deref().unwrap_or(key)) {
            return Err(
                "its name begins the names of its metrics, so it must have only letters, digits and _, and no digit first"
                    .to_owned(),
            );
        }
        if self.query.trim().is_empty() {
            return Err("query is empty: write a SELECT".to_owned());
        }
        if let Some(versions) = &self.runonserver {
            fits(versions, (0, 0)).map_err(|why| format!("runonserver: {why}"))?;
        }
        for (column, about) in self.metrics.iter().flatten() {
            let name = about.name.as_ref().unwrap_or(column);
            if !is_metric_name(name) {
                return Err(format!(
                    "metrics: \"{name}\" is not a valid name for a metric or label: rename the column with AS"
                ));
            }
            if about.usage == Usage::MappedMetric && about.metric_mapping.is_none() {
                return Err(format!(
                    "metrics.{column}: MAPPEDMETRIC needs a metric_mapping, such as {{up: 1, down: 0}}"
                ));
            }
        }
        Ok(())
    }

    /// What is said of a column.
    #[must_use]
    pub fn column(&self, name: &str) -> Option<&Column> {
        self.metrics.iter().find_map(|metric| metric.get(name))
    }

    /// Whether it is for this version, major and minor.
    #[must_use]
    pub fn is_for(&self, version: (u32, u32)) -> bool {
        self.runonserver.as_ref().is_none_or(|versions| fits(versions, version).unwrap_or(true))
    }
}

/// Letters, digits and `_`, no digit first: what is good for a metric and for a label alike. `__` is for Prometheus itself.
#[must_use]
pub fn is_metric_name(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_')
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
        && !name.starts_with("__")
}

/// Whether a version is within all of the bounds.
fn fits(bounds: &str, version: (u32, u32)) -> Result<bool, String> {
    let mut all = true;
    for bound in bounds.split([' ', ',']).filter(|bound| !bound.is_empty()) {
        let number = bound.trim_start_matches(['<', '>', '=']);
        let mut parts = number.split('.').map(str::parse::<u32>);
        let (Some(Ok(major)), Ok(minor)) = (parts.next(), parts.next().unwrap_or(Ok(0))) else {
            return Err(format!("\"{bound}\" is not a range of versions: write >=16.0.0, or >=16.0.0 <18.0.0"));
        };
        let other = (major, minor);
        all &= match &bound[..bound.len() - number.len()] {
            ">=" => version >= other,
            ">" => version > other,
            "<=" => version <= other,
            "<" => version < other,
            "" | "=" | "==" => version == other,
            sign => return Err(format!("\"{sign}\" is not known: write >=, >, <=, < or =")),
        };
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_is_for_the_versions_within_its_bounds() {
        assert_eq!(fits(">=16.0.0 <18.0.0", (17, 4)), Ok(true));
        assert_eq!(fits(">=16.0.0 <18.0.0", (18, 0)), Ok(false));
        assert_eq!(fits(">=16.0.0 <18.0.0", (15, 12)), Ok(false));
        assert_eq!(fits("17.4", (17, 4)), Ok(true));
        assert!(fits(">=new", (17, 4)).unwrap_err().contains("\">=new\" is not a range"));
        assert!(fits("=>17", (17, 4)).unwrap_err().contains("\"=>\" is not known"));
    }

    #[test]
    fn what_makes_no_metric_is_refused_with_what_helps() {
        let query = UserQuery { query: "SELECT 1 AS n".into(), ..UserQuery::default() };
        assert_eq!(query.check("orders"), Ok(()));
        assert!(query.check("shop-orders").unwrap_err().contains("letters, digits and _"));
        assert!(query.check("9lives").is_err() && query.check("").is_err());
        assert!(UserQuery::default().check("orders").unwrap_err().contains("write a SELECT"));
        let column =
            Column { usage: Usage::MappedMetric, name: None, description: String::new(), metric_mapping: None };
        let query = UserQuery { metrics: vec![[("state".to_owned(), column)].into()], ..query };
        assert!(query.check("orders").unwrap_err().starts_with("metrics.state: MAPPEDMETRIC needs"));
    }
}
