//! Allows or denies requests by their `User-Agent`.

use std::sync::LazyLock;

use regex::bytes::{Regex, RegexBuilder};
use serde_json::{Value, json};

use super::pattern::{Pattern, PatternError};

/// The maximum number of bytes of a `User-Agent` that are matched. Browsers send about a fifth of that.
const AGENT_BYTES_MAX: usize = 1024;

/// Restricts a route by `User-Agent`. It only stops well-behaved clients, because the header is easy to forge.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserAgents {
    /// Patterns of allowed clients, which take precedence over `deny` and `deny_robots`.
    pub allow: Vec<AgentPattern>,
    /// Patterns of denied clients.
    pub deny: Vec<AgentPattern>,
    /// Whether to deny known robots: crawlers, link previews and HTTP libraries.
    pub deny_robots: bool,
}

/// A regular expression that matches a part of a `User-Agent`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgentPattern {
    text: String,
    pattern: Pattern,
}

impl AgentPattern {
    /// Compiles `text`, in the syntax of [`Pattern`].
    ///
    /// # Errors
    /// Those of [`Pattern::try_new`].
    pub fn try_new(text: &str) -> Result<Self, PatternError> {
        // Validate it alone first, because the surrounding group could make an invalid pattern valid.
        Pattern::try_new(text)?;
        Ok(Self {
            text: text.to_owned(),
            pattern: Pattern::try_new(&format!(".*(?:{text}).*"))?,
        })
    }
}

impl UserAgents {
    /// Returns whether a client with the `User-Agent` value `agent` is allowed. An empty value is allowed.
    #[must_use]
    pub fn admits(&self, agent: &[u8]) -> bool {
        let agent = agent.trim_ascii();
        let agent = agent.get(..AGENT_BYTES_MAX).unwrap_or(agent);
        let matches =
            |patterns: &[AgentPattern]| patterns.iter().any(|pattern| pattern.pattern.matches(agent));
        matches(&self.allow) || !(matches(&self.deny) || (self.deny_robots && ROBOT_REGEX.is_match(agent)))
    }

    pub(crate) fn to_json(&self) -> Value {
        let texts = |patterns: &[AgentPattern]| -> Value {
            patterns.iter().map(|pattern| pattern.text.as_str()).collect()
        };
        json!({
            "allow": texts(&self.allow),
            "deny": texts(&self.deny),
            "deny_robots": self.deny_robots,
        })
    }
}

/// A pattern for the keywords that identify a robot in a `User-Agent`. Some keywords match anywhere, and others only before a
/// version number.
const ROBOT_KEYWORDS: &str = r"(?:bot|crawler|indexer|archiver|scraper)[/ ]v?[0-9]|spider|scrape|crawl";

/// Patterns for the robots that `ROBOT_KEYWORDS` does not match.
const ROBOT_NAMES: [&str; 64] = [
    "AdsBot-Google",
    "AppEngine-Google",
    "Ask Jeeves",
    "BingPreview",
    "Bloglovin",
    "Catchpoint",
    "Checklinks",
    "facebookexternalhit",
    "Feedbin",
    "Feed Seeker",
    "findlinks",
    "Google Favicon",
    "Google SketchUp",
    "Google.*/[+]/web/snippet",
    "Googlebot",
    "bingbot",
    "grub-client",
    "heritrix",
    "HiddenMarket",
    "htdig",
    "ia_archiver",
    "ichiro",
    "IconSurf",
    "InternetArchive",
    "larbin",
    "LinkAider",
    "LinkedInBot",
    "lycos",
    "Mail\\.RU_Bot",
    "masscan",
    "Mediapartners-Google",
    "MJ12bot",
    "MSIECrawler",
    "msnbot",
    "Netvibes",
    "NewsGator",
    "Nutch",
    "Pingdom\\.com_bot",
    " PTST/[0-9]",
    "PagePeeker",
    "Qwantify",
    "Scrapy",
    "semanticdiscovery",
    "SEOstats",
    "SimplePie",
    "SimpleRSS",
    "SiteCat Webbot",
    "Slack-ImgProxy",
    "Slackbot",
    "Slurp",
    "Thumbshots",
    "Tiny Tiny RSS",
    "Twitterbot",
    "URL2PNG",
    "Web-sniffer",
    "WebThumb",
    "WhatsApp",
    "WordPress",
    "Xenu",
    "YahooSeeker",
    "Yandex[A-Za-z]",
    "Yeti",
    "YottaaMonitor",
    "ZooShot",
];

