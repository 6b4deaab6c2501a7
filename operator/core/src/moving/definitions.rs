//! Compares the schemas and grants of two databases, by a hash for each of their objects.

use std::collections::{BTreeMap, BTreeSet};

/// The hash of each object's definition, by words such as `index public.by_mail`.
pub type Definitions = BTreeMap<String, String>;

/// The objects that only one side has, or whose definitions differ.
#[must_use]
pub fn list_unequal<'a>(one: &'a Definitions, other: &'a Definitions) -> BTreeSet<&'a str> {
    one.keys().chain(other.keys()).filter(|name| one.get(*name) != other.get(*name)).map(String::as_str).collect()
}

/// One phrase for each such object.
#[must_use]
pub fn describe_unequal(source: &Definitions, here: &Definitions) -> Vec<String> {
    let describe = |name: &str| match (source.contains_key(name), here.contains_key(name)) {
        (true, false) => format!("{name} (only on the source)"),
        (false, true) => format!("{name} (only here)"),
        _ => format!("{name} (different)"),
    };
    list_unequal(source, here).into_iter().map(describe).collect()
}

/// The objects that have changed on the source since it had the definitions `copied`, unless this cluster has the same change.
#[must_use]
pub fn list_drifted<'a>(copied: &Definitions, source: &'a Definitions, here: &'a Definitions) -> Vec<&'a str> {
    list_unequal(source, here).into_iter().filter(|name| copied.get(*name) != source.get(*name)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(pairs: &[(&str, &str)]) -> Definitions {
        pairs.iter().map(|(name, hash)| ((*name).to_owned(), (*hash).to_owned())).collect()
    }

    #[test]
    fn each_kind_of_difference_is_named() {
        let found =
            describe_unequal(&of(&[("a", "1"), ("b", "1"), ("c", "1")]), &of(&[("b", "2"), ("c", "1"), ("d", "1")]));
        assert_eq!(found, ["a (only on the source)", "b (different)", "d (only here)"]);
    }

    #[test]
    fn only_a_change_that_this_cluster_lacks_counts_as_drift() {
        let copied = of(&[("both", "1"), ("spelling", "1"), ("dropped", "1")]);
        let source = of(&[("both", "3"), ("spelling", "1"), ("new", "1")]);
        let here = of(&[("both", "3"), ("spelling", "2"), ("dropped", "1"), ("own", "1")]);
        assert_eq!(list_drifted(&copied, &source, &here), ["dropped", "new"]);
    }
}
