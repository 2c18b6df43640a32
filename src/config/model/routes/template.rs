//! Values that are computed for each request, such as `Bearer $(headers.apikey)`.
//!
//! The language between the parentheses is what Kong's `request-transformer` takes from Lua, as far as a value can be said by
//! it without a program: values of the request, texts, comparisons, `and`, `or`, `not`, `..`, and a few functions of texts.
//! Nothing in it loops, so working it out takes no longer than reading it. Pure.

use std::borrow::Cow;

/// Most parentheses and the like within one another.
const DEPTH_MAX: usize = 32;

/// What begins a part that is worked out.
const EXPRESSION_START: &str = "$(";

/// A text with parts that are worked out for each request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Template {
    parts: Vec<TemplatePart>,
    /// Whether it asks for what a token says.
    pub(crate) has_claims: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum TemplatePart {
    Text(String),
    Expression(Expression),
}

/// What a request has that a template can ask for. `None` where it has no such thing.
pub trait TemplateContext {
    /// The first line of a header field, whose name is in lower case.
    fn header(&self, name: &str) -> Option<Cow<'_, [u8]>>;
    /// The first value of a parameter of the query, decoded.
    fn parameter(&self, name: &str) -> Option<Cow<'_, [u8]>>;
    /// What a group of the route's regular expression took of the path in its normal form.
    fn capture(&self, name: &str) -> Option<Cow<'_, [u8]>>;
    /// What the token says that it came with.
    fn claim(&self, name: &str) -> Option<Cow<'_, [u8]>>;
}

/// Where a value of the request stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Namespace {
    Headers,
    Parameters,
    Captures,
    Claims,
}

const NAMESPACES: [(&str, Namespace); 4] = [
    ("claims", Namespace::Claims),
    ("headers", Namespace::Headers),
    ("query_params", Namespace::Parameters),
    ("uri_captures", Namespace::Captures),
];

#[derive(Clone, Debug, PartialEq, Eq)]
enum Expression {
    Nil,
    Bool(bool),
    Text(String),
    Variable(Namespace, String),
    Not(Box<Expression>),
    And(Box<Expression>, Box<Expression>),
    Or(Box<Expression>, Box<Expression>),
    Equal(Box<Expression>, Box<Expression>),
    Concat(Box<Expression>, Box<Expression>),
    /// From one place to another, counted from 1, or from the end where negative.
    Slice(Box<Expression>, i32, i32),
    Lower(Box<Expression>),
    Upper(Box<Expression>),
}

/// What an expression comes to.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Value<'v> {
    Nil,
    Bool(bool),
    Text(Cow<'v, [u8]>),
}

impl Template {
    /// Reads `parse_string`; `None` if nothing in it is worked out.
    ///
    /// # Errors
    /// It asks for something of the request in words that are not known; the error is the part in question.
    pub fn parse(text: &str) -> Result<Option<Self>, String> {
        let (mut parts, mut plain, mut has_claims) = (Vec::new(), String::new(), false);
        let mut rest = text;
        while let Some((before, after)) = rest.split_once(EXPRESSION_START) {
            plain.push_str(before);
            let mut parser = Parser {
                rest: after,
                depth: 0,
                has_claims: false,
            };
            match parser.parse_or().filter(|_| parser.take(")")) {
                Some(expression) => {
                    if !plain.is_empty() {
                        parts.push(TemplatePart::Text(std::mem::take(&mut plain)));
                    }
                    parts.push(TemplatePart::Expression(expression));
                    has_claims |= parser.has_claims;
                    rest = parser.rest;
                }
                None if NAMESPACES.iter().any(|(name, _)| enclosed(after).contains(name)) => {
                    return Err(format!("{EXPRESSION_START}{}", enclosed(after)));
                }
                // A text may have these signs and mean nothing by them.
                None => {
                    plain.push_str(EXPRESSION_START);
                    rest = after;
                }
            }
        }
        if parts.is_empty() {
            return Ok(None);
        }
        plain.push_str(rest);
        if !plain.is_empty() {
            parts.push(TemplatePart::Text(plain));
        }
        Ok(Some(Self { parts, has_claims }))
    }

    /// Returns a value that evaluates to `parse_string` for every request.
    #[doc(hidden)]
    #[must_use]
    pub fn escape(text: &str) -> String {
        text.replace(EXPRESSION_START, "$('$(')")
    }