/// HTTP libraries and clients of object stores.
const HTTP_LIBRARY_NAMES: [&str; 17] = [
    "Apache-HttpClient",
    "Google-HTTP-Java-Client",
    "Go-http-client",
    "HttpMonitor",
    "JNLP",
    "Python-urllib",
    "TLSProber",
    "WinHTTP",
    "aihttp",
    "aws-(?:cli|sdk)",
    "axios",
    "Boto3?/",
    "okhttp",
    "reqwest",
    "s3fs/",
    "scalaj-http",
    "unirest-",
];

static ROBOT_REGEX: LazyLock<Regex> = LazyLock::new(|| {
    let all = [ROBOT_KEYWORDS]
        .into_iter()
        .chain(ROBOT_NAMES)
        .chain(HTTP_LIBRARY_NAMES);
    let pattern = all.collect::<Vec<_>>().join("|");
    let built = RegexBuilder::new(&pattern)
        .unicode(false)
        .case_insensitive(true)
        .build();
    built.expect("a valid pattern")
});

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn browsers_and_curl_may_and_robots_may_not() {
        let agents = UserAgents {
            deny_robots: true,
            ..UserAgents::default()
        };
        for agent in [
            "",
            "curl/8.5.0",
            "Wget/1.21.4",
            "python-requests/2.32.3",
            "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0",
            "Mozilla/5.0 (iPhone; CPU iPhone OS 18_5 like Mac OS X) AppleWebKit/605.1.15 (KHTML, like Gecko) \
             Version/18.5 Mobile/15E148 Safari/604.1",
            "Mozilla/5.0 (Linux; Android 10; CUBOT_X18) AppleWebKit/537.36 Chrome/120.0 Mobile Safari/537.36",
        ] {
            assert!(agents.admits(agent.as_bytes()), "{agent}");
        }
        for agent in [
            "Mozilla/5.0 (compatible; Googlebot/2.1; +http://www.google.com/bot.html)",
            "Mozilla/5.0 (compatible; bingbot/2.0; +http://www.bing.com/bingbot.htm)",
            "facebookexternalhit/1.1 (+http://www.facebook.com/externalhit_uatext.php)",
            "Twitterbot/1.0",
            "SemrushBot/7~bl",
            "ExampleCrawler 2.0",
            "Baiduspider+(+http://www.baidu.com/search/spider.htm)",
            "Go-http-client/1.1",
            "okhttp/4.12.0",
            "Apache-HttpClient/4.5 (Java/17)",
            "aws-sdk-java/2.20",
        ] {
            assert!(!agents.admits(agent.as_bytes()), "{agent}");
        }
    }

    #[test]
    fn a_pattern_matches_a_part_and_who_is_allowed_need_not_fear_the_others() {
        let patterns = |texts: &[&str]| {
            texts
                .iter()
                .map(|text| AgentPattern::try_new(text).unwrap())
                .collect()
        };
        let agents = UserAgents {
            allow: patterns(&["^partner/", "Googlebot"]),
            deny: patterns(&["bad[a-z]+", "/1$"]),
            deny_robots: true,
        };
        for (agent, expected) in [
            ("the badger", false),
            ("bad", true),
            ("partner/1", true),
            ("other/1", false),
            ("Googlebot/2.1", true),
            ("bingbot/2.0", false),
        ] {
            assert_eq!(agents.admits(agent.as_bytes()), expected, "{agent}");
        }
        assert!(AgentPattern::try_new("a)|(b").is_err());
    }
}
