//! Reads the advice from the real output of `kubectl pgherd explain`, and runs its commands.
//!
//! docs/developers/advice.md lists which test follows the advice for which word.

use tokio::process::Command;

use crate::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::run,
    wait::{Polled, until},
};

/// These may appear only behind [`LAST_RESORT`].
const LOSING: [&str; 5] = ["pg_resetwal", "--force", "--in-place", "--delete-volumes", "delete pvc"];
const LAST_RESORT: &str = "Last resort";

/// The advice for the first trouble that `explain` shows.
pub struct Advice {
    text: String,
    last_resort: Option<String>,
}

impl Advice {
    /// Waits until `explain` begins with `word` and gives advice for it. That advice must contain `expected`.
    ///
    /// # Errors
    /// It was not so in time, or a command that loses data is advised without being marked as the last resort.
    pub async fn read(cluster: &Cluster, word: &str, expected: &str) -> Result<Self> {
        let (advice, screen) =
            until(&format!("explain to begin with {word}, and advise {expected:?}"), TIMEOUT, async || {
                // The exit code is not 0 during an outage.
                let mut explain = Command::new("kubectl");
                let output =
                    explain.args(["pgherd", "explain", &cluster.name, "-n", &cluster.namespace]).output().await?;
                let screen = String::from_utf8([output.stdout, output.stderr].concat())?;
                Ok(match Self::parse(&screen, word).filter(|advice| advice.text.contains(expected)) {
                    Some(advice) => Polled::Done((advice, screen)),
                    None => Polled::NotYet(screen),
                })
            })
            .await?;
        print!("$ kubectl pgherd explain {}\n{screen}", cluster.name);
        let harmless = screen.split(LAST_RESORT).next().unwrap_or_default();
        let mut advised = harmless.lines().filter(|line| line.starts_with("  do: "));
        match advised.find(|line| LOSING.iter().any(|words| line.contains(words))) {
            Some(line) => Err(format!("this advice can lose data, but is no last resort: {line}").into()),
            None => Ok(advice),
        }
    }

    fn parse(screen: &str, word: &str) -> Option<Self> {
        let mut lines = screen.lines();
        lines.next().filter(|title| title.split_whitespace().nth(1) == Some(word))?;
        let text = lines.take_while(|line| line.starts_with(' ')).find_map(|line| line.strip_prefix("  do: "))?;
        let last_resort =
            screen.split_once(LAST_RESORT).and_then(|(_, rest)| rest.split_once("  do: ")?.1.lines().next());
        Some(Self { text: text.to_owned(), last_resort: last_resort.map(str::to_owned) })
    }

    /// The advice that can lose data.
    ///
    /// # Errors
    /// `explain` has shown none.
    pub fn last_resort(self) -> Result<Self> {
        Ok(Self { text: self.last_resort.ok_or("explain shows no last resort")?, last_resort: None })
    }

    /// Whether the advice mentions this object.
    #[must_use]
    pub fn names(&self, name: &str) -> bool {
        self.text.split_whitespace().any(|word| word == name)
    }

    /// Runs the first command of the advice with more flags, and returns its output.
    ///
    /// # Errors
    /// The advice has no command, or the command failed.
    pub async fn follow(&self, flags: &[&str]) -> Result<String> {
        let (_, rest) = self.text.split_once("kubectl ").ok_or_else(|| format!("no command in {:?}", self.text))?;
        let command = rest.split(';').next().unwrap_or_default();
        let arguments: Vec<_> = command.split_whitespace().chain(flags.iter().copied()).collect();
        println!("$ kubectl {}", arguments.join(" "));
        run("kubectl", &arguments, None).await
    }

    /// Runs a command that only shows something, until it shows `cause`. It may exit with an error because of that cause.
    ///
    /// # Errors
    /// It did not show the cause in time.
    pub async fn expect_cause(&self, cause: &str) -> Result<()> {
        until(&format!("the advised command to show {cause:?}"), TIMEOUT, async || {
            let output = self.follow(&[]).await.unwrap_or_else(|error| error.to_string());
            Ok(if output.contains(cause) { Polled::Done(()) } else { Polled::NotYet(output) })
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_advice_of_the_first_trouble_counts() {
        let screen = "~ FailingOver\n  c-0 is replaced\n! VolumeFull\n  c-0 is full\n  do: give it room\n";
        assert!(Advice::parse(screen, "FailingOver").is_none());
        assert!(Advice::parse(screen, "VolumeFull").is_none());
        let advice = Advice::parse(screen.split_once("replaced\n").unwrap().1, "VolumeFull").unwrap();
        assert_eq!(advice.text, "give it room");
    }
}
