//! `pgherd run`: carries out one request of the plugin in the primary's pod. The plugin starts it with `kubectl exec`.
//!
//! The runner plans first, and closes its sessions before it shows the plan. Once the user has agreed, it needs the plugin no more.
//! But it rolls back when its input ends, as after Ctrl-C. Only the load of a whole database goes on then.

pub mod messages;
pub mod record;
mod requests;
pub(crate) mod run;
#[cfg(unix)]
mod tunnel;

use std::{
    fs,
    io::{self, BufRead, Write},
    pin::pin,
    sync::{Arc, mpsc},
    thread,
};

use pgherd_core::agent_api::RunPhase;
use tokio::sync::{Notify, oneshot};

pub use self::run::Launch;
use self::{
    messages::{Message, PROCEED, Request},
    run::Run,
};
use crate::{database::Site, error::Error, take, undo};

/// Returns when the request is carried out or cancelled.
///
/// # Errors
/// The input, the output or the site's folder can't be used. Any other error goes to the plugin.
pub fn serve(
    site: &Site,
    launch: Launch<'_>,
    mut input: impl BufRead + Send + 'static,
    mut output: impl Write + Send + 'static,
) -> io::Result<()> {
    fs::create_dir_all(&site.folder)?;
    write_message(&mut output, &Message::Started)?;
    let request = input.by_ref().lines().next().transpose()?.map(|line| serde_json::from_str(&line));
    match request {
        None => Ok(()),
        #[cfg(unix)]
        Some(Ok(Request::Listen)) => tunnel::listen(site, input, output),
        #[cfg(unix)]
        Some(Ok(Request::Forward)) => tunnel::forward(site, input, output),
        Some(Ok(request)) => converse((site, launch), request, input, output),
        Some(Err(error)) => {
            let why =
                format!("the instance can't read this plugin's request ({error}). Use the plugin of its version.");
            write_message(&mut output, &Message::Failed(Error::Refused(why)))
        }
    }
}

/// The input and the output each get a thread, so that neither ever holds up a transaction.
fn converse(
    pod: (&Site, Launch<'_>),
    request: Request,
    input: impl BufRead + Send + 'static,
    mut output: impl Write + Send + 'static,
) -> io::Result<()> {
    let (consent, (while_open, input_ended)) = (Arc::new(Notify::new()), oneshot::channel::<()>());
    let giver = Arc::clone(&consent);
    thread::spawn(move || {
        input.lines().map_while(Result::ok).filter(|line| line == PROCEED).for_each(|_| giver.notify_one());
        drop(while_open);
    });
    let (plugin, messages) = mpsc::channel();
    let writer = thread::spawn(move || messages.iter().try_for_each(|message| write_message(&mut output, &message)));

    let prefix = if matches!(request, Request::Take { .. }) { take::PREFIX } else { undo::PREFIX };
    let run = Run::new(pod, prefix, plugin, &consent);
    // Handing each row to another thread would cost more than a second thread gains. The sessions close with the runtime.
    let outcome = tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let mut work = pin!(requests::carry_out(&run, request));
        tokio::select! {
            biased;
            _ = input_ended => if run.can_be_cancelled() { None } else { Some(work.await) },
            outcome = &mut work => Some(outcome),
        }
    });
    // A commit has ended the record already.
    run.end_record(if outcome.is_some() { RunPhase::Failed } else { RunPhase::Cancelled });
    outcome.into_iter().for_each(|outcome| run.send(outcome.map_or_else(Message::Failed, Message::Answer)));
    drop(run);
    writer.join().map_err(|_| io::Error::other("the thread that answers the plugin has panicked"))?
}

fn write_message(output: &mut impl Write, message: &Message) -> io::Result<()> {
    output.write_all(&[serde_json::to_vec(message)?, vec![b'\n']].concat())?;
    output.flush()
}
