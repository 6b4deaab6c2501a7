//! Reads the user's queries out of ConfigMaps, by name: they carry no label of pgherd, so no watch shows them. What is wrong with a text or
//! with one of its queries is said with the ConfigMap and the key, and the other queries are used.

use k8s_openapi::api::core::v1::ConfigMap;
use pgherd_core::{agent_api::QueriesText, text_file};
use pgherd_crds::{Reason, v1alpha1::shared::KeyReference};
use pgherd_protocol::queries::{Entry, QuerySet, UserQuery};

use crate::{context::Context, postgres_cluster::problem::ApplyProblem, telemetry::error_chain};

/// Bytes of one text.
const MAX_TEXT: usize = 64 << 10;
/// Bytes of all together: they go into the ConfigMap of the instances, which Kubernetes refuses above 1 MiB.
const MAX_ALL: usize = 256 << 10;

/// Reads them all, with what is wrong. Where the API server does not answer, what was known `before` stays.
pub async fn read_queries(
    context: &Context,
    namespace: &str,
    references: &[KeyReference],
    before: &[QueriesText],
) -> (Vec<QueriesText>, Vec<ApplyProblem>) {
    let mut texts: Vec<QueriesText> = Vec::new();
    let mut problems = Vec::new();
    for reference in references {
        let source = format!("ConfigMap {}, key {}", reference.name, reference.key);
        let queries = match context.client.get::<ConfigMap>(namespace, &reference.name).await {
            Ok(found) => find_text(found.as_ref(), reference).and_then(parse_queries),
            Err(error) => {
                tracing::warn!(source, error = error_chain(&error), "queries could not be read");
                texts.extend(before.iter().find(|known| known.source == source).cloned());
                continue;
            }
        };
        let queries = queries.unwrap_or_else(|why| broken(&why));
        let all: usize = texts.iter().map(|known| known.text.len()).sum();
        let text = match serde_json::to_string(&queries) {
            Ok(text) if all + text.len() <= MAX_ALL => text,
            _ => {
                let why =
                    format!("all queries of a cluster together may have at most {} KiB: shorten them", MAX_ALL >> 10);
                problems.push(ApplyProblem::new(Reason::QueriesBroken, format!("{source}: {why}")));
                serde_json::to_string(&broken(&why)).unwrap_or_default()
            }
        };
        for (name, entry) in &queries {
            if let Entry::Broken(why) = entry {
                let which = if name.is_empty() { String::new() } else { format!("query {name}: ") };
                problems.push(ApplyProblem::new(Reason::QueriesBroken, format!("{source}: {which}{why}")));
            }
        }
        texts.push(QueriesText { source, text });
    }
    (texts, problems)
}

/// The whole text is of no use; the instances show it in their metrics.
fn broken(why: &str) -> QuerySet {
    [(String::new(), Entry::Broken(why.to_owned()))].into()
}

fn find_text<'a>(map: Option<&'a ConfigMap>, reference: &KeyReference) -> Result<&'a str, String> {
    let map = map.ok_or("there is no such ConfigMap in this namespace: make it, or leave the entry out")?;
    // kubectl puts a file that is not UTF-8 there.
    if let Some(bytes) = map.binary_data.as_ref().and_then(|data| data.get(&reference.key)) {
        return text_file::decode(&bytes.0).map_err(|error| error.to_string());
    }
    let data = map.data.iter().flatten();
    let keys: Vec<&str> = data.map(|(key, _)| key.as_str()).collect();
    let text = map.data.as_ref().and_then(|data| data.get(&reference.key));
    text.map(String::as_str).ok_or_else(|| format!("there is no such key; the ConfigMap has {}", keys.join(", ")))
}

