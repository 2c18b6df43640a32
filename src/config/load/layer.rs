//! One source of unvalidated settings, and the merging of sources.

use std::path::PathBuf;

use super::yaml_parser;
use crate::diagnostics::error::{ConfigError, ConfigErrors, Origin};
use crate::model::limits::RuleFiles;
use crate::schema::setting::IfAbsent;
use crate::schema::values::ValueType;
use crate::sections::root::ROOT;
use crate::tree::{Node, Value};

/// The unvalidated settings of one source. Layers are merged, and then parsed and validated by [`crate::Config::resolve`].
#[derive(Clone, Debug)]
pub struct Layer {
    pub(crate) root: Node,
    /// Errors that arise while layers are built and merged.
    pub(crate) errors: Vec<ConfigError>,
    /// Warnings that arise while layers are merged and secrets are expanded.
    pub(crate) warnings: Vec<ConfigError>,
    /// The files that secrets were read from.
    pub(crate) secret_files: Vec<PathBuf>,
    pub(crate) rule_files: RuleFiles,
}

impl Default for Layer {
    fn default() -> Self {
        Self::from_root(Node::map(Origin::Nowhere))
    }
}

impl Layer {
    /// Parses a YAML document. Errors refer to it as `name`.
    ///
    /// # Errors
    /// The text is too large, is not YAML, is nested too deeply, or is not a mapping. A document that is not a mapping is
    /// rejected here because a merge would treat it as an empty file. Keys and values are not validated here.
    pub fn from_yaml(name: &str, text: &str) -> Result<Self, ConfigErrors> {
        let root = yaml_parser::parse(name, text, yaml_parser::FILE_SIZE_LIMITS)?;
        if let Some(error) = detect_foreign_format(&root) {
            return Err(error.into());
        }
        match root.value {
            Value::Map(_) => Ok(Self::from_root(root)),
            _ => Err(root.not_mapping_error().into()),
        }
    }

    /// Creates a set of unvalidated settings from the syntax tree `root`, which must be a map.
    pub(crate) fn from_root(root: Node) -> Self {
        Self {
            root,
            errors: Vec::new(),
            warnings: Vec::new(),
            secret_files: Vec::new(),
            rule_files: RuleFiles::default(),
        }
    }

    /// Sets one value by its path, such as `["sync", "tick"]`.
    pub fn set(&mut self, path: &[&str], origin: Origin, text: &str) {
        let value = Node::scalar(origin, text);
        self.root.insert_at(path, value);
    }

    /// Sets a list of values by its path.
    pub fn set_list(&mut self, path: &[&str], origin: &Origin, texts: &[String]) {
        self.root.insert_at(path, Node::scalar_list(origin, texts));
    }

    /// Sets the single rule that `--limit` and `--limit-by` define. It is named `default`, and applies to every request.
    pub fn set_rule(&mut self, windows: (Origin, &[String]), count_by: Option<(Origin, &str)>) {
        let by = count_by.map(|(origin, text)| ("by", origin, text));
        self.set_rule_with(windows, by.as_slice());
    }

    /// Like [`Layer::set_rule`], but also sets arbitrary `keys` of the rule. `windows` may be empty if one of the `keys`
    /// defines a limit.
    pub fn set_rule_with(&mut self, windows: (Origin, &[String]), keys: &[(&str, Origin, &str)]) {
        let (origin, texts) = windows;
        let mut rule = Node::map(origin.clone());
        rule.insert_at(&["name"], Node::scalar(origin.clone(), "default"));
        if !texts.is_empty() || keys.iter().all(|(key, ..)| *key == "by") {
            rule.insert_at(&["windows"], Node::scalar_list(&origin, texts));
        }
        for (key, origin, text) in keys {
            rule.insert_at(&[key], Node::scalar(origin.clone(), text));
        }
        self.root.insert_at(&["rules"], Node::list(origin, vec![rule]));
    }

    /// Sets the single upstream that `--upstream` defines. It is named `default`, and has the given `targets`.
    pub fn set_upstream(&mut self, origin: Origin, targets: &[String]) {
        let mut upstream = Node::map(origin.clone());
        upstream.insert_at(&["name"], Node::scalar(origin.clone(), "default"));
        upstream.insert_at(&["targets"], Node::scalar_list(&origin, targets));
        self.root
            .insert_at(&["upstreams"], Node::list(origin, vec![upstream]));
    }

    /// Adds an error about the value that `origin` sets.
    pub fn refuse(&mut self, origin: Origin, problem: &str, remedy: &str) {
        self.errors.push(ConfigError::new(origin, problem, remedy));
    }

    /// Adds a warning about the value from `origin`.
    #[doc(hidden)]
    pub fn warn(&mut self, origin: Origin, problem: &str, remedy: &str) {
        self.warnings.push(ConfigError::new(origin, problem, remedy));
    }

