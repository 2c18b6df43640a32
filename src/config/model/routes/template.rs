//! Values that are computed for each request, such as `Bearer $(headers.apikey)`.
//!
//! The text between the parentheses is a Lua expression, as in Kong's `request-transformer` plugin. The supported subset has
//! request values, strings, comparisons, `and`, `or`, `not`, `..`, and a few string methods. It has no loops, so evaluation
//! takes no longer than parsing. This module has no side effects.

use std::borrow::Cow;

/// The maximum nesting depth of an expression.
const NESTING_DEPTH_MAX: usize = 32;

/// The maximum number of operands and method calls in an expression. This bounds recursion: each one can add a level to the
/// syntax tree, which is evaluated and dropped recursively.
const OPERANDS_MAX: usize = 1_000;

/// The delimiter that starts an expression.
const EXPRESSION_START: &str = "$(";

/// A string with embedded expressions that are evaluated for each request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Template {
    parts: Vec<TemplatePart>,
    /// Whether an expression reads a JWT claim.
    pub(crate) uses_jwt_claims: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum TemplatePart {
    Text(String),
    Expression(Expression),
}

/// The request values that a template can read. Each method returns `None` if the value is absent.
pub trait TemplateContext {
    /// Returns the first value of the header `name`, which is in lower case.
    fn header(&self, name: &str) -> Option<Cow<'_, [u8]>>;
    /// Returns the first value of the query parameter `name`, decoded.
    fn parameter(&self, name: &str) -> Option<Cow<'_, [u8]>>;
    /// Returns the text of the capture group `name` when the route's regular expression is matched against the normalized path.
    fn capture(&self, name: &str) -> Option<Cow<'_, [u8]>>;
    /// Returns the claim `name` of the request's JWT.
    fn claim(&self, name: &str) -> Option<Cow<'_, [u8]>>;
}

/// The part of a request that a template variable reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum VariableSource {
    Headers,
    QueryParameters,
    PathCaptures,
    Claims,
}

const VARIABLE_SOURCES: [(&str, VariableSource); 4] = [
    ("claims", VariableSource::Claims),
    ("headers", VariableSource::Headers),
    ("query_params", VariableSource::QueryParameters),
    ("uri_captures", VariableSource::PathCaptures),
];

#[derive(Clone, Debug, PartialEq, Eq)]
enum Expression {
    Nil,
    Bool(bool),
    Text(String),
    Variable(VariableSource, String),
    Not(Box<Expression>),
    And(Box<Expression>, Box<Expression>),
    Or(Box<Expression>, Box<Expression>),
    Equal(Box<Expression>, Box<Expression>),
    Concat(Box<Expression>, Box<Expression>),
    /// A substring between two inclusive positions, counted from 1, or from the end if negative.
    Slice(Box<Expression>, i32, i32),
    Lower(Box<Expression>),
    Upper(Box<Expression>),
}

/// The result of evaluating an expression.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Value<'v> {
    Nil,
    Bool(bool),
    Text(Cow<'v, [u8]>),
}

