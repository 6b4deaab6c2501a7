//! Reads the server's stderr and passes it on. It never holds the server up: while nobody takes the log, what does not fit into the queue
//! is dropped, and that is said afterwards.

use std::{
    io::Write,
    os::fd::AsFd,
    sync::{Arc, OnceLock, mpsc},
    thread,
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncReadExt},
    process::ChildStderr,
    sync::{OwnedSemaphorePermit, Semaphore},
    time::sleep,
};

use super::{LogWatch, json::render_json, parser::Parser, record::Record, repeats::Repeats};
use crate::base::os::enlarge_pipe;

/// Bytes that are read and passed on at once.
const PIECE: usize = 64 << 10;
/// So many bytes may wait for whoever reads the agent's stderr.
const QUEUE_BYTES: usize = 4 << 20;
/// The kernel holds this much while the agent is not scheduled.
const PIPE_BYTES: i32 = 1 << 20;
/// After a short piece, more is left to gather for this long. Waking two threads for each record would cost more than the record itself.
const GATHER: Duration = Duration::from_millis(2);

/// What is written for one piece.
#[derive(Debug)]
enum Output {
    Text(Vec<u8>),
    Json(Vec<Record>),
}

impl Output {
    fn count_bytes(&self) -> usize {
        let of_record =
            |it: &Record| it.further.iter().chain([&it.first]).map(|part| part.whole().len()).sum::<usize>();
        match self {
            Self::Text(bytes) => bytes.len(),
            Self::Json(records) => records.iter().map(of_record).sum(),
        }
    }

    fn render(self) -> Vec<u8> {
        match self {
            Self::Text(bytes) => bytes,
            Self::Json(records) => {
                let mut lines = Vec::new();
                if let Err(error) = records.iter().try_for_each(|record| render_json(record, &mut lines)) {
                    tracing::error!(%error, "failed to render PostgreSQL's log as JSON");
                }
                lines
            }
        }
    }
}

/// Each output holds its share of the queue until it has been written.
type Queued = (Output, OwnedSemaphorePermit);

#[derive(Clone)]
struct Queue {
    sender: mpsc::Sender<Queued>,
    room: Arc<Semaphore>,
}

impl Queue {
    fn new(bytes: usize) -> (Self, mpsc::Receiver<Queued>) {
        let (sender, receiver) = mpsc::channel();
        (Self { sender, room: Arc::new(Semaphore::new(bytes)) }, receiver)
    }

    /// False if the output does not fit.
    fn offer(&self, output: Output) -> bool {
        let share = u32::try_from(output.count_bytes()).ok();
        let permit = share.and_then(|share| Arc::clone(&self.room).try_acquire_many_owned(share).ok());
        share == Some(0) || permit.is_some_and(|permit| self.sender.send((output, permit)).is_ok())
    }
}

/// Follows a server's stderr until its last process has closed it.
pub fn follow(stderr: ChildStderr, watch: Arc<LogWatch>) {
    enlarge_pipe(stderr.as_fd(), PIPE_BYTES);
    drop(tokio::spawn(pass_on(stderr, watch, start_writer())));
}

async fn pass_on(mut stderr: impl AsyncRead + Unpin, watch: Arc<LogWatch>, queue: Queue) {
    let (mut piece, mut parser, mut repeats, mut dropped) = (vec![0; PIECE], Parser::default(), Repeats::default(), 0);
    while let Ok(length) = stderr.read(&mut piece).await {
        let (bytes, began_within_line) = (piece.get(..length).unwrap_or_default(), parser.is_within_line());
        let records = parser.feed(bytes, length < PIECE);
        records.iter().for_each(|record| watch.note(record));
        // Only a piece that is one whole record is left out, so nothing else is ever lost with it.
        let is_whole = !began_within_line && !parser.is_within_line() && length < PIECE;
        if matches!(records.as_slice(), [only] if is_whole && repeats.is_repeat(only)) {
            continue;
        }
        let is_json = watch.config.get().is_some_and(|config| config.borrow().logs_json);
        let choose = |bytes: &[u8], records| if is_json { Output::Json(records) } else { Output::Text(bytes.to_vec()) };
        if dropped > 0 {
            let text = format!(
                "\npgherd: {dropped} bytes of PostgreSQL's log were dropped, because the container's log was not read in time\n"
            );
            if queue.offer(choose(text.as_bytes(), Parser::default().feed(text.as_bytes(), true))) {
                dropped = 0;
            }
        }
        let output = choose(bytes, records);
        let size = output.count_bytes();
        if !queue.offer(output) {
            dropped += size;
        }
        match length {
            0 => return watch.clues.note_end(),
            PIECE => {}
            _ => sleep(GATHER).await,
        }
    }
}

