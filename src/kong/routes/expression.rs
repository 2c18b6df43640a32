//! Parses the route expressions that are equivalent to `paths`, `hosts` and `methods`: comparisons joined by `&&`, where
//! comparisons of one field may be joined by `||` in parentheses.

/// A comparison, such as `http.path ^= "/api"`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Comparison {
    pub(crate) field: String,
    pub(crate) operator: String,
    pub(crate) value: String,
}

/// Parses `text` into a conjunction of lists of alternatives. Returns `None` for any other form of expression.
pub(crate) fn parse_conjunction(text: &str) -> Option<Vec<Vec<Comparison>>> {
    let mut parser = Parser { rest: text };
    let mut all = Vec::new();
    loop {
        all.push(parser.parse_alternatives()?);
        if parser.rest.trim_start().is_empty() {
            return Some(all);
        }
        parser.consume("&&")?;
    }
}

struct Parser<'t> {
    rest: &'t str,
}

impl<'t> Parser<'t> {
    fn consume(&mut self, token: &str) -> Option<()> {
        self.rest = self.rest.trim_start().strip_prefix(token)?;
        Some(())
    }

    fn parse_alternatives(&mut self) -> Option<Vec<Comparison>> {
        if self.consume("(").is_none() {
            return Some(vec![self.parse_comparison()?]);
        }
        let mut any = vec![self.parse_comparison()?];
        while self.consume("||").is_some() {
            any.push(self.parse_comparison()?);
        }
        self.consume(")")?;
        let is_one_kind = any.iter().all(|one| one.field == any[0].field);
        is_one_kind.then_some(any)
    }

    fn parse_comparison(&mut self) -> Option<Comparison> {
        let is_name = |c: char| c.is_ascii_alphanumeric() || c == '.' || c == '_';
        let field = self.take_while(is_name);
        let operator = self.take_while(|c| "=^~!".contains(c));
        let value = self.parse_string()?;
        (!field.is_empty() && !operator.is_empty()).then_some(Comparison {
            field,
            operator,
            value,
        })
    }

    fn take_while(&mut self, is_part: impl Fn(char) -> bool) -> String {
        let text = self.rest.trim_start();
        let (part, rest) = text.split_at(text.find(|c| !is_part(c)).unwrap_or(text.len()));
        self.rest = rest;
        part.to_owned()
    }

    /// Parses a raw string, `r#"text"#`, or a quoted string with backslash escapes.
    fn parse_string(&mut self) -> Option<String> {
        let text = self.rest.trim_start();
        if let Some(raw) = text.strip_prefix("r#\"") {
            let (value, rest) = raw.split_once("\"#")?;
            self.rest = rest;
            return Some(value.to_owned());
        }
        let mut chars = text.strip_prefix('"')?.char_indices();
        let mut value = String::new();
        while let Some((at, c)) = chars.next() {
            match c {
                '"' => {
                    self.rest = text.get(at + 2..)?;
                    return Some(value);
                }
                '\\' => match chars.next()?.1 {
                    c @ ('"' | '\\') => value.push(c),
                    _ => return None,
                },
                _ => value.push(c),
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comparisons_are_read_and_what_is_more_is_not() {
        let said = |text: &str| {
            let parts = parse_conjunction(text)?.into_iter();
            let part = |any: Vec<Comparison>| {
                let any = any
                    .iter()
                    .map(|one| format!("{} {} {}", one.field, one.operator, one.value));
                any.collect::<Vec<_>>().join(" or ")
            };
            Some(parts.map(part).collect::<Vec<_>>().join(", "))
        };
        for (text, expected) in [
            (r#"http.path == "/rest/v1/""#, Some("http.path == /rest/v1/")),
            (
                r##"(http.path ^= r#"/a"# || http.path ~ "^/b\\d") && http.method=="GET""##,
                Some(r"http.path ^= /a or http.path ~ ^/b\d, http.method == GET"),
            ),
            (r#"!(http.path == "/a")"#, None),
            (r#"http.path == "/a" || http.path == "/b""#, None),
            (r#"(http.path == "/a" || http.host == "b")"#, None),
            (r#"net.src.ip in 10.0.0.0/8"#, None),
            (r#"http.path == "/a"#, None),
            ("", None),
        ] {
            assert_eq!(said(text).as_deref(), expected, "{text}");
        }
    }
}
