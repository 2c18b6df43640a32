//! The actions of operators, clients and faults.

/// One action. A list of numbers selects nodes, starting with 0 for `a`.
///
/// Texts can contain these placeholders:
///
/// | Placeholder | Value |
/// |---|---|
/// | `$DIR` | A directory that all nodes share |
/// | `$BACKEND` | The address of an HTTP server, which answers 200 until a [`Step::Respond`] |
/// | `$UNUSED`, `$UNUSED_PORT` | An address at which nothing listens, unless the configuration says so |
/// | `$LISTEN` | The listen address of the node itself |
/// | `$LISTEN_B` | The listen address of node `b` |
/// | `$GOSSIP_A`, `$GOSSIP_B`, `$GOSSIP_C` | The advertised gossip address of a node |
/// | `$KEY`, `$OTHER_KEY` | Two gossip keys |
#[derive(Clone, Copy, Debug)]
pub enum Step {
    /// Replaces a text in the configuration files.
    Edit(&'static [usize], &'static str, &'static str),
    /// Sets or removes an environment variable for the next start.
    Variable(&'static [usize], &'static str, Option<&'static str>),
    /// Writes a file in `$DIR` by renaming another one, and creates its directory.
    Write(&'static str, fn() -> String),
    /// Removes the files and directories in `$DIR` whose names contain this text.
    Remove(&'static str),
    /// Appends a comment to the configuration file of node `a`, in place, until the node reports the finding.
    KeepAppending,
    /// Sends SIGHUP, and waits for the outcome.
    Reload(&'static [usize]),
    /// Restarts the nodes gracefully, one after the other.
    Restart(&'static [usize]),
    /// Starts a stopped node, and does not wait for it.
    Start(usize),
    /// Stops a node gracefully, and waits for it.
    Stop(usize),
    /// Sends SIGTERM. The node no longer counts as a member.
    Terminate(usize),
    /// Sends SIGKILL.
    Kill(usize),
    /// Sends SIGSTOP.
    Pause(usize),
    /// Sends SIGCONT.
    Resume(usize),
    /// Runs a `weir` command against node `a`. It must succeed. A `+` stands for a space within an argument.
    Weir(&'static str),

    /// Sends a number of requests with these header lines to each node. Their paths are `/0`, `/1` and so on.
    Send(&'static [usize], usize, &'static str),
    /// Sends one request for this path, without the first slash, to the check API at `$UNUSED`. It must be admitted.
    Call(&'static str),
    /// Posts each of these bodies to `/json` at `$UNUSED`, for a number of rounds.
    Post(usize, &'static [&'static str]),
    /// Keeps a number of connections to node `a` open, each with an incomplete request of about this many bytes.
    Hold(usize, usize),
    /// Sets the status of the backend's responses, their further header lines, and their body.
    Respond(u16, &'static str, &'static str),
    /// Delays the backend's responses by this many milliseconds.
    DelayResponses(u64),

    /// Drops all datagrams between these nodes and the others.
    Partition(&'static [usize]),
    /// Delays all datagrams by this many milliseconds.
    Latency(u64),
    /// Drops datagrams of more than this many bytes.
    PathMtu(usize),
    /// Sets the offset of a node's clock, in seconds.
    Clock(usize, i64),

    /// Waits until all running nodes are ready, know each other and have no findings.
    AwaitHealthy,
    /// Waits until node `a` reports this code, or a problem with these words.
    AwaitFinding(&'static str),
    /// Waits until the log of node `a` contains this text.
    AwaitLog(&'static str),
    /// Waits for the start of the next window of this many seconds.
    AwaitWindow(u64),
    /// Waits for the next hour if this one is about to end, so that an hourly window outlasts the next steps.
    AvoidFullHour,
    /// Advances all clocks by the seconds for which the finding says that it lingers, and waits until it has cleared.
    Linger(i64),
}

impl Step {
    pub(super) fn changes_clocks(&self) -> bool {
        matches!(self, Self::Clock(..) | Self::Linger(_))
    }

    pub(super) fn impairs_gossip(&self) -> bool {
        matches!(self, Self::Partition(_) | Self::Latency(_) | Self::PathMtu(_))
    }
}
