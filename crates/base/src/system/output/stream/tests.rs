//! Tests with readers that are slow, stall, close the stream or reopen it.

use std::fs::OpenOptions;
use std::io::{BufRead, BufReader, Read};
use std::os::fd::OwnedFd;

use rustix::fs::{CWD, FileType, Mode, OFlags, fcntl_setfl, mknodat};

use super::*;

fn pipe() -> (io::PipeReader, OutputStream) {
    let (reader, writer) = io::pipe().unwrap();
    (reader, OutputStream::new(Some(File::from(OwnedFd::from(writer))), "test"))
}

fn install_loss_reporter() {
    set_loss_reporter(|lines, reason| {
        crate::system::output::print_error(&format!("{lines} lost: {reason}"));
    });
}

/// A line of 1,000 bytes.
fn line(number: usize) -> Vec<u8> {
    format!("{number:0>999}\n").into_bytes()
}

fn number(line: &str) -> usize {
    assert_eq!(line.len(), 999, "incomplete line: {line}");
    line.parse().unwrap()
}

#[test]
fn stalled_reader_causes_drops_that_are_counted_and_reported() {
    install_loss_reporter();
    let (reader, stream) = pipe();
    for index in 0..2 * BYTES_MAX / 1_000 {
        stream.push(line(index));
    }
    let lost = stream.dropped();
    assert!(lost > 500, "{lost} were dropped");
    stream.wait(Some(Instant::now() + Duration::from_millis(20)));
    assert!(!stream.is_drained(), "the wait should time out");

    let mut lines = BufReader::new(reader).lines().map(Result::unwrap);
    for next in 0.. {
        let line = lines.next().unwrap();
        if line.contains("lost") {
            assert_eq!(line, format!("{lost} lost: the reader was too slow"));
            break;
        }
        assert_eq!(number(&line), next, "in order");
    }
}

#[test]
fn non_blocking_pipe_gets_complete_lines() {
    let (reader, writer) = io::pipe().unwrap();
    fcntl_setfl(&writer, OFlags::NONBLOCK).unwrap();
    let stream = OutputStream::new(Some(File::from(OwnedFd::from(writer))), "test");
    for index in 0..1_000 {
        stream.push(line(index));
    }
    let lines = BufReader::new(reader).lines().take(1_000).map(|line| number(&line.unwrap()));
    assert!(lines.eq(0..1_000));
    stream.wait(None);
    assert_eq!(stream.dropped(), 0);
}

#[test]
fn full_disk_drops_lines_and_reports_failure() {
    let full = OpenOptions::new().write(true).open("/dev/full").unwrap();
    let stream = OutputStream::new(Some(full), "test");
    stream.push(line(1));
    stream.push(line(2));
    stream.wait(None);
    assert_eq!(stream.dropped(), 2);
    assert_eq!(stream.failure().unwrap().kind(), ErrorKind::StorageFull);
}

#[test]
fn drops_are_reported_to_next_reader_without_new_output() {
    install_loss_reporter();
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    mknodat(CWD, &path, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0).unwrap();
    let read = || {
        // Opening one end of a FIFO blocks until the other is open. Opening it read-write does not.
        let both = OpenOptions::new().read(true).write(true).open(&path).unwrap();
        (File::open(&path).unwrap(), both)
    };
    let reader = read();
    let writer = OpenOptions::new().write(true).open(&path).unwrap();
    let stream = OutputStream::new(Some(writer), "test");
    drop(reader);
    stream.push(line(1));
    stream.wait(None);
    assert!(stream.failure().is_none(), "a broken pipe is not a failure");
    assert!(matches!(stream.can_forward(), Err(ReaderClosed)));

    let (reader, both) = read();
    drop(both);
    let mut report = String::new();
    BufReader::new(reader).read_line(&mut report).unwrap();
    assert!(report.starts_with("1 lost: Broken pipe"), "{report}");
}

#[test]
fn partial_line_is_terminated_before_next_line() {
    let (mut reader, writer) = io::pipe().unwrap();
    let mut lines = LineWriter { file: File::from(OwnedFd::from(writer)), has_partial_line: true };
    lines.write(b"next\n").unwrap();
    drop(lines);
    let mut text = String::new();
    reader.read_to_string(&mut text).unwrap();
    assert_eq!(text, "\nnext\n");
}
