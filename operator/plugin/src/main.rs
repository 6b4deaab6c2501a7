//! The program `kubectl-pgherd`, which kubectl runs for `kubectl pgherd`.

#[tokio::main(flavor = "current_thread")]
async fn main() {
    // Returning would wait for a question that Ctrl-C left unanswered.
    std::process::exit(pgherd_plugin::run().await);
}
