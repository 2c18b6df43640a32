//! Tests `weir keygen` as a process.

use std::io::Write as _;
use std::process::{Command, Output, Stdio};

fn keygen(args: &[&str], input: &str) -> Output {
    let mut child = Command::new(env!("CARGO_BIN_EXE_weir"))
        .arg("keygen")
        .args(args)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the binary was built with this test");
    let mut stdin = child.stdin.take().expect("it is piped");
    // Ignore write errors: the process may have rejected its arguments and exited without reading.
    let _ = stdin.write_all(input.as_bytes());
    drop(stdin);
    child.wait_with_output().expect("it ends")
}

fn lines(output: &Output) -> Vec<String> {
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8(output.stdout.clone()).expect("keys are text");
    text.lines().map(str::to_owned).collect()
}

#[test]
fn a_key_comes_with_the_hash_that_its_own_line_has() {
    for args in [&["api-key"] as &[&str], &["api-key", "--user", "alice"]] {
        let made = lines(&keygen(args, ""));
        let [key, hash] = &made[..] else {
            panic!("{made:?}")
        };
        let again = [args, &["--stdin"]].concat();
        assert_eq!(
            lines(&keygen(&again, &format!("{key}\n"))),
            std::slice::from_ref(hash)
        );
        assert_ne!(lines(&keygen(args, ""))[0], *key);
    }
    // The output of `sha256sum` for `alice:secret`.
    let hash = "sha256:3d11dc479c08e3b368773103d64766c2e420ce39727932fcf2d8f4d9d599be59";
    assert_eq!(
        lines(&keygen(&["api-key", "--user", "alice", "--stdin"], "secret")),
        [hash]
    );
}

#[test]
fn what_is_no_key_is_refused() {
    let long = "k".repeat(1025);
    for (args, input) in [
        (&["api-key", "--stdin"] as &[&str], ""),
        (&["api-key", "--stdin"], "a\nb\n"),
        (&["api-key", "--stdin"], &long),
        (&["api-key", "--user", "a:b"], ""),
    ] {
        let output = keygen(args, input);
        assert!(
            !output.status.success() && output.stdout.is_empty(),
            "{args:?} {output:?}"
        );
    }
}
