//! `muster dev`: an interactive demo cluster of real agents.
//!
//! A single loop waits for an input (a typed line, a watcher's report, a signal or a tick), applies
//! it to the [`Cluster`], and updates the display.

mod children;
mod cluster;
mod commands;
mod demo;
mod event_log;
mod janitor;
mod plain;
mod screen;
mod signals;
mod watchers;

use std::io::{self, BufRead, IsTerminal};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use clap::Args;
use crossterm::event::Event;
use smol::channel::{Receiver, Sender, bounded};
use smol::stream::StreamExt;
use smol::{LocalExecutor, Timer};
use tempfile::TempDir;

use self::children::Setup;
use self::cluster::Cluster;
use self::event_log::EventLog;
use self::janitor::Janitor;
use self::plain::Plain;
use self::screen::{Screen, Typed};
use self::watchers::{Report, Source};
use crate::cli::output::table::{Cell, Style, Table};

pub(crate) use self::demo::{DEMO, DemoArgs, serve as serve_demo};
pub(crate) use self::janitor::{JANITOR, JanitorArgs, clean_up};

/// The interval for polling what no watcher reports, such as stopped processes, and for redrawing.
const TICK: Duration = Duration::from_millis(100);

/// The capacity of the input queue. Watchers wait while it is full.
const INPUT_QUEUE: usize = 1024;

/// The maximum length of a UNIX socket path without its terminating NUL; see unix(7).
const MAX_SOCKET_PATH: usize = 107;

const EXAMPLES: &str = "\
The agents listen on loopback and keep their files in one temporary directory. The agents and the
directory are removed when this command exits, even after `kill -9`.

Commands at the prompt: kill n3, leave n3, pause n3, resume n3, restart n3, add, help, quit. The
table shows each agent's PID and socket, so you can also kill or query it from another terminal.

The first three agents have an endpoint of the demo service `web`, and all agents serve DNS. Copy
the `dig` command from the screen, type `kill web2`, and run it again. `restart web2` undoes that.
Open the address of the web page in a browser to watch the cluster.

Examples:
  muster dev
  muster dev --members 9
  muster dev --preset lan               use the slower production timings
  muster dev -- --period 500ms --suspicion 200ms";

/// Arguments of `muster dev`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct DevArgs {
    /// Number of agents to start
    #[arg(
        long, short = 'n', default_value_t = 5, value_name = "N",
        value_parser = clap::value_parser!(u16).range(1..=200)
    )]
    members: u16,

    /// Preset for the protocol settings
    #[arg(long, default_value = "local", value_parser = ["lan", "wan", "local", "fast"])]
    preset: String,

    /// Name of the cluster
    #[arg(long, default_value = "dev", value_name = "NAME")]
    cluster: String,

    /// Additional arguments for every `muster agent`
    #[arg(last = true, value_name = "AGENT-ARGUMENTS")]
    agent_arguments: Vec<String>,
}

/// An error in starting or displaying the local cluster. Everything has been cleaned up.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DevError {
    /// The temporary directory could not be created or removed.
    #[error("cannot create or remove a temporary directory at {}: {error}", .folder.display())]
    Folder { folder: PathBuf, error: io::Error },
    /// A process did not start.
    #[error("cannot start {what}: {error}")]
    Start {
        /// A description of the process.
        what: String,
        error: io::Error,
    },
    /// The signal handlers could not be installed.
    #[error("cannot install signal handlers: {0}")]
    Signals(io::Error),
    /// Standard output cannot be written.
    #[error("cannot write to standard output: {0}")]
    Output(io::Error),
}

/// An input of the main loop.
#[derive(Debug)]
enum Input {
    /// A line from standard input, when it is not a terminal.
    Line(String),
    /// A key was pressed, or the terminal was resized.
    Terminal(Event),
    /// A report from a watcher.
    Report(Source, Report),
    /// The [`TICK`] timer fired.
    Tick,
    /// Stop the cluster and exit.
    Quit,
}

/// The contents of the display, for both the terminal and plain output.
#[derive(Debug)]
struct Frame<'a> {
    title: Vec<Cell>,
    table: Table,
    hints: Vec<Vec<Cell>>,
    /// Whether an agent has yet to start. The hints are incomplete until then.
    is_starting: bool,
    event_log: &'a EventLog,
}

/// Runs a local cluster until the user quits.
pub(crate) fn run(args: &DevArgs) -> Result<(), DevError> {
    let executor = Rc::new(LocalExecutor::new());
    // The agents must be spawned from this thread, which lives until the end: see `Child::start`.
    smol::block_on(executor.run(run_cluster(&executor, args)))
}

