//! Parses single values. Each parser returns the value, or a problem and a remedy.

use std::fmt::Display;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::LazyLock;
use std::time::Duration;

use regex::Regex;
use weir_rules::text::is_safe_char;

/// The error from parsing one value: the problem, and a suggested fix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BadValue {
    pub(crate) problem: String,
    pub(crate) remedy: String,
}

pub(crate) fn fail<T>(problem: impl Into<String>, remedy: impl Into<String>) -> Result<T, BadValue> {
    Err(BadValue {
        problem: problem.into(),
        remedy: remedy.into(),
    })
}

/// Returns the error that `text` is not a valid `kind`.
pub(crate) fn invalid<T>(kind: &str, text: &str, remedy: impl Into<String>) -> Result<T, BadValue> {
    fail(format!("invalid {kind} `{}`", sanitize_for_message(text)), remedy)
}

/// Returns `text` for quoting in a message: truncated to 80 characters, with unprintable ones replaced.
pub fn sanitize_for_message(text: &str) -> String {
    const QUOTED_VALUE_CHARS_MAX: usize = 80;
    // Fast path: this runs for every key of every route.
    if text.len() <= QUOTED_VALUE_CHARS_MAX && text.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
        return text.to_owned();
    }
    let mut short: String = text
        .chars()
        .take(QUOTED_VALUE_CHARS_MAX)
        .map(|c| if is_safe_char(c) { c } else { '\u{fffd}' })
        .collect();
    if text.chars().nth(QUOTED_VALUE_CHARS_MAX).is_some() {
        short.push('…');
    }
    short
}

/// Reads a duration such as `100ms` or `1m 30s` within `range`.
pub(crate) fn duration(range: RangeInclusive<Duration>) -> impl Fn(&str) -> Result<Duration, BadValue> {
    move |text| {
        let Ok(value) = humantime::parse_duration(text) else {
            let remedy = "use a number and a unit, such as `100ms`, `2s` or `1m`";
            return invalid("duration", text, remedy);
        };
        let show = |duration: &Duration| humantime::format_duration(*duration).to_string();
        if range.contains(&value) {
            Ok(value)
        } else {
            out_of_range(text, show(range.start()), show(range.end()))
        }
    }
}

/// Reads a whole number within `range`; `_` may group its digits.
pub(crate) fn integer_parser<T>(range: RangeInclusive<T>) -> impl Fn(&str) -> Result<T, BadValue>
where
    T: TryFrom<u64> + PartialOrd + Display,
{
    move |text| {
        let digits = text.replace('_', "");
        if digits.is_empty() || !digits.bytes().all(|b| b.is_ascii_digit()) {
            return invalid("integer", text, "");
        }
        let value = digits.parse::<u64>().ok();
        let value = value.and_then(|value| T::try_from(value).ok());
        match value {
            Some(value) if range.contains(&value) => Ok(value),
            _ => out_of_range(text, range.start(), range.end()),
        }
    }
}

/// Reads a number of bytes within `range`, with an optional decimal (`MB`) or binary (`Mi`, `MiB`) unit.
pub(crate) fn byte_size_parser(range: RangeInclusive<u64>) -> impl Fn(&str) -> Result<u64, BadValue> {
    move |text| {
        let number = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
        let unit = text[number.len()..].to_ascii_lowercase();
        let invalid_size = |remedy| invalid("size", text, remedy);
        let mut letters = unit.chars();
        let power = letters.next().and_then(|prefix| "kmgt".find(prefix));
        let factor: u128 = match (power, letters.as_str()) {
            (None, _) if unit.is_empty() || unit == "b" => 1,
            (Some(power), "b") => [1_000, 1_000_000, 1_000_000_000, 1_000_000_000_000][power],
            (Some(power), "i" | "ib") => 1 << (10 * (power + 1)),
            // nginx reads `10m` as 10 MiB; Kubernetes reads `10M` as 10 MB and `10m` as 0.01.
            (Some(_), "") => return invalid_size("the unit is ambiguous: use one such as `MB` or `MiB`"),
            _ => return invalid_size(INVALID_SIZE_REMEDY),
        };
        let number = number.trim_end().replace('_', "");
        let (whole, decimals) = number.split_once('.').unwrap_or((&number, ""));
        let digits = [whole, decimals].concat();
        if whole.is_empty() || decimals.len() > 12 || !digits.bytes().all(|b| b.is_ascii_digit()) {
            return invalid_size(INVALID_SIZE_REMEDY);
        }
        let divisor = decimals.bytes().fold(1, |divisor, _| divisor * 10);
        let unscaled = digits.parse::<u128>().ok();
        let scaled = unscaled.and_then(|digits| digits.checked_mul(factor));
        if factor == 1 && scaled.is_some_and(|scaled| scaled % divisor != 0) {
            return invalid_size(INVALID_SIZE_REMEDY);
        }
        match scaled.and_then(|scaled| u64::try_from(scaled / divisor).ok()) {
            Some(bytes) if range.contains(&bytes) => Ok(bytes),
            _ => out_of_range(text, range.start(), range.end()),
        }
    }
}

