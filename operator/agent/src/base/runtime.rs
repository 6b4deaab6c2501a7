//! The log and the threads that each of the agent's programs begins with.

use std::{fmt, time::Duration};

use serde_json::Value;
use tokio::runtime::Runtime;
use tracing::Event;
use tracing_subscriber::{
    Registry,
    fmt::{
        FmtContext, FormatEvent,
        format::{JsonFields, Writer},
    },
};

/// Idle threads take the agent's frequent file operations in turns. With tokio's ten seconds, none would ever end after a burst.
const IDLE_THREAD_TIMEOUT: Duration = Duration::from_secs(1);

/// JSON on stdout, from `info` on where RUST_LOG says nothing else.
pub fn start_log() {
    let format = tracing_subscriber::fmt().json().map_event_format(WithMessage).with_writer(std::io::stdout);
    let filter =
        tracing_subscriber::EnvFilter::try_from_default_env().unwrap_or_else(|_| "info,kube=warn,hyper=warn".into());
    let _ = format.with_env_filter(filter).try_init();
}

/// Repeats `fields.message` as `message`, where log collectors look for it. Filters that users wrote may still need the former.
struct WithMessage<F>(F);

impl<F: FormatEvent<Registry, JsonFields>> FormatEvent<Registry, JsonFields> for WithMessage<F> {
    fn format_event(
        &self,
        context: &FmtContext<'_, Registry, JsonFields>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut line = String::new();
        self.0.format_event(context, Writer::new(&mut line), event)?;
        let record: Value = serde_json::from_str(&line).unwrap_or_default();
        match (line.strip_suffix("}\n"), record.pointer("/fields/message")) {
            (Some(start), Some(message)) => writeln!(writer, "{start},\"message\":{message}}}"),
            _ => writer.write_str(&line),
        }
    }
}

pub(crate) fn build_runtime() -> std::io::Result<Runtime> {
    // Without the optimiser, futures need deeper stacks. Only the part in use takes memory.
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .thread_stack_size(8 << 20)
        .thread_keep_alive(IDLE_THREAD_TIMEOUT)
        .enable_all()
        .build()
}
