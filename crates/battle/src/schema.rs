//! Schemas of types from other crates, for the published API documents.

use utoipa::ToSchema;

/// An id of 21 characters.
#[derive(ToSchema)]
#[schema(title = "NanoId", pattern = "^[A-Za-z0-9_-]{21}$")]
#[expect(dead_code, reason = "only describes a type from another crate")]
pub struct NanoIdText(String);