impl Template {
    /// Parses `text`. Returns `None` if it has no expressions.
    ///
    /// # Errors
    /// An expression refers to a request value with unsupported syntax. The error holds that expression.
    pub fn parse(text: &str) -> Result<Option<Self>, String> {
        let (mut parts, mut plain, mut has_claims) = (Vec::new(), String::new(), false);
        let mut rest = text;
        while let Some((before, after)) = rest.split_once(EXPRESSION_START) {
            plain.push_str(before);
            let mut parser = Parser {
                rest: after,
                depth: 0,
                operands_left: OPERANDS_MAX,
                uses_jwt_claims: false,
            };
            match parser.parse_or().filter(|_| parser.consume_token(")")) {
                Some(expression) => {
                    if !plain.is_empty() {
                        parts.push(TemplatePart::Text(std::mem::take(&mut plain)));
                    }
                    parts.push(TemplatePart::Expression(expression));
                    has_claims |= parser.uses_jwt_claims;
                    rest = parser.rest;
                }
                None if VARIABLE_SOURCES
                    .iter()
                    .any(|(name, _)| through_closing_paren(after).contains(name)) =>
                {
                    return Err(format!("{EXPRESSION_START}{}", through_closing_paren(after)));
                }
                // Literal text may contain the delimiter without being an expression.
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
        Ok(Some(Self {
            parts,
            uses_jwt_claims: has_claims,
        }))
    }

    /// Returns template source that evaluates to the literal `text` for every request.
    #[doc(hidden)]
    #[must_use]
    pub fn escape(text: &str) -> String {
        text.replace(EXPRESSION_START, "$('$(')")
    }

    /// Returns whether a literal part looks like an expression, but did not parse as one.
    #[doc(hidden)]
    pub fn has_unparsed_parts(&self) -> bool {
        let is_other =
            |part: &TemplatePart| matches!(part, TemplatePart::Text(text) if text.contains(EXPRESSION_START));
        self.parts.iter().any(is_other)
    }

    /// Evaluates the template for `request`. An absent request value yields an empty string.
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
    /// Returns whether the value is true in Lua: anything but `nil` and `false`.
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
                    VariableSource::Headers => request.header(name),
                    VariableSource::QueryParameters => request.parameter(name),
                    VariableSource::PathCaptures => request.capture(name),
                    VariableSource::Claims => request.claim(name),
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
                Value::Text(text) => Value::Text(substring_inclusive(&text, *first, *last).to_vec().into()),
                other => other,
            },
            Self::Lower(operand) => changed(operand, <[u8]>::to_ascii_lowercase),
            Self::Upper(operand) => changed(operand, <[u8]>::to_ascii_uppercase),
        }
    }
}

/// Returns the start of `text`, up to and including the matching closing parenthesis. `text` begins just after the opening
/// parenthesis.
fn through_closing_paren(text: &str) -> &str {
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

/// Returns a substring, like Lua's `string.sub`.
fn substring_inclusive(text: &[u8], first: i32, last: i32) -> &[u8] {
    let length = i64::try_from(text.len()).unwrap_or(i64::MAX);
    let from_start = |index: i32| {
        let index = i64::from(index);
        if index < 0 { length + index + 1 } else { index }
    };
    let (first, last) = (from_start(first).max(1), from_start(last).min(length));
    let index = |at: i64| usize::try_from(at).unwrap_or(0);
    text.get(index(first - 1)..index(last)).unwrap_or_default()
}

/// A recursive descent parser for the expression at the start of a string.
struct Parser<'t> {
    rest: &'t str,
    depth: usize,
    operands_left: usize,
    uses_jwt_claims: bool,
}

impl<'t> Parser<'t> {
    fn parse_or(&mut self) -> Option<Expression> {
        if self.depth == NESTING_DEPTH_MAX {
            return None;
        }
        self.depth += 1;
        let mut one = self.parse_and()?;
        while self.consume_word("or") {
            one = Expression::Or(one.into(), self.parse_and()?.into());
        }
        self.depth -= 1;
        Some(one)
    }

    fn parse_and(&mut self) -> Option<Expression> {
        let mut one = self.parse_comparison()?;
        while self.consume_word("and") {
            one = Expression::And(one.into(), self.parse_comparison()?.into());
        }
        Some(one)
    }

    fn parse_comparison(&mut self) -> Option<Expression> {
        let one = self.parse_concat()?;
        if self.consume_token("==") {
            return Some(Expression::Equal(one.into(), self.parse_concat()?.into()));
        }
        if self.consume_token("~=") {
            let equal = Expression::Equal(one.into(), self.parse_concat()?.into());
            return Some(Expression::Not(equal.into()));
        }
        Some(one)
    }

    fn parse_concat(&mut self) -> Option<Expression> {
        let mut one = self.parse_unary()?;
        while self.consume_token("..") {
            one = Expression::Concat(one.into(), self.parse_unary()?.into());
        }
        Some(one)
    }

