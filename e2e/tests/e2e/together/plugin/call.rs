//! Runs the plugin through kubectl, without a terminal.

use std::process::Stdio;

use pgherd_e2e::{
    Result,
    cluster::PATIENCE,
    kubectl::{kubectl, run},
    wait::{Look, until},
};
use tokio::process::{Child, Command};

use crate::checks::claim;

/// A user who has one role in one namespace, and is named after it.
pub(crate) struct Plugin {
    namespace: String,
    role: &'static str,
}

impl Plugin {
    pub(crate) async fn with_role(namespace: &str, role: &'static str) -> Result<Self> {
        kubectl(namespace, &["create", "rolebinding", role, "--clusterrole", role, "--user", role]).await?;
        until("the role to hold", PATIENCE, async || {
            kubectl(namespace, &["get", "pgc", "--as", role]).await.map(Look::Done)
        })
        .await?;
        Ok(Self { namespace: namespace.to_owned(), role })
    }

    /// `line` is split at spaces, and not at tabs.
    pub(super) fn start(&self, line: &str) -> Result<Call> {
        let mut command = Command::new("kubectl");
        command.args(["pgherd", "-n", &self.namespace, "--as", self.role]).args(line.split(' '));
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        Ok(Call { line: line.to_owned(), child: command.spawn()? })
    }

    /// Waits until `explain` begins with this word, and returns the first command of its advice as a line for [`Self::expect`].
    pub(crate) async fn read_advice(&self, cluster: &str, word: &str) -> Result<String> {
        let text = until(&format!("explain to begin with {word}"), PATIENCE, async || {
            let output = self.start(&format!("explain {cluster}"))?.child.wait_with_output().await?;
            let text = String::from_utf8(output.stdout)?;
            Ok(if text.split_whitespace().nth(1) == Some(word) { Look::Done(text) } else { Look::NotYet(text) })
        })
        .await?;
        print!("$ kubectl pgherd explain {cluster}\n{text}");
        let command = text.split_once("  do: ").and_then(|(_, advice)| advice.split_once("kubectl ")?.1.lines().next());
        let command = command.ok_or("explain advises no command")?;
        // `start` adds the user's flags again.
        let own = [" -n ", " --namespace", " --as"].iter().filter_map(|flag| command.find(flag)).min();
        Ok(command[..own.unwrap_or(command.len())].trim_start_matches("pgherd ").to_owned())
    }

    pub(crate) async fn expect(&self, line: &str, exit_code: i32, words: &str) -> Result<()> {
        self.start(line)?.expect(exit_code, words).await
    }
}

pub(super) struct Call {
    line: String,
    pub child: Child,
}

impl Call {
    /// Sends Ctrl-C.
    pub(super) async fn interrupt(self, words: &str) -> Result<()> {
        run("sh", &["-c", &format!("kill -INT {}", self.child.id().ok_or("it has ended")?)], None).await?;
        self.expect(130, words).await
    }

    pub(super) async fn expect(self, exit_code: i32, words: &str) -> Result<()> {
        let Self { line, child } = self;
        let output =
            tokio::time::timeout(PATIENCE, child.wait_with_output()).await.map_err(|_| format!("{line} hangs"))??;
        let text = String::from_utf8([output.stdout, output.stderr].concat())?;
        print!("$ kubectl pgherd {line}\n{text}");
        claim(output.status.code() == Some(exit_code) && text.contains(words), || {
            format!("{line}: expected {exit_code} and {words:?}, got {} and {text:?}", output.status)
        })
    }
}
