//! Detects a container that was configured for envoyproxy/ratelimit, so that one image can run as either the gateway or the
//! rate limit service. Does no I/O.

use std::ffi::OsString;
use std::path::Path;

/// Variables that only a deployment of envoyproxy/ratelimit sets. Every working deployment sets at least one of them.
const RATELIMIT_VARIABLES: [&str; 6] = [
    "RUNTIME_ROOT",
    "RUNTIME_SUBDIRECTORY",
    "RUNTIME_WATCH_ROOT",
    "CONFIG_TYPE",
    "REDIS_SOCKET_TYPE",
    "MEMCACHE_HOST_PORT",
];

/// Variables that configure a gateway. `weir run` without flags fails unless one of these is set.
const GATEWAY_VARIABLES: [&str; 5] = [
    "WEIR_CONFIG",
    "WEIR_KONG",
    "WEIR_UPSTREAM",
    "WEIR_KUBERNETES",
    "WEIR_RATELIMIT_LISTEN",
];

/// Returns whether the command line `words` should be treated as `weir ratelimit`. `is_set` tests an environment variable.
///
/// The entry point of envoyproxy/ratelimit is `/bin/ratelimit`, which ignores its arguments. The entry point of Weir's image is
/// `weir`, with the default argument `run`. This detection never changes the meaning of a command line that is already valid.
pub(super) fn is_ratelimit_invocation(words: &[OsString], is_set: impl Fn(&str) -> bool) -> bool {
    let is_program = |word: &OsString| Path::new(word).ends_with("ratelimit");
    let is_foreign_flag = |word: &OsString| {
        let word = word.to_string_lossy();
        word.starts_with('-') && !["-h", "--help", "-V", "--version"].contains(&&*word)
    };
    match words {
        [program, ..] if is_program(program) => true,
        [_, first, ..] if is_program(first) => first != "ratelimit",
        [_, only] if only == "run" => has_ratelimit_env(is_set),
        [_, first, ..] if is_foreign_flag(first) => has_ratelimit_env(is_set),
        _ => false,
    }
}

/// Returns whether the environment configures envoyproxy/ratelimit, and no gateway.
pub(super) fn has_ratelimit_env(is_set: impl Fn(&str) -> bool) -> bool {
    RATELIMIT_VARIABLES.into_iter().any(&is_set) && !GATEWAY_VARIABLES.into_iter().any(&is_set)
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_command_of_the_original_starts_the_service_and_no_other_does() {
        for (line, variables, expected) in [
            ("/bin/ratelimit --any", "", true),
            ("ratelimit", "", true),
            ("weir /bin/ratelimit", "", true),
            ("weir run", "RUNTIME_ROOT", true),
            ("weir run", "CONFIG_TYPE", true),
            ("weir -config=x", "RUNTIME_ROOT", true),
            ("weir run", "", false),
            ("weir run", "RUNTIME_ROOT WEIR_CONFIG", false),
            ("weir run --upstream x", "RUNTIME_ROOT", false),
            ("weir -config=x", "", false),
            ("weir --version", "RUNTIME_ROOT", false),
            ("weir status", "RUNTIME_ROOT", false),
            ("weir", "RUNTIME_ROOT", false),
            // An explicit `weir ratelimit` is not rewritten, so that its flags are parsed.
            ("weir ratelimit --help", "RUNTIME_ROOT", false),
        ] {
            let words: Vec<_> = line.split(' ').map(Into::into).collect();
            let is_set = |name: &str| variables.split(' ').any(|variable| variable == name);
            assert_eq!(
                super::is_ratelimit_invocation(&words, is_set),
                expected,
                "{variables} {line}"
            );
        }
    }
}
