//! Request bodies of the email routes, for the OpenAPI document only. They are parsed manually ([`super::fields`]).

use utoipa::ToSchema;

/// The recipient and purpose of a code.
#[derive(ToSchema)]
#[serde(rename_all = "camelCase")]
#[expect(dead_code, reason = "describes a form that is parsed manually")]
pub(super) struct SendCodeForm {
    #[schema(format = "email", max_length = 254)]
    email: String,
    /// The player to bind the email address to. Required with the purpose `bind`.
    #[schema(nullable = false, min_length = 1)]
    player_id: Option<String>,
    purpose: CodePurpose,
}

/// The purpose of a code: binding an email address or recovering its account.
#[derive(ToSchema)]
#[serde(rename_all = "camelCase")]
#[expect(dead_code, reason = "describes a form that is parsed manually")]
enum CodePurpose {
    Bind,
    Recover,
}

/// A code to check.
#[derive(ToSchema)]
#[serde(rename_all = "camelCase")]
#[expect(dead_code, reason = "describes a form that is parsed manually")]
pub(super) struct VerifyCodeForm {
    #[schema(min_length = 1)]
    player_id: String,
    #[schema(format = "email", max_length = 254)]
    email: String,
    #[schema(pattern = "^[0-9]{6}$")]
    code: String,
    purpose: CodePurpose,
}

/// A code that was sent to bind an email address.
#[derive(ToSchema)]
#[serde(rename_all = "camelCase")]
#[expect(dead_code, reason = "describes a form that is parsed manually")]
pub(super) struct BindForm {
    #[schema(min_length = 1)]
    player_id: String,
    #[schema(format = "email", max_length = 254)]
    email: String,
    #[schema(pattern = "^[0-9]{6}$")]
    code: String,
}

/// A code that was sent to recover a player.
#[derive(ToSchema)]
#[expect(dead_code, reason = "describes a form that is parsed manually")]
pub(super) struct RecoverForm {
    #[schema(format = "email", max_length = 254)]
    email: String,
    #[schema(pattern = "^[0-9]{6}$")]
    code: String,
}

/// The player whose email address to unbind.
#[derive(ToSchema)]
#[serde(rename_all = "camelCase")]
#[expect(dead_code, reason = "describes a form that is parsed manually")]
pub(super) struct UnbindForm {
    #[schema(min_length = 1)]
    player_id: String,
}
