//! `kubectl pgherd`. It reads statuses and asks the operator for changes. Only `move-in` reads Secrets. It deletes nothing but the copy that `look` makes.
//!
//! `diagnosis` judges a cluster and `screens` draws it; both are pure. `verbs` talks to the API server and the user.

mod api;
mod cli;
mod diagnosis;

mod error;
mod exec;
mod json;
mod objects;
mod operations;
mod progress;
mod request;
mod screens;
mod session;
mod terminal;
mod time;
mod verbs;
mod wait;

use clap::{CommandFactory, Parser};

use self::{
    cli::{Cli, Verb},
    error::{Error, Result},
    session::Session,
    verbs::{backup, check, completion, look, move_primary, psql, rebuild, report, restore, show, take_over},
};

/// Runs the command line of this process, and returns its exit code.
pub async fn run() -> i32 {
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(error) => {
            let words = std::env::args_os().map(|word| word.to_string_lossy().into_owned());
            terminal::warn(&cli::find_hint(&error, words).unwrap_or_else(|| error.exit()));
            return error.exit_code();
        }
    };
    run_call(cli).await
}

async fn run_call(cli: Cli) -> i32 {
    let mut session = None;
    let outcome = tokio::select! {
        // The handlers are installed before the work begins.
        biased;
        // A verb that only computes would never see a signal, and it leaves nothing to take back.
        Ok(error) = await_signal(), if !matches!(cli.verb, Some(Verb::Convert(_))) => Err(error),
        outcome = dispatch(&cli, &mut session) => outcome,
    };
    let error = match outcome {
        Ok(code) => return code,
        Err(error) => error,
    };
    terminal::warn(&error.to_string());
    if let Some(session) = session {
        if matches!(error, Error::Interrupted) {
            look::cancel_load(&session).await;
        }
        let left = session.take_back().await;
        session.explain_end(&error, left);
    }
    error.exit_code()
}

/// A cancelled job or a dropped ssh connection must not leave a request behind either.
#[cfg(unix)]
async fn await_signal() -> std::io::Result<Error> {
    use tokio::signal::unix::{SignalKind, signal};
    let (mut terminate, mut hangup) = (signal(SignalKind::terminate())?, signal(SignalKind::hangup())?);
    tokio::select! {
        outcome = tokio::signal::ctrl_c() => outcome.map(|()| Error::Interrupted),
        _ = terminate.recv() => Ok(Error::Interrupted),
        _ = hangup.recv() => Ok(Error::HungUp),
    }
}

#[cfg(not(unix))]
async fn await_signal() -> std::io::Result<Error> {
    tokio::signal::ctrl_c().await.map(|()| Error::Interrupted)
}

/// The session outlives the verb, so that a request can be taken back after Ctrl-C.
async fn dispatch(cli: &Cli, slot: &mut Option<Session>) -> Result<i32> {
    if cli.all_namespaces && !matches!(cli.verb, None | Some(Verb::List { .. })) {
        return Err(Error::WrongCall("-A only lists clusters. With a verb, write -n NAMESPACE.".to_owned()));
    }
    if cli.output.is_some() && matches!(cli.verb, Some(Verb::Psql { .. } | Verb::Completion | Verb::Version)) {
        let why = "This verb has no output for programs, so leave out -o. Options for psql go behind --.";
        return Err(Error::WrongCall(why.to_owned()));
    }
    let session = async move { Session::open(cli).await.map(move |session| &*Option::insert(slot, session)) };
    match &cli.verb {
        None => show::list(session.await?, cli.all_namespaces).await,
        Some(Verb::Status { cluster, watch: true }) => show::watch(session.await?, &cluster.name).await,
        Some(Verb::Status { cluster, .. }) => show::one(session.await?, &cluster.name, screens::status).await,
        Some(Verb::Explain(cluster)) => show::one(session.await?, &cluster.name, screens::explain).await,
        Some(Verb::Accept { change, word }) => verbs::accept::run(session.await?, change, word.as_deref()).await,
        Some(Verb::Check(call)) => check::run(session.await?, call).await,
        Some(Verb::Convert(call)) => verbs::convert::run(cli, call),
        Some(Verb::MoveIn(call)) => verbs::move_in::run(session.await?, call).await,
        Some(Verb::Report { cluster, file }) => report::run(session.await?, &cluster.name, file.as_deref()).await,
        Some(Verb::Psql { cluster, pod, arguments }) => {
            psql::run(session.await?, &cluster.name, pod.as_deref(), arguments).await
        }
        Some(Verb::Backup(change)) => backup::run(session.await?, change).await,
        Some(Verb::Switchover { change, pod: Some(pod), force: true }) => {
            move_primary::force(session.await?, change, pod).await
        }
        Some(Verb::Switchover { change, pod, .. }) => move_primary::run(session.await?, change, pod.as_deref()).await,
        Some(Verb::Rebuild { change, pod, delete_volumes }) => {
            rebuild::run(session.await?, change, pod, *delete_volumes).await
        }
        Some(Verb::Restore(call)) => match &call.database {
            Some(database) => look::restore_database(session.await?, call, database).await,
            None if call.overrides.partly || call.overrides.accept_differences => {
                Err(Error::WrongCall("--partly and --accept-differences go only with --database.".to_owned()))
            }
            None => restore::run(session.await?, call).await,
        },
        Some(Verb::Dumps(call)) => verbs::dumps::run(session.await?, call).await,
        Some(Verb::Look(call)) => look::run(session.await?, call).await,
        Some(Verb::Undo(call)) => look::run(session.await?, &call.to_look()?).await,
        Some(Verb::Backups(cluster)) => verbs::backups::run(session.await?, &cluster.name).await,
        Some(Verb::Top(call)) => verbs::top::run(session.await?, call).await,
        Some(Verb::History(cluster)) => verbs::history::run(session.await?, &cluster.name).await,
        Some(Verb::Compare { cluster, strict }) => verbs::compare::run(session.await?, &cluster.name, *strict).await,
        Some(Verb::MoveWrites(call)) => verbs::move_writes::run(session.await?, call).await,
        Some(Verb::ReplaceCa { change, finish }) => verbs::replace_ca::run(session.await?, change, *finish).await,
        Some(Verb::Restart(change)) => verbs::restart::run(session.await?, change).await,
        Some(Verb::TakeOver(call)) => take_over::run(session.await?, call).await,
        Some(Verb::List { all_namespaces }) => show::list(session.await?, cli.all_namespaces || *all_namespaces).await,
        Some(Verb::Version) => terminal::print(Cli::command().render_version().trim_end()).map(|()| error::DONE),
        Some(Verb::Completion) => completion::install(),
        Some(Verb::Complete { words }) => completion::complete(words).await,
    }
}