    fn parse_unary(&mut self) -> Option<Expression> {
        self.operands_left = self.operands_left.checked_sub(1)?;
        if self.consume_word("not") {
            self.depth += 1;
            let operand = if self.depth < NESTING_DEPTH_MAX {
                self.parse_unary()?
            } else {
                return None;
            };
            self.depth -= 1;
            return Some(Expression::Not(operand.into()));
        }
        let mut one = if self.consume_token("(") {
            let inner = self.parse_or()?;
            self.consume_token(")").then_some(inner)?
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
        while self.consume_token(":") {
            one = self.parse_method(one)?;
        }
        Some(one)
    }

    /// Parses the rest of a variable: `NAME.x`, `NAME['x']` or `NAME[1]`.
    fn parse_variable(&mut self, name: &str) -> Option<Expression> {
        let (_, namespace) = VARIABLE_SOURCES.iter().find(|(known, _)| *known == name)?;
        let key = if self.consume_token(".") {
            self.next_word().to_owned()
        } else {
            self.consume_token("[").then_some(())?;
            let is_number = self.rest.trim_start().starts_with(|c: char| c.is_ascii_digit());
            let key = if is_number {
                self.next_word().to_owned()
            } else {
                self.parse_string()?
            };
            self.consume_token("]").then_some(key)?
        };
        // Lua names cannot contain dashes, so Kong accepts underscores instead.
        let key = match namespace {
            VariableSource::Headers => key.to_ascii_lowercase().replace('_', "-"),
            VariableSource::QueryParameters | VariableSource::PathCaptures | VariableSource::Claims => key,
        };
        self.uses_jwt_claims |= *namespace == VariableSource::Claims;
        (!key.is_empty()).then_some(Expression::Variable(*namespace, key))
    }

    /// Parses a string method call on `operand`, after its colon.
    fn parse_method(&mut self, operand: Expression) -> Option<Expression> {
        self.operands_left = self.operands_left.checked_sub(1)?;
        let name = self.next_word();
        self.consume_token("(").then_some(())?;
        let operand = Box::new(operand);
        let called = match name {
            "lower" => Expression::Lower(operand),
            "upper" => Expression::Upper(operand),
            "sub" => {
                let first = self.parse_number()?;
                let last = if self.consume_token(",") {
                    self.parse_number()?
                } else {
                    -1
                };
                Expression::Slice(operand, first, last)
            }
            _ => return None,
        };
        self.consume_token(")").then_some(called)
    }

    fn parse_number(&mut self) -> Option<i32> {
        let sign = if self.consume_token("-") { -1 } else { 1 };
        Some(
            sign * self
                .next_word()
                .parse::<i32>()
                .ok()
                .filter(|number| *number >= 0)?,
        )
    }

    fn consume_token(&mut self, token: &str) -> bool {
        let rest = self.rest.trim_start().strip_prefix(token);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn consume_word(&mut self, word: &str) -> bool {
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

    /// Parses a string in single or double quotes. A backslash can only escape a quote or a backslash.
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

    struct FakeRequest;

    impl TemplateContext for FakeRequest {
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

    fn render_template(text: &str) -> Option<String> {
        let template = Template::parse(text).expect("its words are known")?;
        Some(String::from_utf8(template.work_out(&FakeRequest)).expect("all of it is text"))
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
            assert_eq!(render_template(text).as_deref(), Some(expected), "{text}");
        }
    }

    #[test]
    fn texts_without_such_parts_stay_as_they_are() {
        for text in ["", "plain", "$5", "$(date)", "a$(", "$(os.time())"] {
            assert_eq!(render_template(text), None, "{text}");
        }
        assert_eq!(
            render_template("$(date) $(headers.x_api_key)").as_deref(),
            Some("$(date) k1")
        );
    }

    #[test]
    fn what_asks_for_more_than_a_value_is_an_error() {
        let deep = format!(
            "$({}headers.a{})",
            "(".repeat(NESTING_DEPTH_MAX),
            ")".repeat(NESTING_DEPTH_MAX)
        );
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
    fn a_chain_of_operators_has_a_bounded_length() {
        for link in ["..headers.a", " or headers.a", " and headers.a", ":lower()"] {
            let chain = |links| format!("$(headers.a{})", link.repeat(links));
            assert!(render_template(&chain(OPERANDS_MAX - 1)).is_some(), "{link}");
            assert!(Template::parse(&chain(OPERANDS_MAX)).is_err(), "{link}");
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
            assert_eq!(
                substring_inclusive(b"abc", first, last),
                expected.as_bytes(),
                "{first}, {last}"
            );
        }
        assert_eq!(substring_inclusive(b"", 1, -1), b"");
    }
}
