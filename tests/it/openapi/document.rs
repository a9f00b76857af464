//! Validates HTTP responses against the OpenAPI document.

use std::collections::BTreeSet;

use hyper::Method;
use jsonschema::Validator;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::docs::forbid_extra_keys;
use crate::harness::{Http, HttpResponse, Server};

/// The OpenAPI document, and the documented responses that have been observed.
pub(super) struct OpenApiDocument {
    pub(super) all: Value,
    observed: Mutex<BTreeSet<(String, u16)>>,
}

impl OpenApiDocument {
    pub(super) async fn fetch(server: &Server) -> Self {
        let response = Http::get(server, "/api-docs.json").send().await;
        assert_eq!((response.status.as_u16(), response.header("content-type")), (200, JSON));
        let mut all = response.json();
        forbid_extra_keys(&mut all);
        Self { all, observed: Mutex::default() }
    }

    /// Returns all operations, in the form `GET /health`.
    pub(super) fn operations(&self) -> BTreeSet<String> {
        let paths = self.all["paths"].as_object().unwrap().iter();
        let named = paths.flat_map(|(path, item)| {
            let methods = item.as_object().unwrap().keys();
            methods.map(move |method| format!("{} {path}", method.to_uppercase()))
        });
        named.collect()
    }

    /// Returns the documented path that matches a request path, preferring the one with the fewest parameters.
    fn path(&self, path: &str) -> &str {
        let path = path.split('?').next().unwrap();
        let is_match = |documented: &str| {
            let (documented, path) = (documented.split('/'), path.split('/'));
            documented.clone().count() == path.clone().count()
                && documented.zip(path).all(|(one, other)| one.starts_with('{') || one == other)
        };
        let paths = self.all["paths"].as_object().unwrap().keys();
        let found = paths.filter(|documented| is_match(documented));
        found.min_by_key(|found| found.matches('{').count()).unwrap_or_else(|| panic!("{path}"))
    }

    /// Sends a request and validates the response against the document.
    pub(super) async fn send_and_validate(
        &self,
        server: &Server,
        method: Method,
        path: &str,
        extras: RequestExtras<'_>,
    ) -> HttpResponse {
        let mut request = Http::new(server, method.clone(), path);
        if let Some(token) = extras.token {
            request = request.header("authorization", &format!("Bearer {token}"));
        }
        if let Some((name, value)) = extras.header {
            request = request.header(name, value);
        }
        if let Some(body) = extras.body {
            request = request.text(body);
        }
        let response = request.send().await;
        self.assert_conforms(&method, path, &response);
        response
    }

    fn assert_conforms(&self, method: &Method, path: &str, response: &HttpResponse) {
        let path = self.path(path);
        let status = response.status.as_u16();
        let what = format!("{method} {path} {status}");
        let operation = &self.all["paths"][path][method.as_str().to_lowercase()];
        let documented = &operation["responses"][status.to_string()];
        assert!(documented.is_object(), "{what} is not documented: {response:?}");
        let kind = response.header("content-type").split(';').next().unwrap();
        let content = &documented["content"][kind];
        assert!(content.is_object(), "{what} is not documented as {kind}: {response:?}");
        for header in documented["headers"].as_object().into_iter().flat_map(|all| all.keys()) {
            assert!(response.headers.contains_key(header), "{what} has no {header}: {response:?}");
        }
        if kind == "application/json" {
            let value = response.json();
            let schema =
                json!({"components": self.all["components"], "allOf": [content["schema"]]});
            let validator = Validator::new(&schema).expect("the schema is valid");
            let errors: Vec<_> =
                validator.iter_errors(&value).map(|error| error.to_string()).collect();
            assert!(errors.is_empty(), "{what}: {errors:#?}\n{value:#}");
            if let Some(code) = value["code"].as_str() {
                let codes = documented["description"].as_str().unwrap();
                assert!(
                    codes.contains(&format!("`{code}`")),
                    "{what} does not document the code {code}"
                );
            }
        }
        self.observed.lock().insert((format!("{method} {path}"), status));
    }

    pub(super) fn observed(&self, status: u16) -> BTreeSet<String> {
        let observed = self.observed.lock();
        observed.iter().filter(|(_, one)| *one == status).map(|(what, _)| what.clone()).collect()
    }
}

pub(super) const JSON: &str = "application/json; charset=utf-8";

/// Optional parts of a request.
#[derive(Default)]
pub(super) struct RequestExtras<'a> {
    pub(super) token: Option<&'a str>,
    pub(super) header: Option<(&'static str, &'a str)>,
    pub(super) body: Option<String>,
}

pub(super) fn bare() -> RequestExtras<'static> {
    RequestExtras::default()
}

pub(super) fn with_token(token: &str) -> RequestExtras<'_> {
    RequestExtras { token: Some(token), ..bare() }
}

pub(super) fn with_json(body: &Value) -> RequestExtras<'static> {
    RequestExtras { body: Some(body.to_string()), ..bare() }
}

pub(super) fn with_text(text: &str) -> RequestExtras<'static> {
    RequestExtras { body: Some(text.to_owned()), ..bare() }
}
