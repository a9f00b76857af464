//! The settings that connect the server to a studio's own backend: webhooks, its login, its routes and deployments.

use crate::setting::SettingDefault::{Always, Unset};
use crate::setting::{Setting, SettingKind, revealed, row, secret, text};
use crate::{Secret, webhooks};

const BACKEND: &str = "The studio's backend";
const SIGNING_KEY: &str =
    "whsec_ and 24 to 64 bytes in base64, as from `echo whsec_$(openssl rand -base64 32)`";
const LOGIN_KEY: &str = "at least 32 visible ASCII characters, as from `openssl rand -hex 32`";

fn signing_key(text: &str) -> Option<Secret> {
    webhooks::key(text).map(|_| Secret::new(text))
}

fn login_key(text: &str) -> Option<Secret> {
    (text.len() >= 32 && text.bytes().all(|it| it.is_ascii_graphic())).then(|| Secret::new(text))
}

#[rustfmt::skip]
pub(super) const ROWS: &[Setting] = &[
    Setting {
        secret: true,
        ..row("WEBHOOK_URL", "webhook-url", BACKEND, Unset("none: no webhooks are sent"),
            text("an http or https URL without a user name", |s, v| {
                webhooks::normalised_url(v).map(|v| s.webhooks.url = Some(Secret::new(&v)))
            }),
            "Receives events about battles, such as `battle.ended`. Needs WEBHOOK_SECRET.")
            .shared(|s| revealed(s.webhooks.url.as_ref()))
    },
    Setting {
        secret: true,
        ..row("WEBHOOK_SECRET", "webhook-secret", BACKEND, Unset("none"),
            text(SIGNING_KEY, |s, v| signing_key(v).map(|v| s.webhooks.secret = Some(v))),
            "Key for signing webhooks.")
            .shared(|s| revealed(s.webhooks.secret.as_ref()))
    },
    Setting {
        secret: true,
        ..row("WEBHOOK_SECRET_PREVIOUS", "webhook-secret-previous", BACKEND, Unset("none"),
            text(SIGNING_KEY, |s, v| signing_key(v).map(|v| s.webhooks.previous_secret = Some(v))),
            "A second key, for rotating WEBHOOK_SECRET. Each webhook then has both signatures.")
            .shared(|s| revealed(s.webhooks.previous_secret.as_ref()))
    },
    Setting {
        secret: true,
        ..row("EXTERNAL_LOGIN_SECRET", "external-login-secret", BACKEND, Unset("none: the route is disabled"),
            secret(LOGIN_KEY, |s, v| login_key(v).map(|v| s.auth.external_login_secrets[0] = Some(v))),
            "Lets the studio's backend log its own users in at /api/v1/external-login.")
            .shared(|s| revealed(s.auth.external_login_secrets[0].as_ref()))
    },
    Setting {
        secret: true,
        ..row("EXTERNAL_LOGIN_SECRET_PREVIOUS", "external-login-secret-previous", BACKEND, Unset("none"),
            secret(LOGIN_KEY, |s, v| login_key(v).map(|v| s.auth.external_login_secrets[1] = Some(v))),
            "A second secret that the route accepts, for rotating EXTERNAL_LOGIN_SECRET.")
            .shared(|s| revealed(s.auth.external_login_secrets[1].as_ref()))
    },
    row("EXTERNAL_LOGIN_ONLY", "external-login-only", BACKEND, Always("false"),
        SettingKind::Switch { store: |s, v| s.auth.is_external_login_only = v },
        "Whether players with an external id may neither rename themselves nor bind or log in with an email address.")
        .shared(|s| s.auth.is_external_login_only.to_string()),
    Setting {
        secret: true,
        ..row("BACKEND_SECRET", "backend-secret", BACKEND, Unset("none: the routes are disabled"),
            secret(LOGIN_KEY, |s, v| login_key(v).map(|v| s.auth.backend_secrets[0] = Some(v))),
            "Lets the studio's backend start and manage battles at /api/v1/backend.")
            .shared(|s| revealed(s.auth.backend_secrets[0].as_ref()))
    },
    Setting {
        secret: true,
        ..row("BACKEND_SECRET_PREVIOUS", "backend-secret-previous", BACKEND, Unset("none"),
            secret(LOGIN_KEY, |s, v| login_key(v).map(|v| s.auth.backend_secrets[1] = Some(v))),
            "A second secret that those routes accept, for rotating BACKEND_SECRET.")
            .shared(|s| revealed(s.auth.backend_secrets[1].as_ref()))
    },
    Setting {
        secret: true,
        ..row("DEPLOY_SECRET", "deploy-secret", BACKEND, Unset("none: the route does not exist"),
            secret(LOGIN_KEY, |s, v| login_key(v).map(|v| s.auth.deploy_secrets[0] = Some(v))),
            "Lets `serverv2 deploy` and `serverv2 games` change the games from another host. Its holder can run code on the nodes.")
            .shared(|s| revealed(s.auth.deploy_secrets[0].as_ref()))
    },
    Setting {
        secret: true,
        ..row("DEPLOY_SECRET_PREVIOUS", "deploy-secret-previous", BACKEND, Unset("none"),
            secret(LOGIN_KEY, |s, v| login_key(v).map(|v| s.auth.deploy_secrets[1] = Some(v))),
            "A second secret that those commands may send, for rotating DEPLOY_SECRET.")
            .shared(|s| revealed(s.auth.deploy_secrets[1].as_ref()))
    },
    Setting {
        secret: true,
        ..row("API_SECRET", "api-secret", BACKEND, Unset("none"),
            secret("any text", |s, v| {
                s.auth.api_secret = Some(Secret::new(v));
                Some(())
            }),
            "Value of the header `api-secret` that boardgame.io's lobby routes then require.")
            .shared(|s| revealed(s.auth.api_secret.as_ref()))
    },
];
