//! Tests the schema, shell completions and manual pages that `weir` generates, by using each as an operator would.

use std::fs;
use std::process::{Command, Output};

fn weir(arguments: &[&str]) -> Output {
    let output = Command::new(env!("CARGO_BIN_EXE_weir"))
        .args(arguments)
        .env_clear()
        .output();
    output.expect("the binary was built with this test")
}

fn printed(arguments: &[&str]) -> String {
    let output = weir(arguments);
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("text")
}

#[test]
fn the_schema_is_the_same_in_a_file_and_says_what_a_key_means() {
    let text = printed(&["schema"]);
    let schema: serde_json::Value = serde_json::from_str(&text).expect("JSON");
    let tick = &schema["$defs"]["sync"]["properties"]["tick"];
    assert_eq!(tick["default"], "100ms", "{tick}");
    assert!(
        tick["description"]
            .as_str()
            .is_some_and(|text| text.contains("5ms to 10s")),
        "{tick}"
    );
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("weir.schema.json").display().to_string();
    assert_eq!(printed(&["schema", "--output", &file]), "");
    assert_eq!(fs::read_to_string(&file).expect("the file"), text);
    let refused = weir(&["schema", "--output", &format!("{file}/below")]);
    assert!(!refused.status.success());
    let said = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(
        said.contains("failed to write") && said.contains("below"),
        "{said}"
    );
}

#[test]
fn bash_completes_commands_and_flags() {
    let script = printed(&["completions", "bash"]);
    let complete = |line: &str| {
        let last = line.split(' ').count() - 1;
        let ask = format!(
            "{script}\nCOMP_WORDS=({line}); COMP_CWORD={last}; _weir weir '{}' ''; echo \"${{COMPREPLY[*]}}\"",
            line.rsplit(' ').next().unwrap_or("")
        );
        let output = Command::new("bash")
            .args(["--norc", "-c", &ask])
            .output()
            .expect("bash");
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    };
    assert_eq!(complete("weir sche"), "schema");
    assert_eq!(complete("weir run --sync"), "--sync-mode");
    for shell in ["zsh", "fish", "elvish", "powershell"] {
        assert!(printed(&["completions", shell]).contains("sync-mode"), "{shell}");
    }
}

#[test]
fn each_command_has_a_manual_page() {
    let page = printed(&["man"]);
    assert!(
        page.contains(".TH weir 1") && page.contains("weir\\-run(1)"),
        "{page}"
    );
    let folder = tempfile::tempdir().expect("a folder");
    let pages = folder.path().join("man1");
    assert_eq!(printed(&["man", &pages.display().to_string()]), "");
    let run = fs::read_to_string(pages.join("weir-run.1")).expect("the page of `weir run`");
    assert!(
        run.contains("WEIR_SYNC_MODE") && run.contains("\\-\\-sync\\-mode"),
        "{run}"
    );
    assert!(run.contains(".SH EXAMPLES\n  weir run "), "{run}");
    assert!(pages.join("weir-roster-forget.1").exists());
    assert!(!pages.join("weir-reference.1").exists());
}
