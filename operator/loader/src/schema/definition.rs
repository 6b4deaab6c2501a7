//! Decides who runs the definition of an object, and what that role is lent for it. Pure.

use std::collections::{BTreeSet, HashMap};

use pgherd_core::postgres::quote::{quote_identifier, quote_literal};
use serde::Serialize;

use super::{CreationStage, Facts, Loan, LoanKind, Object, facts::Extension, tokens::replace_tokens};

/// PostgreSQL can evaluate an expression for these kinds, so their owners create them. Sequences go with their tables.
const FOR_OWNERS: [&str; 22] = [
    "AGGREGATE",
    "CHECK CONSTRAINT",
    "CONSTRAINT",
    "DEFAULT",
    "DOMAIN",
    "FK CONSTRAINT",
    "FOREIGN TABLE",
    "FUNCTION",
    "INDEX",
    "INDEX ATTACH",
    "MATERIALIZED VIEW",
    "POLICY",
    "PROCEDURE",
    "PROPERTY GRAPH",
    "RULE",
    "SEQUENCE",
    "SEQUENCE OWNED BY",
    "STATISTICS",
    "TABLE",
    "TABLE ATTACH",
    "TRIGGER",
    "VIEW",
];

/// These kinds have an owner of their own. If the superuser creates such an object, it gives it away afterwards.
const OWNED: [&str; 17] = [
    "AGGREGATE",
    "COLLATION",
    "CONVERSION",
    "EVENT TRIGGER",
    "FOREIGN DATA WRAPPER",
    "FOREIGN TABLE",
    "FUNCTION",
    "OPERATOR",
    "OPERATOR CLASS",
    "OPERATOR FAMILY",
    "PROCEDURAL LANGUAGE",
    "PROCEDURE",
    "PUBLICATION",
    "SERVER",
    "TEXT SEARCH CONFIGURATION",
    "TEXT SEARCH DICTIONARY",
    "TYPE",
];

/// What `define` in `define.sql` runs.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Definition {
    /// Names it at the beginning of an error.
    pub label: Option<String>,
    pub sql: String,
    /// None for the superuser.
    pub role: Option<String>,
    /// The role may create objects in this schema meanwhile.
    pub schema: String,
    /// It may use these schemas.
    used_schemas: BTreeSet<String>,
    pub tablespace: String,
    access_method: String,
    pub loans: Vec<Loan>,
    extension: Option<Extension>,
    is_refresh: bool,
    pub reset: Option<Reset>,
    /// Running it a second time costs little.
    #[serde(skip)]
    is_quick: bool,
}

/// A new object that must lose what `ALTER DEFAULT PRIVILEGES` has given it, because the grants of a dump don't expect that.
#[derive(Clone, Debug, Serialize)]
pub struct Reset {
    /// The word for it in `GRANT`.
    pub kind: String,
    pub name: String,
}

/// All objects of a dump, with their facts.
pub struct Plan<'a> {
    by_id: HashMap<i64, &'a Object>,
    facts: &'a Facts,
}

impl<'a> Plan<'a> {
    pub fn new(objects: impl IntoIterator<Item = &'a Object>, facts: &'a Facts) -> Self {
        Self { by_id: objects.into_iter().map(|object| (object.id, object)).collect(), facts }
    }

    #[must_use]
    pub fn build_definition(&self, object: &Object) -> Definition {
        let extension = self.facts.find_extension(object);
        let is_for_owner = object.is(&FOR_OWNERS) && !object.owner.is_empty() && !self.facts.is_for_superuser(object);
        let schema = self.find_schema(object);
        let used_schemas = self.list_dependencies(object).map(|needed| self.find_schema(needed)).chain([schema]);
        // An attachment is no object of the catalogs, so its loans are listed under its tables.
        let is_attachment = object.is(&["TABLE ATTACH", "INDEX ATTACH"]);
        let attached = self.list_dependencies(object).filter(|_| is_attachment).map(|table| (0, table.oid));
        let keys = attached.chain([(object.catalog, object.oid)]).filter(|_| is_for_owner);
        let ending = if is_for_owner { render_access_method(object) } else { render_handover(object) };
        let loans: Vec<Loan> = keys.flat_map(|key| self.facts.list_loans(key)).cloned().collect();
        let leakproof = usize::from(loans.iter().any(|loan| loan.kind == LoanKind::Leakproof));
        let sql = replace_tokens(&object.definition, "LEAKPROOF", "", leakproof);
        Definition {
            label: Some(object.describe()),
            sql: format!("{sql}\n{}", ending.unwrap_or_default()),
            role: extension.map(|it| &it.owner).or(is_for_owner.then_some(&object.owner)).cloned(),
            schema: schema.to_owned(),
            used_schemas: used_schemas.filter(|name| !name.is_empty()).map(String::from).collect(),
            tablespace: object.tablespace.clone(),
            access_method: object.access_method.clone(),
            loans,
            extension: extension.cloned(),
            is_quick: extension.is_none() && (object.stage == CreationStage::BeforeRows || !is_for_owner),
            ..Definition::default()
        }
    }

