use std::io::{BufRead as _, BufReader};
use std::os::unix::net::UnixStream;
use std::sync::Mutex;

use super::writer::BATCH_BYTES;
use super::*;

const OPTIONS: OutputOptions = OutputOptions::new("the test");
const TIMEOUT: Duration = Duration::from_secs(60);

/// A fake disk: its contents, and its capacity in bytes.
#[derive(Clone)]
struct FakeDisk(Arc<Mutex<(Vec<u8>, usize)>>);

impl FakeDisk {
    fn new(capacity: usize) -> Self {
        Self(Arc::new(Mutex::new((Vec::new(), capacity))))
    }

    fn written_text(&self) -> String {
        String::from_utf8(self.0.lock().unwrap().0.clone()).unwrap()
    }
}

impl Write for FakeDisk {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // Anything else could be interleaved with the output of other writers.
        assert!(bytes.len() <= BATCH_BYTES && bytes.ends_with(b"\n"));
        let (contents, capacity) = &mut *self.0.lock().unwrap();
        match bytes.len().min(*capacity - contents.len()) {
            0 => Err(io::ErrorKind::StorageFull.into()),
            fitting => contents.write(&bytes[..fitting]),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn write_line(output: &QueuedOutput, line: &str) {
    output.send(line.into());
    output.flush(TIMEOUT);
}

#[test]
fn a_working_destination_gets_every_line_in_order() {
    let disk = FakeDisk::new(usize::MAX);
    let output = QueuedOutput::start(OPTIONS, disk.clone()).unwrap();
    let lines: Vec<_> = (0..50_000).map(|number| format!("line {number}\n")).collect();
    lines.iter().for_each(|line| output.send(line.as_str().into()));
    output.flush(TIMEOUT);
    assert!(disk.written_text() == lines.concat());
}

#[test]
fn with_a_stalled_reader_each_line_is_either_written_later_or_counted() {
    const LINES: u64 = 20_000;
    for is_nonblocking in [false, true] {
        let (reader, writer) = UnixStream::pair().unwrap();
        writer.set_nonblocking(is_nonblocking).unwrap();
        let options = OutputOptions {
            queued_lines_max: 5_000,
            ..OPTIONS
        };
        let output = QueuedOutput::start(options, writer).unwrap();
        (0..LINES).for_each(|number| output.send(format!("{number:0999}\n").into()));
        output.flush(Duration::from_millis(20));
        let dropped = output.dropped_lines().load(Relaxed);
        drop(output);
        let lines = BufReader::new(reader).lines();
        let numbers: Vec<u64> = lines.map(|line| line.unwrap().parse().unwrap()).collect();
        assert!(numbers.is_sorted() && numbers.len() >= 5_000 && dropped > 0);
        assert_eq!(numbers.len() as u64 + dropped, LINES);
    }
}

#[test]
fn lines_for_a_closed_reader_are_counted() {
    let (_, writer) = io::pipe().unwrap();
    let output = QueuedOutput::start(OPTIONS, writer).unwrap();
    write_line(&output, "one\n");
    write_line(&output, "two\nthree\n");
    assert_eq!(output.dropped_lines().load(Relaxed), 3);
}

#[test]
fn a_line_that_a_full_disk_cuts_short_does_not_corrupt_the_next() {
    let disk = FakeDisk::new(6);
    let output = QueuedOutput::start(OPTIONS, disk.clone()).unwrap();
    write_line(&output, "one\ntwo\n");
    write_line(&output, "three\n");
    disk.0.lock().unwrap().1 = 100;
    write_line(&output, "four\n");
    assert_eq!(disk.written_text(), "one\ntw\nfour\n");
    assert_eq!(output.dropped_lines().load(Relaxed), 2);
}

#[test]
fn a_failed_reopening_keeps_the_previous_destination() {
    let [old, new] = [100; 2].map(FakeDisk::new);
    let results = Mutex::new(vec![Ok(new.clone()), Err(io::ErrorKind::NotFound.into())]);
    let output =
        QueuedOutput::start_reopenable(OPTIONS, old.clone(), move || results.lock().unwrap().pop()).unwrap();
    for line in ["one\n", "two\n"] {
        output.reopen();
        write_line(&output, line);
    }
    assert_eq!([old.written_text(), new.written_text()], ["one\n", "two\n"]);
}

#[test]
fn reopening_replaces_a_stalled_pipe() {
    let [(_stalled, old), (reader, new)] = [(); 2].map(|()| UnixStream::pair().unwrap());
    old.set_nonblocking(true).unwrap();
    while (&old).write(b"\n").is_ok() {}
    let output = QueuedOutput::start_reopenable(OPTIONS, old, move || Some(new.try_clone())).unwrap();
    output.send("line\n".into());
    output.flush(Duration::from_millis(20));
    output.reopen();
    reader.set_read_timeout(Some(TIMEOUT)).unwrap();
    assert_eq!(BufReader::new(reader).lines().next().unwrap().unwrap(), "line");
}