    /// Returns whether this source contains no settings.
    #[doc(hidden)]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.root.is_empty()
    }

    /// Whether the setting `key`, such as `upstreams[0].retries.on`, has a value other than its default.
    pub(crate) fn is_customized(&self, key: &str) -> bool {
        let root = (&self.root, ValueType::Object(&ROOT), IfAbsent::Required);
        let found = key.split('.').try_fold(root, |(node, values, _), step| {
            let (name, index) = step.split_once('[').unwrap_or((step, ""));
            let (values, setting) = values.child(name).expect("the key is a setting");
            let node = &node.get(name)?.node;
            let node = match (&node.value, index.trim_end_matches(']').parse::<usize>()) {
                (Value::List(nodes), Ok(index)) => nodes.get(index)?,
                _ => node,
            };
            Some((node, values, setting?.if_absent))
        });
        found.is_some_and(|(node, values, absent)| node.differs_from_default(values, absent))
    }

    /// Returns the origin of the setting `key`, such as `listen[0].tls.client_ca`. If it is unset, returns the flag that would
    /// set it, or the origin of its section.
    #[must_use]
    pub fn origin_of(&self, key: &str) -> Origin {
        let mut node = &self.root;
        for step in key.split('.') {
            let (name, index) = step.split_once('[').unwrap_or((step, ""));
            let Some(entry) = node.get(name) else {
                // A section created by flags has the origin of one of those flags, which is unrelated to this key.
                let setting = key.split('[').next().unwrap_or(key).split('.');
                let arguments = super::arguments::arguments().iter();
                let mut flags = arguments.filter(|argument| argument.flag.is_some());
                let flag = flags.find(|argument| setting.clone().eq(argument.path.iter().copied()));
                return match flag {
                    Some(flag) if !matches!(node.origin, Origin::File { .. }) => flag.origin(),
                    _ => node.origin.clone(),
                };
            };
            node = &entry.node;
            let index: Option<usize> = index.strip_suffix(']').and_then(|index| index.parse().ok());
            // A list with one element may be written as just that element.
            if let (Some(index), Value::List(nodes)) = (index, &node.value) {
                let Some(element) = nodes.get(index) else { break };
                node = element;
            }
        }
        node.origin.clone()
    }

    /// Merges this layer over `lower`. If both set a value, this layer wins.
    ///
    /// Setting `rules`, `upstreams` or `routes` in both is an error instead. Flags can express only their simplest forms, so
    /// one flag must not silently replace the rules of a file.
    #[must_use]
    pub fn over(mut self, mut lower: Self) -> Self {
        for key in ["rules", "upstreams", "routes"] {
            if let (Some(upper), Some(under)) = (self.root.get(key), lower.root.get(key))
                && !under.node.is_empty_list()
            {
                let problem = format!("cannot be combined with `{key}` of {}", under.key_origin);
                self.refuse(upper.node.origin.clone(), &problem, "remove one of them");
            }
        }
        if let (Some(upper), Some(under)) = (self.root.get("listen"), lower.root.get("listen"))
            && under.node.elements().iter().any(|one| one.get("tls").is_some())
        {
            let problem = format!("replaces the TLS listeners of {}", under.key_origin);
            let remedy = "set all listeners in the file";
            self.warn(upper.node.origin.clone(), &problem, remedy);
        }
        self.errors.append(&mut lower.errors);
        self.warnings.append(&mut lower.warnings);
        self.secret_files.append(&mut lower.secret_files);
        self.rule_files.addresses.append(&mut lower.rule_files.addresses);
        self.rule_files.templates.append(&mut lower.rule_files.templates);
        Self {
            root: self.root.merge_over(lower.root),
            ..self
        }
    }
}

impl Node {
    fn differs_from_default(&self, values: ValueType, absent: IfAbsent) -> bool {
        if let Value::Map(entries) = &self.value {
            return entries.iter().any(|entry| match values.child(&entry.key) {
                Some((values, Some(key))) => entry.node.differs_from_default(values, key.if_absent),
                _ => true,
            });
        }
        let texts: Option<Vec<_>> = self.elements().iter().map(Self::as_text).collect();
        let text = texts.map(|texts| texts.join(", "));
        let is_default = matches!(absent, IfAbsent::Default(default) if text.as_deref() == Some(default.trim_matches(['[', ']'])));
        !self.is_empty() && !is_default && !matches!(text.as_deref(), Some("off" | "false"))
    }
}

/// Recognizes a file in another format, which would otherwise produce an error for each key.
pub(crate) fn detect_foreign_format(root: &Node) -> Option<ConfigError> {
    let formats = [
        (
            "_format_version",
            "this is a Kong declarative configuration",
            "load it with --kong instead of --config, or convert it with `weir convert kong`",
        ),
        (
            "apiVersion",
            "this is a Kubernetes manifest",
            "apply it with `kubectl`, or validate it with `weir check --manifests`",
        ),
    ];
    formats.into_iter().find_map(|(key, problem, remedy)| {
        let origin = root.get(key)?.key_origin.clone();
        Some(ConfigError::new(origin, problem, remedy))
    })
}