    /// None unless the object is a materialized view that had rows.
    #[must_use]
    pub fn build_refresh(&self, view: &Object) -> Option<Definition> {
        let target = view.find_target().filter(|_| self.facts.is_filled_view(view))?;
        Some(Definition::of_refresh(&view.owner, &view.schema, target.strip_prefix("MATERIALIZED VIEW ")?))
    }

    pub fn list_dependencies(&self, object: &Object) -> impl Iterator<Item = &'a Object> {
        object.dependencies.iter().filter_map(|id| self.by_id.get(id).copied())
    }

    fn find_schema<'b>(&'b self, object: &'b Object) -> &'b str {
        self.facts.find_extension(object).map_or(&object.schema, |extension| &extension.schema)
    }
}

impl Definition {
    /// Any statement that must run as the `owner`. The `schema` can be empty.
    #[must_use]
    pub fn of_owner(owner: &str, schema: &str, sql: &str) -> Self {
        Self {
            sql: sql.to_owned(),
            role: Some(owner.to_owned()),
            schema: schema.to_owned(),
            used_schemas: (!schema.is_empty()).then(|| schema.to_owned()).into_iter().collect(),
            ..Self::default()
        }
    }

    #[must_use]
    pub fn with_loan(mut self, loan: Option<Loan>) -> Self {
        self.loans.extend(loan);
        self
    }

    /// Fills a materialized view with the database's own settings. `view` is as SQL writes it.
    #[must_use]
    pub fn of_refresh(owner: &str, schema: &str, view: &str) -> Self {
        Self { is_refresh: true, ..Self::of_owner(owner, schema, &format!("REFRESH MATERIALIZED VIEW {view};")) }
    }

    /// For a superuser who runs it without the sandbox. That is safe only if it has no expression.
    #[must_use]
    pub fn render_alone(&self) -> String {
        format!("SET LOCAL default_tablespace = {}; {}\n;", quote_literal(&self.tablespace), self.sql)
    }

    fn can_join(&self, other: &Self) -> bool {
        [self, other].iter().all(|it| it.is_quick && it.loans.is_empty())
            && self.role == other.role
            && self.tablespace == other.tablespace
    }
}

/// Entering the sandbox takes longer than most definitions do. So neighbours with the same role enter it together.
#[must_use]
pub fn group_definitions(definitions: &[Definition]) -> Vec<&[Definition]> {
    definitions.chunk_by(Definition::can_join).collect()
}

/// A partitioned table does not take its access method from the setting.
fn render_access_method(object: &Object) -> Option<String> {
    let target = object.find_target().filter(|_| object.is_partitioned && !object.access_method.is_empty())?;
    Some(format!("ALTER {target} SET ACCESS METHOD {};", quote_identifier(&object.access_method)))
}

fn render_handover(object: &Object) -> Option<String> {
    let target = match object.kind.as_str() {
        _ if object.owner.is_empty() => return None,
        // The schema `public` has no statement that drops it.
        "SCHEMA" => format!("SCHEMA {}", quote_identifier(&object.name)),
        _ => object.find_target().filter(|_| object.is(&OWNED))?.to_owned(),
    };
    Some(format!("ALTER {target} OWNER TO {};", quote_identifier(&object.owner)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn object(oid: i64, kind: &str, owner: &str) -> Object {
        let removal = format!("DROP {kind} s.o{oid} CASCADE;\n");
        Object { id: oid, catalog: 1, oid, kind: kind.into(), owner: owner.into(), removal, ..Object::default() }
    }

    fn facts() -> Facts {
        let loans = json!({"1/3": [{"kind": "TABLE", "name": "s.parent"}]});
        let facts =
            json!({"loans": loans, "forSuperuser": [[1, 6]], "plainIndexes": [], "emptyViews": [], "extensions": {}});
        serde_json::from_value(facts).unwrap()
    }

    #[test]
    fn the_superuser_creates_only_what_runs_no_code_and_then_gives_it_away() {
        let (objects, facts) = ([object(5, "FUNCTION", "ann"), object(6, "FUNCTION", "ann")], facts());
        let plan = Plan::new(&objects, &facts);
        let [with_code, without] = objects.each_ref().map(|object| plan.build_definition(object));
        assert_eq!((with_code.role.as_deref(), with_code.sql.trim()), (Some("ann"), ""));
        assert_eq!((without.role, without.sql.trim()), (None, r#"ALTER FUNCTION s.o6 OWNER TO "ann";"#));
    }

    #[test]
    fn only_quick_neighbours_of_one_role_without_loans_are_grouped() {
        let late = Object { stage: CreationStage::AfterRows, ..object(7, "INDEX", "bob") };
        let kinds = [(1, "ann"), (2, "ann"), (3, "ann"), (4, "ann"), (5, "bob")];
        let objects: Vec<Object> =
            kinds.map(|(oid, owner)| object(oid, "TABLE", owner)).into_iter().chain([late]).collect();
        let facts = facts();
        let plan = Plan::new(&objects, &facts);
        let definitions: Vec<Definition> = objects.iter().map(|object| plan.build_definition(object)).collect();
        assert_eq!(
            group_definitions(&definitions).iter().map(|group| group.len()).collect::<Vec<_>>(),
            [2, 1, 1, 1, 1]
        );
    }
}