    /// Whether some of it looks like a part that is worked out, and is none.
    #[doc(hidden)]
    pub fn has_unparsed_parts(&self) -> bool {
        let is_other = |part: &TemplatePart| matches!(part, TemplatePart::Text(text) if text.contains(EXPRESSION_START));
        self.parts.iter().any(is_other)
    }

    /// What it comes to; nothing of a request that is not there adds nothing.
    #[must_use]
    pub fn work_out(&self, request: &impl TemplateContext) -> Vec<u8> {
        let mut whole = Vec::new();
        for part in &self.parts {
            match part {
                TemplatePart::Text(text) => whole.extend_from_slice(text.as_bytes()),
                TemplatePart::Expression(expression) => match expression.evaluate(request) {
                    Value::Text(text) => whole.extend_from_slice(&text),
                    Value::Bool(true) => whole.extend_from_slice(b"true"),
                    Value::Bool(false) | Value::Nil => {}
                },
            }
        }
        whole
    }
}

impl Value<'_> {
    /// As Lua has it: all but `nil` and `false`.
    fn is_truthy(&self) -> bool {
        !matches!(self, Self::Nil | Self::Bool(false))
    }
}

impl Expression {
    fn evaluate<'v>(&'v self, request: &'v impl TemplateContext) -> Value<'v> {
        let changed = |operand: &'v Self, change: fn(&[u8]) -> Vec<u8>| match operand.evaluate(request) {
            Value::Text(text) => Value::Text(change(&text).into()),
            other => other,
        };
        match self {
            Self::Nil => Value::Nil,
            Self::Bool(value) => Value::Bool(*value),
            Self::Text(text) => Value::Text(text.as_bytes().into()),
            Self::Variable(namespace, name) => {
                let found = match namespace {
                    Namespace::Headers => request.header(name),
                    Namespace::Parameters => request.parameter(name),
                    Namespace::Captures => request.capture(name),
                    Namespace::Claims => request.claim(name),
                };
                found.map_or(Value::Nil, Value::Text)
            }
            Self::Not(operand) => Value::Bool(!operand.evaluate(request).is_truthy()),
            Self::And(one, other) => match one.evaluate(request) {
                value if value.is_truthy() => other.evaluate(request),
                value => value,
            },
            Self::Or(one, other) => match one.evaluate(request) {
                value if value.is_truthy() => value,
                _ => other.evaluate(request),
            },
            Self::Equal(one, other) => Value::Bool(one.evaluate(request) == other.evaluate(request)),
            Self::Concat(one, other) => match (one.evaluate(request), other.evaluate(request)) {
                (Value::Text(one), Value::Text(other)) => Value::Text([one, other].concat().into()),
                _ => Value::Nil,
            },
            Self::Slice(operand, first, last) => match operand.evaluate(request) {
                Value::Text(text) => Value::Text(slice(&text, *first, *last).to_vec().into()),
                other => other,
            },
            Self::Lower(operand) => changed(operand, <[u8]>::to_ascii_lowercase),
            Self::Upper(operand) => changed(operand, <[u8]>::to_ascii_uppercase),
        }
    }
}

/// `parse_string` up to the parenthesis that closes the one before it.
fn enclosed(text: &str) -> &str {
    let mut open = 1_usize;
    let end = text.find(|c| {
        match c {
            '(' => open += 1,
            ')' => open -= 1,
            _ => {}
        }
        open == 0
    });
    end.and_then(|end| text.get(..=end)).unwrap_or(text)
}

/// `string.sub` of Lua.
fn slice(text: &[u8], first: i32, last: i32) -> &[u8] {
    let length = i64::try_from(text.len()).unwrap_or(i64::MAX);
    let from_start = |index: i32| {
        let index = i64::from(index);
        if index < 0 { length + index + 1 } else { index }
    };
    let (first, last) = (from_start(first).max(1), from_start(last).min(length));
    let index = |at: i64| usize::try_from(at).unwrap_or(0);
    text.get(index(first - 1)..index(last)).unwrap_or_default()
}

/// Reads an expression from the front of a text.
struct Parser<'t> {
    rest: &'t str,
    depth: usize,
    has_claims: bool,
}

impl<'t> Parser<'t> {
    fn parse_or(&mut self) -> Option<Expression> {
        if self.depth == DEPTH_MAX {
            return None;
        }
        self.depth += 1;
        let mut one = self.parse_and()?;
        while self.take_word("or") {
            one = Expression::Or(one.into(), self.parse_and()?.into());
        }
        self.depth -= 1;
        Some(one)
    }

