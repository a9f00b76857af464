//! The language of the request that is being served. Errors are turned into responses without their request, so it is
//! a task-local value.

use serverv2_base::language::Language;

tokio::task_local! {
    static LANGUAGE: Language;
}

/// Runs `serve` with `language` as the current language.
pub(crate) fn scope<F: Future>(language: Language, serve: F) -> impl Future<Output = F::Output> {
    LANGUAGE.scope(language, serve)
}

/// Returns the language that the current request asked for.
pub(crate) fn current() -> Language {
    LANGUAGE.try_with(|language| *language).unwrap_or_default()
}

/// Translates a fixed text for the current request.
pub(crate) fn text(text: &str) -> &str {
    current().text(text)
}
