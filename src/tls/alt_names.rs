//! Matches a certificate against configured subject alternative names.

use rustls::Error;
use rustls::pki_types::{CertificateDer, ServerName};
use webpki::EndEntityCert;

use crate::errors::{certificate_error, from_webpki};

/// Checks that `leaf` has one of `names`. A URI or a wildcard must be in the certificate as written, and a hostname may also
/// match a wildcard of the certificate.
pub(crate) fn verify_alt_names(leaf: &CertificateDer<'_>, names: &[String]) -> Result<(), Error> {
    let leaf = EndEntityCert::try_from(leaf).map_err(from_webpki)?;
    let has_name = names
        .iter()
        .any(|name| match ServerName::try_from(name.as_str()) {
            Ok(host) => leaf.verify_is_valid_for_subject_name(&host).is_ok(),
            Err(_) if name.contains("://") => leaf.valid_uri_names().any(|uri| uri == name),
            Err(_) => leaf.valid_dns_names().any(|host| host.eq_ignore_ascii_case(name)),
        });
    if !has_name {
        let text = format!("the server's certificate has none of the subject alternative names {names:?}");
        return Err(certificate_error(text));
    }
    Ok(())
}
