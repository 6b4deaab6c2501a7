//! `convert` translates the objects of CloudNativePG. It talks to no server, and its submodules are pure.

mod backups;
mod cluster;
mod leftovers;
mod postgresql;
mod roles;
mod source;
#[cfg(test)]
mod tests;

use serde::Serialize;
use serde_json::{Value, json};

use self::source::{Kind, Note, Source, Verdict};
use super::files::{list_files, parse_objects, read_text};
use crate::{
    cli::{Cli, Connection, Convert},
    error::{DONE, Error, NEEDS_YOU, Result},
    terminal,
};

const HEADINGS: [(Verdict, &str); 3] = [
    (Verdict::NotNeeded, "pgherd does not need these fields:"),
    (Verdict::Differs, "These things will be different:"),
    (Verdict::NeedsYou, "These things need you:"),
];

#[derive(Debug, PartialEq, Serialize)]
struct Conversion {
    objects: Vec<Value>,
    notes: Vec<Note>,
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
                parse_objects(&text).map_err(|why| Error::WrongCall(format!("{name} is not valid YAML: {why}")))?,
            );
        }
    }
    let conversion = convert(documents, cli.connection.namespace.as_deref(), call);
    if conversion.objects.is_empty() {
        return Err(Error::WrongCall(
            "The input has no named Cluster of postgresql.cnpg.io. Add its file with -f.".to_owned(),
        ));
    }
    match cli.output {
        Some(_) => terminal::print(&format!("{:#}", json!(conversion)))?,
        None => print(&conversion)?,
    }
    Ok(if conversion.notes.iter().any(|note| note.verdict == Verdict::NeedsYou) { NEEDS_YOU } else { DONE })
}

/// The notes go to standard error, so that the user sees them while the objects go into a file.
fn print(conversion: &Conversion) -> Result<()> {
    for object in &conversion.objects {
        terminal::print(&format!("---\n{}", serde_saphyr::to_string(object)?.trim_end()))?;
    }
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

/// Objects without a namespace get `namespace`.
fn convert(documents: Vec<Value>, namespace: Option<&str>, call: &Convert) -> Conversion {
    let sources: Vec<Source> = documents.into_iter().map(|document| Source::new(document, namespace)).collect();
    let clusters = sources.iter().filter(|source| source.kind == Kind::Cluster);
    let objects = clusters.flat_map(|old| cluster::convert(old, &sources, call)).collect();
    Conversion { objects, notes: sources.into_iter().flat_map(leftovers::list_notes).collect() }
}