/// The one thread that renders the log and writes to the agent's stderr. A write there can block for as long as it likes.
fn start_writer() -> Queue {
    static WRITER: OnceLock<Queue> = OnceLock::new();
    let start = || {
        let (queue, outputs) = Queue::new(QUEUE_BYTES);
        let write = move || {
            for (output, _share) in outputs {
                // There is no other place to report this failure.
                let _ = std::io::stderr().write_all(&output.render());
            }
        };
        if let Err(error) = thread::Builder::new().name("postgres-log".into()).spawn(write) {
            tracing::error!(error = %error, "PostgreSQL's log can't be passed on");
        }
        queue
    };
    WRITER.get_or_init(start).clone()
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::{super::repeats::WAITING, *};

    const CANCELLED: &str = "WARNING:  canceling wait for synchronous replication due to user request\n";

    /// Writes each text when the one before it has been read. Returns what the queue has taken.
    async fn pass(texts: &[String], pipe_bytes: usize, queue_bytes: usize) -> (String, Arc<LogWatch>) {
        let ((mut near, far), (queue, outputs)) = (tokio::io::duplex(pipe_bytes), Queue::new(queue_bytes));
        let watch = Arc::new(LogWatch::default());
        let task = tokio::spawn(pass_on(far, Arc::clone(&watch), queue));
        for text in texts {
            near.write_all(text.as_bytes()).await.unwrap();
            sleep(2 * GATHER).await;
        }
        drop(near);
        task.await.unwrap();
        (String::from_utf8(outputs.into_iter().flat_map(|(output, _)| output.render()).collect()).unwrap(), watch)
    }

    #[tokio::test(start_paused = true)]
    async fn pieces_are_passed_on_unchanged_and_records_are_put_together_across_them() {
        let text =
            format!("{CANCELLED}{}\nPANIC:  could not write: No space left on device\nno end", "x".repeat(9_000));
        let (passed, watch) = pass(std::slice::from_ref(&text), 7, QUEUE_BYTES).await;
        assert_eq!((passed, watch.cancelled_waits(), watch.disk_full()), (text, 1, true));
    }

    #[tokio::test(start_paused = true)]
    async fn a_log_that_nobody_takes_never_holds_the_server_up() {
        let (passed, watch) = pass(&vec![CANCELLED.to_owned(); 1_000], PIECE, CANCELLED.len()).await;
        assert_eq!((passed.as_str(), watch.cancelled_waits()), (CANCELLED, 1_000));
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_whole_record_that_names_the_same_segment_again_is_left_out() {
        let waits = |segment| format!("LOG:  {WAITING}0/{segment}000078\n");
        let ends = |position| format!("LOG:  invalid record length at 0/{position}: expected at least 24, got 0\n");
        let texts = [
            waits(3),
            waits(3),
            format!("ERROR:  other\n{}", waits(3)),
            waits(4),
            "10:00 ".to_owned(),
            waits(4),
            waits(4),
            ends(4_000_100),
            ends(4_000_900),
        ];
        let kept = [0, 2, 3, 4, 5, 7].map(|index| texts[index].as_str()).concat();
        assert_eq!(pass(&texts, PIECE, QUEUE_BYTES).await.0, kept);
    }
}
