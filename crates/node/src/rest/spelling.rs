//! Path normalisation. Like the Node server, this accepts paths in any letter case and with or without a trailing
//! slash. Inner layers see only the route's canonical path.

use std::cmp::Reverse;
use std::sync::Arc;

use axum::extract::Request;
use axum::http::Uri;
use axum::http::uri::PathAndQuery;

/// The templates of all routes, such as `/api/v1/players/{playerId}`. `{*rest}` matches the rest of the path.
#[derive(Clone)]
pub(super) struct Spellings(Arc<[Vec<Part>]>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Fixed(String),
    Named,
    /// The rest of the path, unchanged.
    Rest,
}

impl Spellings {
    pub(super) fn of<'a>(templates: impl IntoIterator<Item = &'a str>) -> Self {
        let part = |part: &str| match part.strip_prefix('{') {
            Some(name) if name.starts_with('*') => Part::Rest,
            Some(_) => Part::Named,
            None => Part::Fixed(part.to_owned()),
        };
        let parts = |template: &str| template.split('/').skip(1).map(part).collect();
        let mut all: Vec<Vec<Part>> = templates.into_iter().map(parts).collect();
        // A literal segment takes precedence over a parameter, and a longer template over a shorter one.
        all.sort_by_key(|route| (Reverse(route.len()), route.clone()));
        Self(all.into())
    }

    /// Rewrites the request's path to its canonical form. A path that matches no route is left unchanged.
    pub(super) fn correct(&self, mut request: Request) -> Request {
        let uri = request.uri();
        let corrected = self.0.iter().find_map(|route| spelled(route, uri.path()));
        if let Some(path) = corrected.filter(|path| path != uri.path())
            && let Some(uri) = with_path(uri, path)
        {
            *request.uri_mut() = uri;
        }
        request
    }
}

/// Returns the canonical form of the path if it matches this route.
fn spelled(route: &[Part], path: &str) -> Option<String> {
    let mut rest = path;
    let mut spelled = String::with_capacity(path.len());
    for part in route {
        rest = rest.strip_prefix('/')?;
        let (word, behind) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        spelled.push('/');
        match part {
            Part::Rest => return Some(spelled + rest),
            Part::Fixed(own) if own.eq_ignore_ascii_case(word) => spelled.push_str(own),
            Part::Named if !word.is_empty() => spelled.push_str(word),
            Part::Fixed(_) | Part::Named => return None,
        }
        rest = behind;
    }
    matches!(rest, "" | "/").then_some(spelled)
}

fn with_path(uri: &Uri, mut path: String) -> Option<Uri> {
    if let Some(query) = uri.query() {
        path.push('?');
        path.push_str(query);
    }
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(PathAndQuery::try_from(path).ok()?);
    Uri::from_parts(parts).ok()
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    #[test]
    fn a_path_is_taken_in_any_case_and_with_a_slash_at_its_end() {
        let spellings = Spellings::of([
            "/health",
            "/api/{id}",
            "/api/{id}/Stats",
            "/api/stats",
            "/docs",
            "/docs/{*asset}",
        ]);
        for (path, corrected) in [
            ("/health", "/health"),
            ("/health/", "/health"),
            ("/HEALTH/?a=/B/", "/health?a=/B/"),
            ("/health//", "/health//"),
            ("/healthy/", "/healthy/"),
            ("//health", "//health"),
            ("/Api/STATS/", "/api/stats"),
            ("/api/AbC/", "/api/AbC"),
            ("/api/AbC/stats", "/api/AbC/Stats"),
            ("/api/", "/api/"),
            ("/api//Stats", "/api//Stats"),
            ("/Docs", "/docs"),
            ("/DOCS/", "/docs/"),
            ("/Docs/A/b.Css/", "/docs/A/b.Css/"),
            ("/", "/"),
            ("http://host/Health/", "http://host/health"),
            ("*", "*"),
        ] {
            let request = Request::get(path).body(Body::empty()).unwrap();
            assert_eq!(spellings.correct(request).uri().to_string(), corrected);
        }
    }
}
