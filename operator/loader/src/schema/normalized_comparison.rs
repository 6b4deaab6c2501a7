//! Compares the objects of two dumps. Pure.
//!
//! PostgreSQL prints an expression that it has read from a dump in another way than the original: brackets and casts move, and the
//! branches of a `UNION` get other column names. A table also gets the columns of its parents first, of which the plugin warns. So two
//! definitions that differ only in these ways count as equal.

use std::collections::{BTreeMap, BTreeSet};

use super::{CreationStage, Object, tokens::split_tokens};

/// The words with which the name of a type can go on.
const TYPE_WORDS: [&str; 15] = [
    "varying",
    "precision",
    "with",
    "without",
    "time",
    "zone",
    "year",
    "month",
    "day",
    "hour",
    "minute",
    "second",
    "to",
    "[",
    "]",
];

/// Names each object that is missing, new or different in `loaded`. `skipped` has the names of those that don't count.
pub(crate) fn list_differences(copy: &[Object], loaded: &[Object], skipped: &BTreeSet<String>) -> Vec<String> {
    let mut pairs = BTreeMap::<String, [Vec<&Object>; 2]>::new();
    for (side, objects) in [copy, loaded].into_iter().enumerate() {
        for object in objects.iter().filter(|object| object.stage != CreationStage::Database) {
            pairs.entry(object.describe()).or_default()[side].push(object);
        }
    }
    let judge = |(name, [copy, loaded]): (String, [Vec<&Object>; 2])| {
        let is_equal = |read: fn(&Object) -> Vec<&str>| {
            let [one, other] =
                [&copy, &loaded].map(|side| side.iter().map(|it| describe(it, read)).collect::<BTreeSet<_>>());
            one == other
        };
        match (copy.is_empty(), loaded.is_empty()) {
            _ if skipped.contains(&name) => None,
            (true, _) => Some(format!("The loaded database has {name}, and the copy does not.")),
            (_, true) => Some(format!("The loaded database lacks {name}.")),
            _ if is_equal(|object| vec![&object.definition]) || is_equal(simplify) => None,
            _ => Some(format!("The loaded database differs from the copy in {name}.")),
        }
    };
    pairs.into_iter().filter_map(judge).collect()
}

fn describe(object: &Object, read: fn(&Object) -> Vec<&str>) -> ([&str; 3], Vec<&str>) {
    ([&object.owner, &object.tablespace, &object.access_method], read(object))
}

fn simplify(object: &Object) -> Vec<&str> {
    if object.stage == CreationStage::Grants {
        let mut lines: Vec<&str> = object.definition.lines().collect();
        lines.sort_unstable();
        return lines;
    }
    let tokens = split_tokens(&object.definition);
    let (mut kept, mut rest) = (Vec::new(), tokens.as_slice());
    loop {
        rest = match rest {
            [] => break,
            [":", ":", _, after @ ..] => skip_rest_of_type(after),
            ["AS", name, after @ ..] if !name.starts_with(|first: char| first.is_ascii_uppercase() || first == '(') => {
                after
            }
            ["(" | ")", after @ ..] => after,
            [token, after @ ..] => {
                kept.push(*token);
                after
            }
        };
    }
    if kept.contains(&"INHERITS") {
        kept.sort_unstable();
    }
    kept
}

fn skip_rest_of_type<'a, 'b>(mut rest: &'a [&'b str]) -> &'a [&'b str] {
    loop {
        rest = match rest {
            [".", _, after @ ..] | ["(", _, ")", after @ ..] | ["(", _, ",", _, ")", after @ ..] => after,
            [word, after @ ..] if TYPE_WORDS.contains(word) => after,
            _ => return rest,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compare(copy: &[&str], loaded: &[&str]) -> Vec<String> {
        let build = |definitions: &[&str]| -> Vec<Object> {
            let view = |sql: &&str| Object {
                kind: "VIEW".into(),
                name: "v".into(),
                definition: (*sql).into(),
                ..Object::default()
            };
            definitions.iter().map(view).collect()
        };
        list_differences(&build(copy), &build(loaded), &BTreeSet::new())
    }

    #[test]
    fn what_postgresql_prints_in_another_way_after_a_restore_is_no_difference() {
        for (copy, loaded) in [
            (
                "CHECK (((a)::text = ANY ((ARRAY['x'::character varying, 'y'::character varying(3)])::text[])))",
                "CHECK (((a)::text = ANY (ARRAY[('x'::character varying)::text, ('y'::character varying(3))::text])))",
            ),
            ("WHERE (((a >= 1) AND (a <= 2)) AND b)", "WHERE ((a >= 1) AND (a <= 2) AND b)"),
            ("SELECT 1 AS a UNION SELECT 'x'::public.\"E\"", "SELECT 1 AS a UNION SELECT 'x'::public.\"E\" AS \"E\""),
        ] {
            assert_eq!(compare(&[copy], &[loaded]), [""; 0], "{copy}");
        }
    }

    #[test]
    fn another_value_type_or_function_is_a_difference() {
        for (copy, loaded) in [
            ("DEFAULT 'a (b)'::text", "DEFAULT 'a b'::text"),
            ("(a integer)", "(a bigint)"),
            ("lower(a)", "public.lower(a)"),
        ] {
            assert_eq!(compare(&[copy], &[loaded]), ["The loaded database differs from the copy in the view v."]);
        }
        assert_eq!(compare(&["a"], &[]), ["The loaded database lacks the view v."]);
        assert_eq!(compare(&[], &["a"]), ["The loaded database has the view v, and the copy does not."]);
    }
}
