//! Loads the files that rules name: address lists and denial templates.
//!
//! Only the loaders of configuration files call this, so a Kubernetes object cannot make a node read a file.

use std::path::Path;

use super::layer::Layer;
use crate::diagnostics::error::{ConfigError, ConfigErrors};
use crate::model::rules::address_file::AddressFile;
use crate::model::rules::template::ResponseTemplate;
use crate::tree::Node;

/// The maximum size of an address file. It fits 100,000 IPv6 ranges, each with a comment.
const ADDRESS_FILE_BYTES_MAX: usize = 16 << 20;
/// The maximum number of address files, each of which can take 6.4 MB of memory.
const ADDRESS_FILES_MAX: usize = 64;

impl Layer {
    /// Loads each file of `addresses:FILE` and `denied.template_file` once. `read` returns the text of a file with at most the
    /// given number of bytes.
    ///
    /// # Errors
    /// A file is unreadable or invalid.
    #[doc(hidden)]
    pub fn load_rule_files(
        &mut self,
        read: impl Fn(&Path, usize) -> Result<String, ConfigErrors>,
    ) -> Result<(), ConfigErrors> {
        let files = &mut self.rule_files;
        let rules = children(&self.root, "rules");
        let plans = rules.iter().flat_map(|rule| children(rule, "overrides"));
        let sections = rules.iter().chain(plans).chain(children(&self.root, "limits"));
        for node in sections
            .flat_map(|section| ["for", "exempt", "deny"].map(|key| children(section, key)))
            .flatten()
        {
            let path = node
                .as_text()
                .and_then(|text| text.strip_prefix(AddressFile::SELECTOR_PREFIX));
            let Some(path) = path.filter(|path| !path.is_empty() && !files.addresses.contains_key(*path))
            else {
                continue;
            };
            if files.addresses.len() == ADDRESS_FILES_MAX {
                let problem = format!("more than {ADDRESS_FILES_MAX} address files");
                return Err(ConfigError::new(node.origin.clone(), problem, "merge some of them").into());
            }
            let text = read(Path::new(path), ADDRESS_FILE_BYTES_MAX)?;
            let file = AddressFile::parse(path, &text)?;
            self.warnings.extend(AddressFile::cut_off_warning(path, &text));
            files.addresses.insert(path.to_owned(), file.into());
        }
        let denials = rules.iter().flat_map(|rule| children(rule, "denied"));
        for path in denials
            .flat_map(|denied| children(denied, "template_file"))
            .filter_map(Node::as_text)
        {
            if !path.is_empty() && !files.templates.contains_key(path) {
                let text = read(Path::new(path), ResponseTemplate::BYTES_MAX)?;
                files.templates.insert(path.to_owned(), text.into());
            }
        }
        Ok(())
    }
}

fn children<'n>(node: &'n Node, key: &str) -> &'n [Node] {
    node.get(key).map_or(&[], |entry| entry.node.elements())
}
