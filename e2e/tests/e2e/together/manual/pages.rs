//! Takes the manifests and commands out of README.md and docs/.

use std::fs;

use pgherd_e2e::{Result, kubectl::root};
use serde_json::Value;

/// Pages without instructions for users.
const LEFT_OUT: [&str; 5] = ["api.md", "architecture.md", "backup-format.md", "benchmarks.md", "decisions.md"];
/// An indented line that begins with another word is output, or part of a script.
const PROGRAMS: [&str; 12] =
    ["age-keygen", "cargo", "docker", "helm", "kubectl", "make", "mc", "pg_", "pgherd ", "psql", "velero", "while"];

/// Each entry has the name of its page.
#[derive(Default)]
pub(super) struct Manual {
    pub(super) manifests: Vec<(String, Value)>,
    pub(super) commands: Vec<(String, String)>,
}

impl Manual {
    pub(super) fn read() -> Result<Self> {
        let mut paths = vec![root().join("README.md")];
        for entry in fs::read_dir(root().join("docs"))? {
            paths.push(entry?.path());
        }
        paths.sort();
        let mut manual = Self::default();
        for path in paths {
            let page = path.file_name().unwrap_or_default().to_string_lossy();
            if page.ends_with(".md") && !LEFT_OUT.contains(&&*page) {
                manual.add(&page, &fs::read_to_string(&path)?).map_err(|error| format!("{page}: {error}"))?;
            }
        }
        Ok(manual)
    }

    fn add(&mut self, page: &str, text: &str) -> Result<()> {
        for yaml in text.split("```").skip(1).step_by(2).filter_map(|block| block.strip_prefix("yaml")) {
            self.manifests.push((page.to_owned(), yaml_serde::from_str(yaml)?));
        }
        let prose = text.split("```").step_by(2).collect::<String>().replace("\\\n", "");
        for command in prose.lines().flat_map(find_commands) {
            let command = command.split(" # ").next().unwrap_or(command).trim();
            if !self.commands.iter().any(|(_, known)| known == command) {
                self.commands.push((page.to_owned(), command.to_owned()));
            }
        }
        Ok(())
    }

    /// The first manifest of a page that has the field at this JSON pointer.
    pub(super) fn manifest(&self, page: &str, field: &str) -> Result<Value> {
        let found = self.manifests.iter().find(|(of, manifest)| of == page && manifest.pointer(field).is_some());
        Ok(found.ok_or_else(|| format!("{page} has no manifest with {field}"))?.1.clone())
    }

    /// Removes the first command that has these words.
    pub(super) fn take_command(&mut self, words: &str) -> Result<String> {
        let index = self.commands.iter().position(|(_, command)| command.contains(words));
        Ok(self.commands.remove(index.ok_or_else(|| format!("the manual has no command with {words}"))?).1)
    }
}

/// In a sentence, two words such as `kubectl scale` only name a command.
fn find_commands(line: &str) -> Vec<&str> {
    let code: Vec<&str> = match line.strip_prefix("    ") {
        Some(code) => vec![code],
        None => line.split('`').skip(1).step_by(2).filter(|code| code.split(' ').count() > 2).collect(),
    };
    code.into_iter().filter(|code| PROGRAMS.iter().any(|program| code.starts_with(program))).collect()
}