    fn parse_and(&mut self) -> Option<Expression> {
        let mut one = self.parse_comparison()?;
        while self.take_word("and") {
            one = Expression::And(one.into(), self.parse_comparison()?.into());
        }
        Some(one)
    }

    fn parse_comparison(&mut self) -> Option<Expression> {
        let one = self.parse_concat()?;
        if self.take("==") {
            return Some(Expression::Equal(one.into(), self.parse_concat()?.into()));
        }
        if self.take("~=") {
            let equal = Expression::Equal(one.into(), self.parse_concat()?.into());
            return Some(Expression::Not(equal.into()));
        }
        Some(one)
    }

    fn parse_concat(&mut self) -> Option<Expression> {
        let mut one = self.parse_unary()?;
        while self.take("..") {
            one = Expression::Concat(one.into(), self.parse_unary()?.into());
        }
        Some(one)
    }

    fn parse_unary(&mut self) -> Option<Expression> {
        if self.take_word("not") {
            self.depth += 1;
            let operand = if self.depth < DEPTH_MAX {
                self.parse_unary()?
            } else {
                return None;
            };
            self.depth -= 1;
            return Some(Expression::Not(operand.into()));
        }
        let mut one = if self.take("(") {
            let inner = self.parse_or()?;
            self.take(")").then_some(inner)?
        } else if self.rest.trim_start().starts_with(['\'', '"']) {
            Expression::Text(self.parse_string()?)
        } else {
            match self.next_word() {
                "nil" => Expression::Nil,
                "true" => Expression::Bool(true),
                "false" => Expression::Bool(false),
                name => self.parse_variable(name)?,
            }
        };
        while self.take(":") {
            one = self.parse_method(one)?;
        }
        Some(one)
    }

    /// `NAME.x`, `NAME['x']` or `NAME[1]`.
    fn parse_variable(&mut self, name: &str) -> Option<Expression> {
        let (_, namespace) = NAMESPACES.iter().find(|(known, _)| *known == name)?;
        let key = if self.take(".") {
            self.next_word().to_owned()
        } else {
            self.take("[").then_some(())?;
            let is_number = self.rest.trim_start().starts_with(|c: char| c.is_ascii_digit());
            let key = if is_number {
                self.next_word().to_owned()
            } else {
                self.parse_string()?
            };
            self.take("]").then_some(key)?
        };
        // Lua has no names with dashes, so Kong takes underscores for them.
        let key = match namespace {
            Namespace::Headers => key.to_ascii_lowercase().replace('_', "-"),
            Namespace::Parameters | Namespace::Captures | Namespace::Claims => key,
        };
        self.has_claims |= *namespace == Namespace::Claims;
        (!key.is_empty()).then_some(Expression::Variable(*namespace, key))
    }

    /// A function of the text `of`, after its colon.
    fn parse_method(&mut self, operand: Expression) -> Option<Expression> {
        let name = self.next_word();
        self.take("(").then_some(())?;
        let operand = Box::new(operand);
        let called = match name {
            "lower" => Expression::Lower(operand),
            "upper" => Expression::Upper(operand),
            "sub" => {
                let first = self.parse_number()?;
                let last = if self.take(",") { self.parse_number()? } else { -1 };
                Expression::Slice(operand, first, last)
            }
            _ => return None,
        };
        self.take(")").then_some(called)
    }

    fn parse_number(&mut self) -> Option<i32> {
        let sign = if self.take("-") { -1 } else { 1 };
        Some(sign * self.next_word().parse::<i32>().ok().filter(|number| *number >= 0)?)
    }

    fn take(&mut self, token: &str) -> bool {
        let rest = self.rest.trim_start().strip_prefix(token);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn take_word(&mut self, word: &str) -> bool {
        let before = self.rest;
        let is_match = self.next_word() == word;
        if !is_match {
            self.rest = before;
        }
        is_match
    }

    fn next_word(&mut self) -> &'t str {
        let text = self.rest.trim_start();
        let is_part = |c: char| c.is_ascii_alphanumeric() || c == '_';
        let (word, rest) = text.split_at(text.find(|c| !is_part(c)).unwrap_or(text.len()));
        self.rest = rest;
        word
    }

