//! Checks that a pack's look loads, as far as that is possible without a browser.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rquickjs::{CatchResultExt as _, Context, Module, Runtime};

use super::sources::{named_file, source_map};
use crate::bundle::Bundle;
use crate::interpreter::{Limits, exception};
use crate::trace::{SourceMapper, SourcePosition};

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

/// A look, with the way back to the author's sources.
pub(crate) struct LookSource {
    file: String,
    code: Arc<str>,
    pub(crate) trace: SourceMapper,
}

impl LookSource {
    /// Returns a bundle's look. Its name and its source map are not in the bundle, but in the pack's directory.
    pub(crate) fn read(bundle: &Bundle, dir: &Path) -> Option<Self> {
        let code = bundle.look.clone()?;
        let file = named_file(dir, "look").unwrap_or_else(|| "look.js".into());
        let map = source_map(dir, &file);
        Some(Self {
            trace: SourceMapper::new(file.clone(), code.clone(), map.as_deref()),
            file,
            code,
        })
    }

    /// Returns why the look does not load, and where.
    pub(crate) fn load_error(&self) -> Option<(String, Option<SourcePosition>)> {
        let (message, stack) = load_error(&self.code)?;
        let position = stack.split("look.js:").nth(1).and_then(|place| {
            let mut numbers = place.split([':', ')', '\n']).map(|it| it.parse().ok());
            Some(self.trace.original(None, numbers.next()??, numbers.next().flatten().unwrap_or(1)))
        });
        Some((
            if position.is_some() { message } else { format!("{}: {message}", self.file) },
            position,
        ))
    }
}

/// Returns the message and the stack trace with which a look fails to load.
fn load_error(look: &str) -> Option<(String, String)> {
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
        Some((message, thrown.stack))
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
            ("document.title; export const draw = () => 1", "look.js: SyntaxError"),
            ("export default 'board'", "a function as its default export"),
            (
                "\n\nexport const title = tilte; export default () => 1",
                "tilte is not defined at look.js:3",
            ),
        ] {
            let bundle = Bundle::default().with_look(look);
            let source = LookSource::read(&bundle, Path::new("missing")).unwrap();
            let (message, position) = source.load_error().unwrap();
            let error =
                format!("{message} at {}", position.map(|it| it.to_string()).unwrap_or_default());
            assert!(error.contains(part), "{look}: {error}");
        }
        for start in
            ["console.log(1)", "document.createElement('p')", "new ResizeObserver(() => {})"]
        {
            assert_eq!(load_error(&format!("{start}; export default () => 1")), None);
        }
    }
}
