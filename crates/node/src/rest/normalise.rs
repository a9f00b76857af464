//! Path normalisation. Like the Node server, this accepts paths in any letter case and with or without a trailing
//! slash. Inner layers see only the route's canonical path.

use std::cmp::Reverse;
use std::sync::Arc;

use axum::extract::Request;
use axum::http::Uri;
use axum::http::uri::PathAndQuery;

/// The templates of all routes, such as `/api/v1/players/{playerId}`. `{*rest}` matches the rest of the path.
#[derive(Clone)]
pub(super) struct PathNormaliser(Arc<[Vec<PathSegment>]>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PathSegment {
    Literal(String),
    Parameter,
    /// The rest of the path, unchanged.
    Rest,
}

impl PathNormaliser {
    pub(super) fn new<'a>(templates: impl IntoIterator<Item = &'a str>) -> Self {
        let part = |part: &str| match part.strip_prefix('{') {
            Some(name) if name.starts_with('*') => PathSegment::Rest,
            Some(_) => PathSegment::Parameter,
            None => PathSegment::Literal(part.to_owned()),
        };
        let parts = |template: &str| template.split('/').skip(1).map(part).collect();
        let mut all: Vec<Vec<PathSegment>> = templates.into_iter().map(parts).collect();
        // A literal segment takes precedence over a parameter, and a longer template over a shorter one.
        all.sort_by_key(|route| (Reverse(route.len()), route.clone()));
        Self(all.into())
    }

    /// Rewrites the request's path to its canonical form. A path that matches no route is left unchanged.
    pub(super) fn normalise(&self, mut request: Request) -> Request {
        let uri = request.uri();
        let canonical = self.0.iter().find_map(|route| canonical_path(route, uri.path()));
        if let Some(path) = canonical.filter(|path| path != uri.path())
            && let Some(uri) = with_path(uri, path)
        {
            *request.uri_mut() = uri;
        }
        request
    }
}

/// Returns the canonical form of the path if it matches this route.
fn canonical_path(route: &[PathSegment], path: &str) -> Option<String> {
    let mut rest = path;
    let mut canonical_path = String::with_capacity(path.len());
    for part in route {
        rest = rest.strip_prefix('/')?;
        let (segment, remainder) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        canonical_path.push('/');
        match part {
            PathSegment::Rest => return Some(canonical_path + rest),
            PathSegment::Literal(literal) if literal.eq_ignore_ascii_case(segment) => {
                canonical_path.push_str(literal);
            }
            PathSegment::Parameter if !segment.is_empty() => canonical_path.push_str(segment),
            PathSegment::Literal(_) | PathSegment::Parameter => return None,
        }
        rest = remainder;
    }
    matches!(rest, "" | "/").then_some(canonical_path)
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
    fn path_matches_in_any_case_and_with_trailing_slash() {
        let normaliser = PathNormaliser::new([
            "/health",
            "/api/{id}",
            "/api/{id}/Stats",
            "/api/stats",
            "/docs",
            "/docs/{*asset}",
        ]);
        for (path, canonical) in [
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
            assert_eq!(normaliser.normalise(request).uri().to_string(), canonical);
        }
    }
}