    /// A text in quotes of either kind. A backslash stands before a quote or another, and before nothing else.
    fn parse_string(&mut self) -> Option<String> {
        let text = self.rest.trim_start();
        let quote = text.chars().next().filter(|c| matches!(c, '\'' | '"'))?;
        let mut chars = text.char_indices().skip(1);
        let mut value = String::new();
        while let Some((at, character)) = chars.next() {
            match character {
                _ if character == quote => {
                    self.rest = text.get(at + 1..)?;
                    return Some(value);
                }
                '\\' => value.push(
                    chars
                        .next()
                        .map(|(_, character)| character)
                        .filter(|character| "\\'\"".contains(*character))?,
                ),
                _ => value.push(character),
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Request;

    impl TemplateContext for Request {
        fn header(&self, name: &str) -> Option<Cow<'_, [u8]>> {
            let value = match name {
                "authorization" => "Bearer sb_1",
                "x-api-key" => "k1",
                _ => return None,
            };
            Some(value.as_bytes().into())
        }

        fn parameter(&self, name: &str) -> Option<Cow<'_, [u8]>> {
            (name == "page").then_some(b"7".into())
        }

        fn capture(&self, name: &str) -> Option<Cow<'_, [u8]>> {
            matches!(name, "id" | "1").then_some(b"42".into())
        }

        fn claim(&self, name: &str) -> Option<Cow<'_, [u8]>> {
            (name == "sub").then_some(b"u1".into())
        }
    }

    fn evaluated(text: &str) -> Option<String> {
        let template = Template::parse(text).expect("its words are known")?;
        Some(String::from_utf8(template.work_out(&Request)).expect("all of it is text"))
    }

    #[test]
    fn values_of_a_request_are_put_together_as_lua_does() {
        for (text, expected) in [
            ("Bearer $(headers.x_api_key)!", "Bearer k1!"),
            ("$(headers['X-Api-Key'])/$(query_params.page)", "k1/7"),
            (
                "$(uri_captures.id) $(uri_captures[\"id\"]) $(uri_captures[1])",
                "42 42 42",
            ),
            (
                "[$(headers.absent)][$(nil)][$(headers.absent == nil)]",
                "[][][true]",
            ),
            (
                "$(headers.authorization:sub(1, 6) .. '-' .. headers.authorization:sub(-4))",
                "Bearer-sb_1",
            ),
            ("$(headers.x_api_key:upper())$(('A'):lower())", "K1a"),
            ("$(headers.absent:lower() or \"it's\")", "it's"),
            (
                "$((headers.authorization ~= nil and headers.authorization:sub(1, 10) ~= 'Bearer sb_' and \
                 headers.authorization) or (headers.x_api_key == 'k1' and 'Bearer (one)') or headers.x_api_key)",
                "Bearer (one)",
            ),
            ("$(not headers.absent and 'none')", "none"),
            ("$(claims.sub)$(claims['realm/x'])", "u1"),
        ] {
            assert_eq!(evaluated(text).as_deref(), Some(expected), "{text}");
        }
    }

    #[test]
    fn texts_without_such_parts_stay_as_they_are() {
        for text in ["", "plain", "$5", "$(date)", "a$(", "$(os.time())"] {
            assert_eq!(evaluated(text), None, "{text}");
        }
        assert_eq!(
            evaluated("$(date) $(headers.x_api_key)").as_deref(),
            Some("$(date) k1")
        );
    }

    #[test]
    fn what_asks_for_more_than_a_value_is_an_error() {
        let deep = format!("$({}headers.a{})", "(".repeat(DEPTH_MAX), ")".repeat(DEPTH_MAX));
        for text in [
            "$(headers.a:gsub('a', 'b'))",
            "$(headers.a",
            "$((function() return headers.a end)())",
            "$(headers.a + 1)",
            "$(jwt.claims.sub)",
            &deep,
        ] {
            assert!(Template::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn slices_end_where_the_text_does() {
        for (first, last, expected) in [
            (1, -1, "abc"),
            (2, 2, "b"),
            (-2, -1, "bc"),
            (0, 9, "abc"),
            (3, 2, ""),
            (-9, 1, "a"),
            (4, 9, ""),
        ] {
            assert_eq!(slice(b"abc", first, last), expected.as_bytes(), "{first}, {last}");
        }
        assert_eq!(slice(b"", 1, -1), b"");
    }
}
