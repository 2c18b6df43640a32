//! Applies a route's changes to the query. Other parameters keep their original encoding.

use std::borrow::Cow;

use weir_config::QueryChanges;

/// A query parameter: its decoded name, and its encoded `name=value` text.
struct Parameter<'q> {
    name: Cow<'q, str>,
    raw: Cow<'q, str>,
}

/// Applies `changes` to `query`. Returns `None` if no parameter remains.
pub(crate) fn rewrite_query(changes: &QueryChanges, query: Option<&str>) -> Option<String> {
    let raw = query.unwrap_or_default().split('&').filter(|it| !it.is_empty());
    let mut parameters: Vec<Parameter<'_>> = raw.map(Parameter::parse).collect();
    let has = |parameters: &[Parameter<'_>], name: &str| parameters.iter().any(|one| one.name == name);
    parameters.retain(|one| !changes.remove.iter().any(|name| *name == one.name));
    for (name, new) in &changes.rename {
        if has(&parameters, name) {
            parameters.retain(|one| one.name != *new);
            let named = parameters.iter_mut().filter(|one| one.name == *name);
            named.for_each(|one| one.rename(new));
        }
    }
    for (name, value) in &changes.replace {
        if has(&parameters, name) {
            set_parameter(&mut parameters, name, value);
        }
    }
    for (name, value) in &changes.default {
        if !has(&parameters, name) {
            parameters.push(Parameter::new(name, value));
        }
    }
    for (name, value) in &changes.set {
        set_parameter(&mut parameters, name, value);
    }
    let added = changes.add.iter();
    parameters.extend(added.map(|(name, value)| Parameter::new(name, value)));
    let raw: Vec<&str> = parameters.iter().map(|one| &*one.raw).collect();
    Some(raw.join("&")).filter(|query| !query.is_empty())
}

/// Replaces all values of `name` with `value`, at the position of the first.
fn set_parameter<'q>(parameters: &mut Vec<Parameter<'q>>, name: &'q str, value: &str) {
    let position = parameters.iter().position(|one| one.name == name);
    parameters.retain(|one| one.name != name);
    let position = position.unwrap_or(parameters.len());
    parameters.insert(position, Parameter::new(name, value));
}

impl<'q> Parameter<'q> {
    fn parse(raw: &'q str) -> Self {
        let name = form_urlencoded::parse(raw.as_bytes()).next();
        Self {
            name: name.map_or(Cow::Borrowed(""), |(name, _)| name),
            raw: raw.into(),
        }
    }

    fn new(name: &'q str, value: &str) -> Self {
        let mut raw = form_urlencoded::Serializer::new(String::new());
        raw.append_pair(name, value);
        Self {
            name: name.into(),
            raw: raw.finish().into(),
        }
    }

    fn rename(&mut self, new: &'q str) {
        let mut raw: String = form_urlencoded::byte_serialize(new.as_bytes()).collect();
        if let Some((_, value)) = self.raw.split_once('=') {
            raw.push('=');
            raw.push_str(value);
        }
        *self = Self {
            name: new.into(),
            raw: raw.into(),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_changes_is_written_anew() {
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let changes = QueryChanges {
            remove: vec!["token".to_owned()],
            rename: vec![pair("q", "search term")],
            replace: vec![pair("page", "1"), pair("absent", "x")],
            default: vec![pair("page", "9"), pair("lang", "en")],
            set: vec![pair("v", "2")],
            add: vec![pair("tag", "a&b"), pair("tag", "c")],
            spellings: Vec::new(),
        };
        let changed = |query: &str| rewrite_query(&changes, Some(query));
        assert_eq!(
            changed("a=%2f+x&t%6Fken=1&q=%7e&page=3&&page=4&b&v&tag=0").as_deref(),
            Some("a=%2f+x&search+term=%7e&page=1&b&v=2&tag=0&lang=en&tag=a%26b&tag=c")
        );
        assert_eq!(
            changed("q").as_deref(),
            Some("search+term&page=9&lang=en&v=2&tag=a%26b&tag=c")
        );
        let removal = QueryChanges {
            remove: vec!["a".to_owned()],
            ..QueryChanges::default()
        };
        assert_eq!(rewrite_query(&removal, Some("a=1&a=2")), None);
        assert_eq!(rewrite_query(&removal, None), None);
    }
}
