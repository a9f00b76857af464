//! Checks that a pack's look loads, as far as that is possible without a browser.

use std::time::{Duration, Instant};

use rquickjs::{CatchResultExt as _, Context, Module, Runtime};

use crate::Limits;
use crate::interpreter::exception;

const LOAD_TIMEOUT: Duration = Duration::from_secs(30);

/// Notes when the look uses one of the browser's globals with a lower-case name. Those in upper case are too many.
const BROWSER: &str = "globalThis.console = new Proxy({}, { get: () => () => {} });
    for (const name of `window self document navigator location history screen parent top frames customElements crypto
        localStorage sessionStorage indexedDB devicePixelRatio innerWidth innerHeight fetch matchMedia getComputedStyle
        addEventListener removeEventListener dispatchEvent postMessage requestAnimationFrame requestIdleCallback
        setTimeout clearTimeout setInterval clearInterval structuredClone atob btoa createImageBitmap reportError
        visualViewport speechSynthesis`.split(/\\s+/))
      Object.defineProperty(globalThis, name, { configurable: true, get() { globalThis.needsBrowser = true } });";

const IMPORTER: &str = "import draw from 'look.js';
    if (typeof draw !== 'function') throw new SyntaxError('a look must have a function as its default export');";

/// Returns why a look does not load.
pub(super) fn load_error(look: &str) -> Option<String> {
    let (runtime, started) = (Runtime::new().ok()?, Instant::now());
    runtime.set_memory_limit(Limits::default().memory);
    runtime.set_interrupt_handler(Some(Box::new(move || started.elapsed() > LOAD_TIMEOUT)));
    Context::full(&runtime).ok()?.with(|ctx| {
        let load = || {
            ctx.eval::<(), _>(BROWSER)?;
            Module::declare(ctx.clone(), "look.js", look)?;
            Module::evaluate(ctx.clone(), "page.js", IMPORTER)?.finish::<()>()
        };
        let thrown = exception(&ctx, &load().catch(&ctx).err()?);
        let message = thrown.message.replace("rules must", "a look must");
        let lacks_class = message.strip_prefix("ReferenceError: ").is_some_and(|it| {
            it.starts_with(char::is_uppercase) && it.ends_with(" is not defined")
        });
        let needs_browser = lacks_class || ctx.globals().contains_key("needsBrowser").ok()?;
        if needs_browser && !message.starts_with("SyntaxError") {
            return None;
        }
        let place = thrown.stack.find("look.js:").map(|at| &thrown.stack[at..]);
        Some(match place.and_then(|it| it.split([')', '\n']).next()) {
            Some(place) => format!("{message} ({place})"),
            None => message,
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistakes_are_reported_and_browser_apis_are_not() {
        for (look, part) in [
            ("\nexport default () => {", "look.js:2"),
            ("import 'react'; export default () => 1", "a look must be a single file"),
            ("document.title; export const draw = () => 1", "'default'"),
            ("export default 'board'", "a function as its default export"),
            (
                "\n\nexport const title = tilte; export default () => 1",
                "tilte is not defined (look.js:3",
            ),
        ] {
            let error = load_error(look).unwrap_or_default();
            assert!(error.contains(part), "{look}: {error}");
        }
        for start in
            ["console.log(1)", "document.createElement('p')", "new ResizeObserver(() => {})"]
        {
            assert_eq!(load_error(&format!("{start}; export default () => 1")), None);
        }
    }
}