async fn run_cluster(
    executor: &Rc<LocalExecutor<'static>>,
    args: &DevArgs,
) -> Result<(), DevError> {
    let program = std::env::current_exe().map_err(|error| DevError::Start {
        what: "an agent".to_owned(),
        error,
    })?;
    let (inputs, incoming) = bounded(INPUT_QUEUE);
    signals::forward(executor, inputs.clone()).map_err(DevError::Signals)?;
    let folder = make_folder()?;
    let janitor = Janitor::start(&program, folder.path()).map_err(|error| DevError::Start {
        what: "the cleanup process".to_owned(),
        error,
    })?;
    let setup = Setup {
        program,
        folder: folder.path().to_owned(),
        arguments: agent_arguments(args),
    };
    let mut cluster = Cluster::new(setup, Rc::clone(executor), inputs.clone());
    let result = show_until_end(&mut cluster, usize::from(args.members), inputs, incoming).await;
    let count = cluster.stop();
    let place = folder.path().display().to_string();
    let removed = folder.close().map_err(|error| DevError::Folder {
        folder: place.into(),
        error,
    });
    janitor.dismiss();
    result.and(removed)?;
    let summary = format!("Stopped {count} agents and removed their directory.");
    // The cleanup has succeeded, even if this line cannot be written.
    crate::cli::output::print_line(summary).or(Ok(()))
}

async fn show_until_end(
    cluster: &mut Cluster,
    members: usize,
    inputs: Sender<Input>,
    incoming: Receiver<Input>,
) -> Result<(), DevError> {
    let mut display = Output::begin(inputs).map_err(DevError::Output)?;
    for _ in 0..members {
        cluster.add();
    }
    cluster.start_waiting()?;
    let mut ticks = Timer::interval(TICK);
    loop {
        display.refresh(cluster).map_err(DevError::Output)?;
        // Poll the tick first, so that a flood of reports cannot starve it.
        let tick = async { Ok(ticks.next().await.map_or(Input::Quit, |_| Input::Tick)) };
        let first = smol::future::or(tick, incoming.recv()).await;
        let mut next = first.ok();
        // Apply all queued inputs before drawing.
        while let Some(input) = next {
            if display.apply(input, cluster)? {
                return display.refresh(cluster).map_err(DevError::Output);
            }
            next = incoming.try_recv().ok();
        }
    }
}

/// The display: full screen on a terminal, otherwise plain lines.
enum Output {
    Screen(Screen),
    Plain(Plain),
}

impl Output {
    fn begin(inputs: Sender<Input>) -> io::Result<Output> {
        if io::stdin().is_terminal() && io::stdout().is_terminal() {
            let screen = Screen::take()?;
            std::thread::spawn(move || read_terminal(&inputs));
            return Ok(Output::Screen(screen));
        }
        std::thread::spawn(move || read_lines(&inputs));
        Ok(Output::Plain(Plain::new()))
    }

    fn refresh(&mut self, cluster: &mut Cluster) -> io::Result<()> {
        let news: Vec<String> = cluster
            .event_log
            .news()
            .iter()
            .map(|line| Style::PLAIN.line(line))
            .collect();
        match self {
            Output::Screen(screen) => screen.draw(&cluster.frame()),
            Output::Plain(plain) => plain.show(&cluster.frame(), &news),
        }
    }

    /// Applies an input. Returns true if the program should exit.
    fn apply(&mut self, input: Input, cluster: &mut Cluster) -> Result<bool, DevError> {
        match input {
            Input::Quit => return Ok(true),
            Input::Line(line) => return Ok(cluster.execute(&line)),
            Input::Report(source, report) => cluster.report(source, report)?,
            Input::Tick => cluster.poll_processes()?,
            Input::Terminal(event) => {
                let Output::Screen(screen) = self else {
                    return Ok(false);
                };
                match screen.handle(&event) {
                    Typed::Nothing => {}
                    Typed::Quit => return Ok(true),
                    Typed::Line(line) => return Ok(cluster.execute(&line)),
                }
            }
        }
        Ok(false)
    }
}

fn read_terminal(inputs: &Sender<Input>) {
    while let Ok(event) = crossterm::event::read() {
        if inputs.send_blocking(Input::Terminal(event)).is_err() {
            return;
        }
    }
    // The terminal is gone.
    let _ = inputs.send_blocking(Input::Quit);
}

/// Forwards lines from standard input. End of file does not stop the cluster, which may be running
/// in the background of a script.
fn read_lines(inputs: &Sender<Input>) {
    for line in io::stdin().lock().lines().map_while(Result::ok) {
        if inputs.send_blocking(Input::Line(line)).is_err() {
            return;
        }
    }
}

fn agent_arguments(args: &DevArgs) -> Vec<String> {
    let mut arguments = vec![
        format!("--cluster={}", args.cluster),
        format!("--preset={}", args.preset),
    ];
    arguments.extend(args.agent_arguments.iter().cloned());
    arguments
}

/// Creates a private directory whose path is short enough for the sockets in it.
fn make_folder() -> Result<TempDir, DevError> {
    let wanted = std::env::temp_dir();
    let longest = "/muster-dev-123456/n9999.sock".len();
    let fits = wanted.as_os_str().len() + longest <= MAX_SOCKET_PATH;
    let place = if fits {
        wanted.as_path()
    } else {
        Path::new("/tmp")
    };
    tempfile::Builder::new()
        .prefix("muster-dev-")
        .tempdir_in(place)
        .map_err(|error| DevError::Folder {
            folder: place.to_owned(),
            error,
        })
}