const INVALID_SIZE_REMEDY: &str = "use a number of bytes, or a size such as `10MB` or `512Mi`";

/// Returns a parser that converts a fraction such as `0.2` to thousandths, within the range `permille`.
pub(crate) fn permille_parser(permille: RangeInclusive<u32>) -> impl Fn(&str) -> Result<u32, BadValue> {
    move |text| {
        let Ok(value) = text.parse::<f64>() else {
            return invalid("number", text, "");
        };
        let scaled = (value * 1000.0).round();
        let (low, high) = (f64::from(*permille.start()), f64::from(*permille.end()));
        if !(low..=high).contains(&scaled) {
            return out_of_range(text, low / 1000.0, high / 1000.0);
        }
        if (scaled - value * 1000.0).abs() > 1e-6 {
            let problem = format!("`{text}` has more than three decimal places");
            return fail(problem, "round it to a multiple of 0.001");
        }
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "within the range of a u32, and whole"
        )]
        Ok(scaled as u32)
    }
}

/// Reads `true` or `false`, in each spelling that YAML has (1.2, core schema, §10.3.2).
pub(crate) fn parse_boolean(text: &str) -> Result<bool, BadValue> {
    match text {
        "true" | "True" | "TRUE" | "1" => Ok(true),
        "false" | "False" | "FALSE" | "0" => Ok(false),
        _ => {
            let shown = sanitize_for_message(text);
            let problem = format!("invalid value `{shown}`: expected `true` or `false`");
            fail(problem, "")
        }
    }
}

/// Maps `true` back to `on` and `false` to `off`, because YAML 1.1 tools such as Helm turn those words into booleans.
pub(crate) fn bool_to_on_off(text: &str) -> &str {
    match text {
        "true" | "True" | "TRUE" => "on",
        "false" | "False" | "FALSE" => "off",
        _ => text,
    }
}

/// Reads `ADDRESS:PORT`, or `:PORT` for all IPv4 addresses. Port 0 lets the system choose.
pub(crate) fn parse_socket_addr(text: &str) -> Result<SocketAddr, BadValue> {
    let bare_port = text.strip_prefix(':');
    if let Some(address) = bare_port.and_then(|port| format!("0.0.0.0:{port}").parse().ok()) {
        return Ok(address);
    }
    let remedy = "use ADDRESS:PORT, such as `127.0.0.1:8000` or `[::1]:8000`";
    text.parse().or_else(|_| invalid("socket address", text, remedy))
}

/// The maximum length of a rule, route or upstream name. It fits a Kubernetes object name (253), its namespace (63), and a
/// suffix for the part of the object.
const NAME_BYTES_MAX: usize = 512;

/// Reads a name: ASCII letters, digits, `-`, `_` and `.`.
pub(crate) fn parse_name(text: &str) -> Result<String, BadValue> {
    let allowed = |b: u8| b.is_ascii_alphanumeric() || b"-_.".contains(&b);
    if (1..=NAME_BYTES_MAX).contains(&text.len()) && text.bytes().all(allowed) {
        Ok(text.to_owned())
    } else {
        let remedy = format!("use 1 to {NAME_BYTES_MAX} letters, digits, `-`, `_` or `.`");
        invalid("name", text, remedy)
    }
}

/// Parses a secret of visible ASCII. Error messages never quote it.
pub(crate) fn parse_secret(text: &str) -> Result<String, BadValue> {
    reject_placeholder(text)?;
    if !text.is_empty() && text.len() <= 4096 && text.bytes().all(|b| b.is_ascii_graphic()) {
        Ok(text.to_owned())
    } else {
        let problem = "the secret is empty, too long or contains characters other than visible ASCII";
        fail(problem, "")
    }
}

fn out_of_range<T>(text: &str, low: impl Display, high: impl Display) -> Result<T, BadValue> {
    let problem = format!("`{}` is out of range", sanitize_for_message(text));
    fail(problem, format!("use {low} to {high}"))
}

/// Matches a value that is only a variable placeholder, in the syntax of shells, decK, Helm, Kubernetes, Caddy or Kong.
static PLACEHOLDER_REGEX: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"^(?:\$\{[^{}]*\}|\$?\{\{.*\}\}|\$\([A-Z0-9_]+\)|\{(?:\$|env\.|file\.|vault://)[^{}]+\})$";
    Regex::new(pattern).expect("a valid pattern")
});

/// Rejects a credential that is only a placeholder, which anyone who has seen the configuration could use.
pub(crate) fn reject_placeholder(text: &str) -> Result<(), BadValue> {
    if text.starts_with(['$', '{']) && PLACEHOLDER_REGEX.is_match(text) {
        return fail(
            "the secret is an unexpanded placeholder",
            "set the value itself, or use `${UPPERCASE_NAME}`, `${env:NAME}` or `${file:PATH}` in the \
             configuration file",
        );
    }
    Ok(())
}
