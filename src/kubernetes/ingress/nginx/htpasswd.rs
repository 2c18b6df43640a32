//! `auth-type: basic`: the users in an htpasswd Secret.

use weir_auth::HtpasswdUser;
use weir_config::document::Item;

use super::annotations::{Annotations, PREFIX};
use crate::ingress::settings::IngressOptions;
use crate::resources::Kind;
use crate::resources::spec::core::SecretOrConfigMap;

/// A placeholder for the users of a Secret that is not in the input of `weir check`.
const PLACEHOLDER_USER: &str = "assumed:{PLAIN}";

pub(crate) fn translate_basic_auth(annotations: &Annotations<'_>, options: &mut IngressOptions) {
    let users = match annotations.set_on_ingress("auth-type") {
        Some("basic") => load_htpasswd_users(annotations, options),
        Some(other) => Err(format!(
            "`{PREFIX}auth-type: {other}` is not supported; use `basic`"
        )),
        None if annotations.set_on_ingress("auth-secret").is_none() => return,
        None => {
            let advice = format!("without `{PREFIX}auth-type`, no password is required, as in ingress-nginx");
            return options.advisories.push(advice);
        }
    };
    match users {
        Ok(users) => {
            let mut item = Item::section(annotations.origin);
            item.put("users", Item::texts(annotations.origin, users));
            if let Some(realm) = annotations.set_on_ingress("auth-realm") {
                item.set("realm", realm);
            }
            options.basic_auth = Some(item);
        }
        Err(reason) => options.fail_closed(&reason),
    }
}

/// Returns the valid lines of the htpasswd Secret. Invalid lines are reported only by position, because they may contain a
/// password.
fn load_htpasswd_users(
    annotations: &Annotations<'_>,
    options: &mut IngressOptions,
) -> Result<Vec<String>, String> {
    let written = annotations.set_on_ingress("auth-secret");
    let name = annotations
        .secret_name(written.ok_or_else(|| format!("`{PREFIX}auth-type` requires `auth-secret`"))?)?;
    options.htpasswd_secret = Some(name.clone());
    let objects = annotations.cluster_objects;
    if objects.is_assumed_valid(Kind::Secret, &name) {
        return Ok(vec![PLACEHOLDER_USER.to_owned()]);
    }
    let secret = objects.parse::<SecretOrConfigMap>(Kind::Secret, &name);
    let secret = secret.ok_or_else(|| format!("htpasswd Secret `{name}` not found"))?;
    let secret_type = annotations.set_on_ingress("auth-secret-type");
    let lines: Vec<(String, String)> = match secret_type.unwrap_or("auth-file") {
        "auth-file" => {
            let file = secret.decoded_value("auth");
            let file =
                file.ok_or_else(|| format!("Secret `{name}` has no UTF-8 text under the key `auth`"))?;
            let numbered = |(index, line): (usize, &str)| (format!("line {}", index + 1), line.to_owned());
            file.lines().enumerate().map(numbered).collect()
        }
        "auth-map" => {
            let line = |user: &String| format!("{user}:{}", secret.decoded_value(user).unwrap_or_default());
            let users = secret.data.keys();
            users.map(|user| (format!("key `{user}`"), line(user))).collect()
        }
        other => {
            let message = format!("`{PREFIX}auth-secret-type: {other}` must be `auth-file` or `auth-map`");
            return Err(message);
        }
    };
    let (mut users, mut skipped) = (Vec::new(), Vec::new());
    for (location, line) in &lines {
        let line = line.trim_end_matches(['\r', '\n']);
        match line.parse::<HtpasswdUser>() {
            _ if line.trim().is_empty() || line.starts_with('#') => {}
            Ok(_) => users.push(line.to_owned()),
            Err(error) => skipped.push(format!("{location}: {error}")),
        }
    }
    if let Some(first) = skipped.first() {
        options.warnings.push(format!(
            "{} of the users in Secret `{name}` cannot log in ({first}); set their passwords with `htpasswd -B`",
            skipped.len()
        ));
    }
    match users.is_empty() {
        true => Err(format!("Secret `{name}` has no usable user")),
        false => Ok(users),
    }
}
