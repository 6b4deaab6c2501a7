//! `convert` translates the objects of CloudNativePG. It talks to no server, and its submodules are pure.

mod backups;
mod cluster;
mod leftovers;
mod passwords;
mod postgresql;
mod roles;
mod scripts;
mod source;
#[cfg(test)]
mod tests;
mod tls;
mod validation;

use serde::Serialize;
use serde_json::{Value, json};

use self::source::{Field, Kind, Note, Source};
pub(super) use self::{passwords::PasswordCopy, source::FieldVerdict};
use super::files::{list_files, parse_objects, read_text};
use crate::{
    cli::{Cli, Connection, Convert},
    error::{DONE, Error, NEEDS_YOU, Result},
    json::Fields,
    terminal,
};

const HEADINGS: [(FieldVerdict, &str); 3] = [
    (FieldVerdict::NotNeeded, "pgherd does not need these fields:"),
    (FieldVerdict::Differs, "These things will be different:"),
    (FieldVerdict::NeedsYou, "These things need you:"),
];

const MAX_ENTRIES: usize = 1_000;

/// The API groups of other operators, whose manifests the user has to translate.
const OTHER_OPERATORS: [(&str, &str); 2] =
    [("acid.zalan.do/", "Zalando's"), ("postgres-operator.crunchydata.com/", "Crunchy's")];

/// Where the data of the new cluster comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    Empty,
    /// It follows the old cluster, and the user creates the Secrets for that.
    Follow,
    /// The same, but `move-in` creates them.
    MoveIn,
}

#[derive(Debug, Default, PartialEq, Serialize)]
pub(super) struct Conversion {
    /// Each PostgresCluster comes before the objects that belong to it.
    pub objects: Vec<Value>,
    pub notes: Vec<Note>,
    #[serde(skip)]
    pub copies: Vec<PasswordCopy>,
}

pub(crate) fn run(cli: &Cli, call: &Convert) -> Result<i32> {
    if let Some(flag) = (Connection { namespace: None, ..cli.connection.clone() }).to_arguments().first() {
        return Err(Error::WrongCall(format!("convert only reads files, so leave out {flag}.")));
    }
    let mut documents = Vec::new();
    for given in &call.filename {
        for file in list_files(given, false)? {
            let name = file.display();
            let text = read_text(&file).map_err(|error| Error::Io(format!("read {name}"), error))?;
            documents.extend(
                parse_objects(&text).map_err(|why| Error::WrongCall(format!("{name} can't be read as YAML: {why}")))?,
            );
        }
    }
    let without_cluster = Error::WrongCall(explain_missing_cluster(&documents));
    let start = if call.follow { Start::Follow } else { Start::Empty };
    let conversion = convert(documents, cli.connection.namespace.as_deref(), &call.suffix, start)?;
    if conversion.objects.is_empty() {
        return Err(without_cluster);
    }
    match cli.output {
        Some(_) => terminal::print(&format!("{:#}", json!(conversion)))?,
        None => print(&conversion)?,
    }
    Ok(if conversion.notes.iter().any(|note| note.verdict == FieldVerdict::NeedsYou) { NEEDS_YOU } else { DONE })
}

fn explain_missing_cluster(documents: &[Value]) -> String {
    let has = |group: &str| documents.iter().any(|document| document.text("apiVersion").starts_with(group));
    let advice = match OTHER_OPERATORS.iter().find(|(group, _)| has(group)) {
        Some((_, whose)) => format!(
            "convert does not read the manifests of {whose} operator. Translate them with the table \"From other operators\" in \
             docs/cloudnative-pg.md."
        ),
        None => "Add its file with -f.".to_owned(),
    };
    format!("The input has no named Cluster of postgresql.cnpg.io. {advice}")
}

/// The notes go to standard error, so that the user sees them while the objects go into a file.
fn print(conversion: &Conversion) -> Result<()> {
    print_objects(&conversion.objects)?;
    for (verdict, heading) in HEADINGS {
        let notes = conversion.notes.iter().filter(|note| note.verdict == verdict);
        for (index, note) in notes.enumerate() {
            if index == 0 {
                terminal::warn(heading);
            }
            terminal::warn(&format!("  {note}"));
        }
    }
    Ok(())
}

pub(super) fn print_objects(objects: &[Value]) -> Result<()> {
    for object in objects {
        terminal::print(&format!("---\n{}", serde_saphyr::to_string(object)?.trim_end()))?;
    }
    Ok(())
}

/// The path of a list whose translation and validation would take minutes.
fn find_long_list(field: &Field<'_>) -> Option<String> {
    let items = field.items();
    if items.len() > MAX_ENTRIES {
        return Some(field.path.clone());
    }
    items.iter().chain(field.entries().iter().map(|(_, entry)| entry)).find_map(find_long_list)
}

/// Objects without a namespace get `namespace`.
pub(super) fn convert(
    documents: Vec<Value>,
    namespace: Option<&str>,
    suffix: &str,
    start: Start,
) -> Result<Conversion> {
    let sources: Vec<Source> = documents.into_iter().map(|document| Source::new(document, namespace)).collect();
    for source in sources.iter().filter(|source| source.kind != Kind::Unrelated) {
        if let Some(path) = find_long_list(&source.spec()) {
            let name = source.document.name();
            return Err(Error::WrongCall(format!(
                "{path} of {name} has more than {MAX_ENTRIES} entries, and no list of pgherd takes so many. Shorten it."
            )));
        }
    }
    let mut conversion = Conversion::default();
    for old in sources.iter().filter(|source| source.kind == Kind::Cluster) {
        let (objects, copies) = cluster::convert(old, &sources, suffix, start);
        conversion.objects.extend(objects);
        conversion.copies.extend(copies);
    }
    conversion.notes.extend(sources.into_iter().flat_map(leftovers::list_notes));
    conversion.notes.extend(validation::list_notes(&conversion.objects)?);
    Ok(conversion)
}
