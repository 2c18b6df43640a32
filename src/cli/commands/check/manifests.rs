//! `weir check --manifests`: reports how Weir would serve Kubernetes objects, without a cluster.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use serde_json::json;
use weir_config::Config;
use weir_gateway::{CheckResult, MANIFEST_BYTES_MAX, ManifestReport, Manifests, check_manifests};

use crate::args::CheckArgs;
use crate::config::text_file::read_file_or_stdin;
use crate::output::{exit_code_for, print, print_err, print_json};

/// The maximum number of manifest files. It is far more than a repository for one cluster contains.
const FILES_MAX: usize = 100_000;

/// The maximum number of unchecked objects that the text output names.
const UNCHECKED_NAMES_SHOWN_MAX: usize = 5;

/// The possible results with their labels, in output order.
const RESULT_LABELS: [(CheckResult, &str); 4] = [
    (CheckResult::Working, "working"),
    (CheckResult::Different, "different"),
    (CheckResult::Closed, "closed"),
    (CheckResult::Skipped, "skipped"),
];

/// Checks the manifests and prints the report. Fails if the input has errors. With `--strict`, also fails if any object is
/// closed, which means that Weir would reject some or all of its requests.
pub(super) fn run(args: &CheckArgs, config: &Config) -> anyhow::Result<ExitCode> {
    let (manifests, errors) = read_manifests(&args.manifests);
    let report = check_manifests(manifests, config);
    let is_ok = errors.is_empty() && !(args.strict && count_with_result(&report, CheckResult::Closed) > 0);
    if args.json {
        let mut json = serde_json::to_value(&report)?;
        json["ok"] = is_ok.into();
        json["errors"] = json!(errors);
        let counts = RESULT_LABELS.map(|(result, word)| (word, count_with_result(&report, result)));
        json["summary"] = counts.into_iter().collect();
        print_json(json)?;
    } else {
        print(format_args!("{}", format_report(&report)?))?;
        for warning in &report.warnings {
            print_err(format_args!("warning: {}", blank_control_chars(warning)));
        }
        errors.iter().for_each(|it| print_err(blank_control_chars(it)));
    }
    Ok(exit_code_for(is_ok))
}

/// The manifests at `paths`, and the errors of the files and documents that cannot be used.
fn read_manifests(paths: &[PathBuf]) -> (Manifests, Vec<String>) {
    let (mut manifests, mut files, mut errors) = (Manifests::default(), Vec::new(), Vec::new());
    for path in paths {
        if !path.is_dir() {
            files.push(path.clone());
        } else if let Err(error) = find_files(path, &mut files) {
            errors.push(format!("{}: {error}", path.display()));
        }
    }
    for file in files {
        let added = match read_file_or_stdin(&file, MANIFEST_BYTES_MAX) {
            Ok((name, text)) => manifests.add(&name, &text),
            Err(error) => Err(vec![error.to_string().trim_end().to_owned()]),
        };
        errors.extend(added.err().unwrap_or_default());
    }
    if manifests.is_empty() && errors.is_empty() {
        errors.push("the input has no Kubernetes objects; pass YAML or JSON, such as that of `kubectl get ingresses -A -o yaml`".to_owned());
    }
    (manifests, errors)
}

/// Adds the YAML and JSON files below `directory`, in name order. Hidden entries and links to directories are skipped.
fn find_files(directory: &Path, files: &mut Vec<PathBuf>) -> std::io::Result<()> {
    let mut entries = std::fs::read_dir(directory)?.collect::<Result<Vec<_>, _>>()?;
    entries.retain(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    entries.sort_by_key(std::fs::DirEntry::file_name);
    for entry in entries {
        let path = entry.path();
        let extension = path.extension();
        let has_extension = |known: &&str| extension.is_some_and(|own| own.eq_ignore_ascii_case(known));
        if entry.file_type()?.is_dir() {
            find_files(&path, files)?;
        } else if ["yaml", "yml", "json"].iter().any(has_extension) && path.is_file() {
            if files.len() == FILES_MAX {
                return Err(std::io::Error::other(format!("more than {FILES_MAX} files")));
            }
            files.push(path);
        }
    }
    Ok(())
}

fn count_with_result(report: &ManifestReport, result: CheckResult) -> usize {
    report.objects.iter().filter(|it| it.result == result).count()
}

fn format_report(report: &ManifestReport) -> Result<String, std::fmt::Error> {
    let mut text = String::new();
    for (result, word) in RESULT_LABELS {
        for object in report.objects.iter().filter(|object| object.result == result) {
            let title = format!("{} {} ({})", object.kind, object.name, object.source);
            writeln!(text, "{word:<10} {}", blank_control_chars(&title))?;
            for (label, lines) in [
                ("", &object.reasons),
                ("minor difference: ", &object.differences),
                ("note: ", &object.notes),
            ] {
                for line in lines {
                    writeln!(text, "{:<10}   {label}{}", "", blank_control_chars(line))?;
                }
            }
        }
    }
    if !report.differences.is_empty() {
        writeln!(text, "Minor differences for all Ingresses of ingress-nginx:")?;
    }
    for difference in &report.differences {
        writeln!(text, "  - {difference}")?;
    }
    for assumption in &report.assumptions {
        writeln!(text, "Assumed: {}", blank_control_chars(assumption))?;
    }
    if !report.unchecked.is_empty() {
        let unchecked = &report.unchecked;
        let (shown, others) = unchecked.split_at(unchecked.len().min(UNCHECKED_NAMES_SHOWN_MAX));
        let shown = blank_control_chars(&shown.join(", "));
        write!(text, "Not in the input, so not checked: {shown}")?;
        match others.len() {
            0 => writeln!(text)?,
            more => writeln!(text, " and {more} more")?,
        }
    }
    let counts = RESULT_LABELS.map(|(result, word)| format!("{} {word}", count_with_result(report, result)));
    writeln!(text, "{}", counts.join(", "))?;
    Ok(text)
}

/// Replaces control characters with spaces. Messages quote manifests, whose control characters must not reach the terminal.
fn blank_control_chars(text: &str) -> String {
    text.replace(char::is_control, " ")
}
