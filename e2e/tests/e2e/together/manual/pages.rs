//! Takes the manifests and commands out of the pages for users, and out of examples/. CONTRIBUTING.md describes the conventions.

use std::fs;

use pgherd_e2e::{Result, kubectl::root};
use pulldown_cmark::{CodeBlockKind, Event, HeadingLevel, Options, Parser, Tag, TagEnd};
use serde::Deserialize;
use serde_json::Value;
use walkdir::WalkDir;

const PLACES: [&str; 5] = ["README.md", "CHANGELOG.md", "SECURITY.md", "docs", "examples"];
/// Pages without instructions for users.
const LEFT_OUT: [&str; 6] = [
    "api.md",
    "developers/architecture.md",
    "backup-format.md",
    "benchmarks.md",
    "developers/decisions.md",
    "developers/store-protocol.md",
];
/// Keeps the next block from being tried.
const NOT_RUN: &str = "<!-- not run";
/// Code in a sentence, or an indented line, is a command only if it begins with one of these.
const PROGRAMS: [&str; 2] = ["kubectl ", "pgherd "];

pub(super) struct Command {
    pub(super) page: String,
    /// The last heading of the second level above it.
    pub(super) section: String,
    pub(super) text: String,
    /// What the page shows below it.
    pub(super) output: String,
}

#[derive(Default)]
pub(super) struct Manual {
    /// Each with the path of its page.
    pub(super) manifests: Vec<(String, Value)>,
    /// In the order of their pages.
    pub(super) commands: Vec<Command>,
    /// The section that is being read.
    section: String,
}

impl Manual {
    pub(super) fn read() -> Result<Self> {
        let mut manual = Self::default();
        for entry in PLACES.iter().flat_map(|place| WalkDir::new(root().join(place)).sort_by_file_name()) {
            let path = entry?.into_path();
            let page = path.strip_prefix(root())?.to_string_lossy();
            let added = match path.extension().and_then(|extension| extension.to_str()) {
                Some("md") if LEFT_OUT.iter().any(|name| path.ends_with(name)) => Ok(()),
                Some("md") => manual.add_page(&page, &fs::read_to_string(&path)?),
                Some("yaml") => manual.add_manifests(&page, &fs::read_to_string(&path)?),
                _ => Ok(()),
            };
            added.map_err(|error| format!("{page}: {error}"))?;
        }
        Ok(manual)
    }

    fn add_page(&mut self, page: &str, text: &str) -> Result<()> {
        let (mut events, mut is_left_out) = (Parser::new_ext(text, Options::ENABLE_TABLES), false);
        self.section.clear();
        while let Some(event) = events.next() {
            match event {
                Event::Start(Tag::Heading { level: HeadingLevel::H2, .. }) => {
                    self.section = events.next().and_then(into_text).unwrap_or_default();
                }
                Event::Html(html) if html.starts_with(NOT_RUN) => is_left_out = true,
                // In a sentence, `kubectl scale` and `kubectl pgherd explain` only name a command.
                Event::Code(code) if is_command(&code) && code.replace(" pgherd ", " ").split(' ').count() > 2 => {
                    self.add_commands(page, &code, "")?;
                }
                Event::Start(Tag::CodeBlock(kind)) => {
                    let inside = events.by_ref().take_while(|event| *event != Event::End(TagEnd::CodeBlock));
                    let code: String = inside.filter_map(into_text).collect();
                    if !std::mem::take(&mut is_left_out) {
                        self.add_block(page, &kind, &code)?;
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn add_block(&mut self, page: &str, kind: &CodeBlockKind<'_>, code: &str) -> Result<()> {
        match kind {
            CodeBlockKind::Indented if is_command(code) => self.add_commands(page, code, ""),
            CodeBlockKind::Indented => Ok(()),
            CodeBlockKind::Fenced(language) => match language.as_ref() {
                "yaml" => self.add_manifests(page, code),
                "console" => self.add_commands(page, code, "$ "),
                "sh" => self.add_commands(page, code, ""),
                _ => Ok(()),
            },
        }
    }

    fn add_manifests(&mut self, page: &str, yaml: &str) -> Result<()> {
        self.manifests.extend(parse_documents(yaml)?.into_iter().map(|manifest| (page.to_owned(), manifest)));
        Ok(())
    }

    /// Lines that don't begin with the prompt are the output of the command before them.
    fn add_commands(&mut self, page: &str, code: &str, prompt: &str) -> Result<()> {
        let (mut lines, first) = (code.lines().filter(|line| !line.is_empty()), self.commands.len());
        while let Some(line) = lines.next() {
            let Some(start) = line.strip_prefix(prompt) else {
                if let Some(command) = self.commands[first..].last_mut() {
                    command.output += &format!("{line}\n");
                }
                continue;
            };
            let mut text = start.split("  # ").next().unwrap_or(start).trim_end().to_owned();
            while ["\\", "|", "&&"].iter().any(|end| text.ends_with(end)) {
                text += &format!("\n{}", lines.next().ok_or("a command has no end")?);
            }
            if text.contains("<<'EOF'") || text.contains("<<EOF") {
                let document = lines.by_ref().take_while(|line| *line != "EOF").collect::<Vec<_>>().join("\n");
                if document.starts_with("apiVersion:") {
                    self.add_manifests(page, &document)?;
                }
                text += &format!("\n{document}\nEOF");
            }
            self.commands.push(Command {
                page: page.to_owned(),
                section: self.section.clone(),
                text,
                output: String::new(),
            });
        }
        Ok(())
    }
}

pub(crate) fn parse_documents(yaml: &str) -> Result<Vec<Value>> {
    yaml_serde::Deserializer::from_str(yaml).map(|document| Ok(Value::deserialize(document)?)).collect()
}

fn is_command(code: &str) -> bool {
    PROGRAMS.iter().any(|program| code.starts_with(program))
}

fn into_text(event: Event<'_>) -> Option<String> {
    if let Event::Text(text) = event { Some(text.into_string()) } else { None }
}
