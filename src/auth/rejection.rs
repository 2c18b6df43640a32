//! Reasons for failed authentication, as reported in the access log and in metrics.

/// A failed authentication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AuthRejection {
    /// The overall reason for the failure, after all credential locations were tried.
    pub unproven: AuthFailure,
    /// The reason the request's JWT was rejected, if it had one.
    pub token: Option<TokenRejection>,
}

impl From<AuthFailure> for AuthRejection {
    fn from(failure: AuthFailure) -> Self {
        Self {
            unproven: failure,
            token: None,
        }
    }
}

/// The reason a JWT was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TokenRejection {
    /// The token is not a compact JWS, is too long, or has a `crit` header.
    Malformed,
    /// The request has several different tokens.
    Multiple,
    /// No configured issuer matches.
    Issuer,
    /// The issuer is pinned to another algorithm.
    Algorithm,
    /// The issuer's JWKS must be fetched before the token can be verified.
    KeysUnavailable,
    /// The token's key ID is missing from a JWKS that was fetched after the ID was first seen.
    UnknownKey,
    /// No key verifies the signature.
    Signature,
    /// `exp` is in the past.
    Expired,
    /// `nbf` is in the future.
    NotYetValid,
    /// A required `exp` or `nbf` is absent, or one of them is not a number.
    InvalidTime,
    /// `exp` is further away than `lifetime_max`.
    Lifetime,
    /// The token is for another audience.
    Audience,
    /// A claim that the issuer requires is absent or has another value.
    Claim,
    /// The token is valid, but lacks a claim that the route requires.
    RouteClaim,
}

impl TokenRejection {
    /// Every reason, in declaration order.
    pub const ALL: &[Self] = &[
        Self::Malformed,
        Self::Multiple,
        Self::Issuer,
        Self::Algorithm,
        Self::KeysUnavailable,
        Self::UnknownKey,
        Self::Signature,
        Self::Expired,
        Self::NotYetValid,
        Self::InvalidTime,
        Self::Lifetime,
        Self::Audience,
        Self::Claim,
        Self::RouteClaim,
    ];

    /// The name in metrics and in the access log.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Malformed => "jwt_malformed",
            Self::Multiple => "jwt_multiple",
            Self::Issuer => "jwt_issuer",
            Self::Algorithm => "jwt_algorithm",
            Self::KeysUnavailable => "jwt_keys_unavailable",
            Self::UnknownKey => "jwt_unknown_key",
            Self::Signature => "jwt_signature",
            Self::Expired => "jwt_expired",
            Self::NotYetValid => "jwt_not_yet_valid",
            Self::InvalidTime => "jwt_invalid_time",
            Self::Lifetime => "jwt_lifetime",
            Self::Audience => "jwt_audience",
            Self::Claim => "jwt_claim",
            Self::RouteClaim => "jwt_route_claim",
        }
    }

    pub(super) fn failure(self) -> AuthFailure {
        match self {
            Self::KeysUnavailable => AuthFailure::Undecided,
            _ => AuthFailure::Wrong,
        }
    }
}

/// The reason why a request is unauthenticated, ordered from least to most specific.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AuthFailure {
    /// The request has no credential.
    Missing,
    /// The credential matches no consumer, or one location in the request holds several credentials.
    Wrong,
    /// The request has a JWT whose issuer's keys have not been fetched yet.
    Undecided,
}
