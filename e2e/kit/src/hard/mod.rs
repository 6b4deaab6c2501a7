//! One set of databases that are hard to copy, for each way in which pgherd loads a database. The scripts are read when a test runs, so a
//! new case needs no compiler. `README.md` in this folder says how to write one.

mod client;
mod description;
mod header;

use std::{
    env, fs, io,
    ops::Range,
    path::{Path, PathBuf},
};

use self::header::Header;
pub use self::{
    client::{build_connection, psql},
    description::Description,
    header::Way,
};
use crate::realistic::Clients;

const SEEDS: Range<u32> = 1..4;
/// So many differences of one case are shown.
const SHOWN: usize = 20;

/// A way to build one database. All cases fit into one server.
#[derive(Clone, Debug)]
pub struct Case {
    pub name: String,
    pub database: String,
    script: PathBuf,
    seed: u32,
    header: Header,
}

/// The cases that `server` can hold. `PGHERD_CASES=casts,random` chooses those whose names begin so, and `PGHERD_SEEDS=7..9` the seeds.
pub async fn list_cases(server: &impl Clients) -> io::Result<Vec<Case>> {
    let version = psql(server, "postgres", "SELECT current_setting('server_version_num')::int / 10000").await?;
    let version = version.parse().map_err(io::Error::other)?;
    let chosen = env::var("PGHERD_CASES").unwrap_or_default();
    let mut cases = Vec::new();
    for entry in fs::read_dir(locate("cases"))? {
        for case in Case::read(&entry?.path(), version)? {
            if chosen.split(',').any(|start| case.name.starts_with(start)) && case.fits(server, version).await? {
                cases.push(case);
            }
        }
    }
    if cases.is_empty() {
        return Err(io::Error::other(format!("PGHERD_CASES={chosen} chooses no case that this server can hold")));
    }
    cases.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(cases)
}

impl Case {
    fn read(script: &Path, version: u32) -> io::Result<Vec<Self>> {
        let header = Header::parse(&fs::read_to_string(script)?, version)
            .map_err(|line| io::Error::other(format!("{} has the unknown line {line}", script.display())))?;
        let stem = script.file_stem().unwrap().to_string_lossy();
        let build = |name: String, seed| {
            let database = header.find("database").unwrap_or(&name).to_owned();
            Self { name, database, script: script.to_owned(), seed, header: header.clone() }
        };
        Ok(match header.find("seeded") {
            Some(_) => read_seeds().map(|seed| build(format!("{stem}_{seed}"), seed)).collect(),
            None => vec![build(stem.to_string(), 0)],
        })
    }

    async fn fits(&self, server: &impl Clients, version: u32) -> io::Result<bool> {
        if self.header.find("since").is_some_and(|lowest| version < lowest.parse().unwrap()) {
            return Ok(false);
        }
        match self.header.find("if") {
            Some(query) => Ok(psql(server, "postgres", query).await? == "t"),
            None => Ok(true),
        }
    }

    /// Gives a server what the case needs outside its database. [`Self::build`] does that too.
    pub async fn prepare(&self, server: &impl Clients) -> io::Result<()> {
        let Some(script) = self.header.find("server") else { return Ok(()) };
        let folder = locate("").to_string_lossy().replace('\'', "''");
        psql(server, "postgres", &format!("\\set folder '{folder}'\n{script}")).await.map(drop)
    }

    /// Creates the database, and the roles that the server still lacks.
    pub async fn build(&self, server: &impl Clients) -> io::Result<()> {
        self.prepare(server).await?;
        let variables = [
            format!("--set=database={}", self.database),
            format!("--set=options={}", self.header.find("options").unwrap_or("ENCODING UTF8")),
            format!("--set=seed={}", self.seed),
        ];
        client::run_file(server, "postgres", &locate("begin.sql"), &variables).await?;
        client::run_file(server, &self.database, &self.script, &variables).await.map(drop)
    }

    /// Does on the live server what happens between the moment of the copy and the database restore or the drop, such as dropping a role.
    pub async fn run_later(&self, server: &impl Clients) -> io::Result<()> {
        match self.header.find("later") {
            Some(script) => psql(server, &self.database, script).await.map(drop),
            None => Ok(()),
        }
    }

    /// Writes the same rows again, so that a migration has to replicate them too.
    pub async fn rewrite_rows(&self, server: &impl Clients) -> io::Result<()> {
        client::run_file(server, &self.database, &locate("rewrite.sql"), &[]).await.map(drop)
    }

    pub async fn drop_database(&self, server: &impl Clients) -> io::Result<()> {
        let name = self.database.replace('"', "\"\"");
        let script = format!("ALTER DATABASE \"{name}\" IS_TEMPLATE false; DROP DATABASE \"{name}\" WITH (FORCE)");
        psql(server, "postgres", &script).await.map(drop)
    }

    pub async fn describe(&self, server: &impl Clients) -> io::Result<Description> {
        Description::read(server, &self.database).await
    }

    /// False if the case says why it is not for this way.
    pub fn applies_to(&self, way: Way) -> bool {
        self.header.list("except", way).next().is_none()
    }

    /// The words that a refusal has. If there are none, this way must not refuse the case.
    pub fn list_refusal_words(&self, way: Way) -> Vec<&str> {
        self.header.list("refusal", way).collect()
    }

    pub fn accepts_refusal(&self, way: Way, message: &str) -> bool {
        let words = self.list_refusal_words(way);
        !words.is_empty() && words.iter().all(|words| message.contains(words))
    }

    /// Does what the refusal asks for, after which the way must work. False if the case has no remedy.
    pub async fn apply_remedy(&self, way: Way, server: &impl Clients) -> io::Result<bool> {
        let script = self.header.list("remedy", way).collect::<Vec<_>>().join("\n");
        if !script.is_empty() {
            psql(server, if way == Way::Migration { &self.database } else { "postgres" }, &script).await?;
        }
        Ok(!script.is_empty())
    }

    /// The words with which this way must name what it does not bring back.
    pub fn list_named(&self, way: Way) -> Vec<&str> {
        self.header.list("names", way).collect()
    }

    /// The differences that the case does not expect of this way. Empty if the database has come back.
    pub fn list_differences(&self, way: Way, before: &Description, after: &Description) -> Vec<String> {
        let mut differences = before.compare(after);
        differences.retain(|text| !self.header.list("differs", way).any(|words| text.contains(words)));
        if differences.len() > SHOWN {
            let more = differences.split_off(SHOWN).len();
            differences.push(format!("and {more} more"));
        }
        differences
    }
}

fn locate(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src/hard").join(name)
}

fn read_seeds() -> Range<u32> {
    let Ok(text) = env::var("PGHERD_SEEDS") else { return SEEDS };
    let (first, end) = text.split_once("..").expect("PGHERD_SEEDS must be a range such as 7..9");
    first.parse().unwrap()..end.parse().unwrap()
}
