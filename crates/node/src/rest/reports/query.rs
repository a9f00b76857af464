//! Parses query strings as the Node server does: a number is the leading digits of a value, and a value without any
//! counts as absent.

use axum::http::{StatusCode, Uri};

use super::{ReportRouteError, route_error};

const PAGE_DEFAULT: usize = 20;
/// Maximum `limit` for a page of results.
pub const PAGE_MAX: usize = 100;
/// Maximum `limit` for a player search.
pub const SEARCH_RESULTS_MAX: usize = 50;
/// Maximum length of a search term. It exceeds any name in any letter case, so truncation does not change the result.
pub const TERM_BYTES_MAX: usize = 1_024;

/// A request's query parameters. If a name is repeated, the first value is used.
pub(in crate::rest) struct QueryParams(Vec<(String, String)>);

/// The limit and offset of a page.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Pagination {
    pub(super) limit: usize,
    pub(super) offset: u64,
}

impl QueryParams {
    pub(in crate::rest) fn from_uri(uri: &Uri) -> Self {
        let read = axum::extract::Query::<Vec<(String, String)>>::try_from_uri(uri);
        Self(read.map(|axum::extract::Query(pairs)| pairs).unwrap_or_default())
    }

    /// Returns a parameter's text.
    pub(in crate::rest) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Returns a parameter as a number.
    pub(in crate::rest) fn number(&self, name: &str) -> Option<i64> {
        leading_number(self.get(name)?)
    }

    /// Validates `limit` and `offset`.
    pub(super) fn page(&self) -> Result<Pagination, ReportRouteError> {
        let limit = self.limit(PAGE_MAX)?;
        let offset = self.number("offset").unwrap_or(0);
        let offset = u64::try_from(offset).map_err(|_| {
            route_error(StatusCode::BAD_REQUEST, "Invalid offset", "Offset must be non-negative")
        })?;
        Ok(Pagination { limit, offset })
    }

    /// Validates the `limit` of a search.
    pub(super) fn search_limit(&self) -> Result<usize, ReportRouteError> {
        self.limit(SEARCH_RESULTS_MAX)
    }

    /// Validates `search`.
    pub(super) fn search(&self) -> Result<&str, ReportRouteError> {
        let term = self.get("search").filter(|term| !term.is_empty());
        let term = term.ok_or_else(|| {
            let text = "Search query is required";
            route_error(StatusCode::BAD_REQUEST, "Missing search parameter", text)
        })?;
        Ok(&term[..term.floor_char_boundary(TERM_BYTES_MAX)])
    }

    fn limit(&self, max: usize) -> Result<usize, ReportRouteError> {
        let limit = self.number("limit").filter(|limit| *limit != 0);
        let limit = limit.map_or(Some(PAGE_DEFAULT), |limit| usize::try_from(limit).ok());
        limit.filter(|limit| (1..=max).contains(limit)).ok_or_else(|| {
            let text = format!("Limit must be between 1 and {max}");
            route_error(StatusCode::BAD_REQUEST, "Invalid limit", text)
        })
    }
}

/// Parses an optional sign and digits after leading whitespace, ignoring the rest. Saturates on overflow.
pub(in crate::rest) fn leading_number(text: &str) -> Option<i64> {
    let text = text.trim_start();
    let (negative, digits) = match text.as_bytes().first()? {
        b'-' => (true, &text[1..]),
        b'+' => (false, &text[1..]),
        _ => (false, text),
    };
    let end = digits.bytes().take_while(u8::is_ascii_digit).count();
    if end == 0 {
        return None;
    }
    let number: i64 = digits[..end].parse().unwrap_or(i64::MAX);
    Some(if negative { -number } else { number })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leading_number_ignores_trailing_text() {
        for (text, number) in [
            ("12", Some(12)),
            ("12abc", Some(12)),
            (" 7", Some(7)),
            ("-3", Some(-3)),
            ("+3", Some(3)),
            ("1e9", Some(1)),
            ("99999999999999999999", Some(i64::MAX)),
            ("", None),
            ("abc", None),
            ("-", None),
            ("é1", None),
        ] {
            assert_eq!(leading_number(text), number, "{text:?}");
        }
    }

    #[test]
    fn non_numeric_is_ignored_and_out_of_range_is_rejected() {
        let page = |query: &str| {
            let uri: Uri = format!("/x?{query}").parse().unwrap();
            QueryParams::from_uri(&uri).page().map_err(|error| error.status)
        };
        let limits = |limit, offset| Ok(Pagination { limit, offset });
        assert_eq!(page(""), limits(20, 0));
        assert_eq!(page("limit=0&offset=x"), limits(20, 0));
        assert_eq!(page("limit=100&offset=5b"), limits(100, 5));
        assert_eq!(page("limit=3&limit=101"), limits(3, 0));
        for bad in ["limit=101", "limit=-1", "offset=-1", "limit=9999999999999999999999"] {
            assert_eq!(page(bad), Err(StatusCode::BAD_REQUEST), "{bad}");
        }
    }
}
