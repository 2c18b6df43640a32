//! Tests of access log entries, from the request to the sink.

use std::io::Write;
use std::sync::mpsc;

use rand::SeedableRng;
use rand::rngs::SmallRng;

use super::*;

/// A writer that sends each line to the test.
struct LineSink(mpsc::Sender<Vec<u8>>);

impl Write for LineSink {
    fn write(&mut self, batch: &[u8]) -> io::Result<usize> {
        for line in batch.split_inclusive(|byte| *byte == b'\n') {
            let _ = self.0.send(line.to_vec());
        }
        Ok(batch.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn an_entry_is_written_once_when_it_ends_and_only_for_the_sample() {
    let (lines, written) = mpsc::channel();
    let config = AccessLogConfig {
        sample_permille: 250,
        ..AccessLogConfig::default()
    };
    let output = Arc::new(QueuedOutput::start(OUTPUT_OPTIONS, LineSink(lines)).unwrap());
    let log = Arc::new(AccessLog::new(output, AccessLogFormat::Json, &config));
    let request = Request::get("http://a.test/x?y").body(()).unwrap();
    let client = "192.0.2.1".parse().unwrap();
    let mut rng = SmallRng::seed_from_u64(7);
    let begun = (0..1000).filter(|number| {
        let entry = log.begin_sampled_entry(&request, &client, Instant::now(), &mut rng);
        entry.is_some_and(|mut entry| {
            if number % 2 == 0 {
                entry.add_response_body_bytes(5);
                entry.set_outcome(RequestOutcome {
                    request_id: HeaderValue::from_static("id"),
                    status: StatusCode::OK,
                    consumer: None,
                    route: Some("r".into()),
                    upstream: Some("u".into()),
                    upstream_time: Some(Duration::from_millis(2)),
                    limit_decision: Some(LimitDecision::Admitted),
                    rate_limit_identity: None,
                    costs_by_rule: Vec::new(),
                    usage: None,
                    denying_shadow_rules: Vec::new(),
                    rejection_reason: None,
                    jwt_rejection_reason: None,
                });
                entry.complete();
            }
            true
        })
    });
    let begun = begun.count();
    // A quarter of them, within six standard deviations.
    assert!((168..=332).contains(&begun), "{begun}");
    drop(log);
    let lines: Vec<serde_json::Value> = written
        .iter()
        .map(|line| serde_json::from_slice(&line).unwrap())
        .collect();
    assert_eq!(lines.len(), begun);
    for line in lines {
        assert_eq!((&line["host"], &line["path"]), (&"a.test".into(), &"/x?y".into()));
        match line["status"].as_u64() {
            Some(200) => assert_eq!((&line["bytes"], &line["complete"]), (&5.into(), &true.into())),
            status => assert_eq!((status, &line["complete"]), (Some(499), &false.into())),
        }
    }
}