/// The queries of a text in the form of postgres_exporter's queries.yaml.
///
/// # Errors
/// What is wrong, when nothing of it can be used.
pub fn parse_queries(text: &str) -> Result<QuerySet, String> {
    if text.len() > MAX_TEXT {
        let sizes = format!("{} bytes, and at most {} are allowed", text.len(), MAX_TEXT);
        return Err(format!("it has {sizes}: move some of the queries to another key"));
    }
    let form = "write a name for each query, and under it query and metrics, as in postgres_exporter's queries.yaml";
    let all: yaml_serde::Mapping = yaml_serde::from_str(text).map_err(|error| format!("{error}: {form}"))?;
    if all.is_empty() {
        return Err(format!("it has no query: {form}"));
    }
    let mut queries = QuerySet::new();
    for (name, value) in all {
        let name = name.as_str().ok_or_else(|| format!("the name of a query is not a text: {form}"))?.to_owned();
        let entry = match yaml_serde::from_value::<UserQuery>(value) {
            Ok(query) => query.check(&name).map_or_else(Entry::Broken, |()| Entry::Query(query)),
            Err(error) => Entry::Broken(error.to_string()),
        };
        queries.insert(name, entry);
    }
    Ok(queries)
}

#[cfg(test)]
mod tests {
    use pgherd_protocol::queries::Usage;

    use super::*;

    const TEXT: &str = r#"
orders:
  query: "SELECT state, count(*) FROM orders GROUP BY 1"
  master: true
  cache_seconds: 30
  metrics:
    - state: {usage: "LABEL", description: "State"}
    - count: {usage: "GAUGE", description: "Orders"}
waits:
  query: SELECT 1 AS n
  metrics: [{n: {usage: HISTOGRAM}}]
cnpg:
  query: SELECT 1 AS n
  predicate_query: SELECT true
"#;

    #[test]
    fn a_text_of_postgres_exporter_is_read_and_what_is_wrong_stands_alone() {
        let queries = parse_queries(TEXT).unwrap();
        let Entry::Query(orders) = &queries["orders"] else { panic!("{queries:?}") };
        assert!(orders.master && orders.cache_seconds == 30);
        assert_eq!(orders.column("count").unwrap().usage, Usage::Gauge);
        let broken = |name: &str| match &queries[name] {
            Entry::Broken(why) => why.clone(),
            Entry::Query(query) => panic!("{query:?}"),
        };
        assert!(broken("waits").contains("HISTOGRAM") && broken("waits").contains("GAUGE"), "{}", broken("waits"));
        assert!(matches!(&queries["cnpg"], Entry::Query(query) if query.predicate_query.is_some()), "{queries:?}");
        let text = serde_json::to_string(&queries).unwrap();
        assert_eq!(serde_json::from_str::<QuerySet>(&text).unwrap(), queries, "the agent reads the same");
    }

    #[test]
    fn a_text_of_no_use_is_refused_with_the_form() {
        for text in ["", "- a\n- b", "orders: {query: [", "orders: {query: a}\norders: {query: b}"] {
            let why = parse_queries(text).unwrap_err();
            assert!(why.contains("write a name for each query"), "{text}: {why}");
        }
        assert!(
            parse_queries(&"x".repeat(MAX_TEXT + 1))
                .unwrap_err()
                .contains("65537 bytes, and at most 65536 are allowed")
        );
    }

    #[test]
    fn a_key_that_is_missing_is_told_with_those_that_are_there() {
        let reference = KeyReference { name: "q".into(), key: "queries.yaml".into() };
        let data = [("queries.yml".to_owned(), "x".to_owned())].into();
        let map = ConfigMap { data: Some(data), ..ConfigMap::default() };
        assert!(find_text(Some(&map), &reference).unwrap_err().ends_with("the ConfigMap has queries.yml"));
        assert!(find_text(None, &reference).unwrap_err().contains("make it"));
    }

    #[test]
    fn a_file_in_utf_16_is_named_as_such() {
        let map = serde_json::from_value(serde_json::json!({"binaryData": {"queries.yaml": "//5vAA=="}})).unwrap();
        let reference = KeyReference { name: "mine".to_owned(), key: "queries.yaml".to_owned() };
        assert!(find_text(Some(&map), &reference).unwrap_err().contains("is not UTF-8"));
    }
}
