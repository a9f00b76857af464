//! `QuickJS` with one bundle loaded. It has no way out: no files, network, timers or modules; its clock and its chance
//! are what a call brings.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use rquickjs::context::EvalOptions;
use rquickjs::{
    CatchResultExt, CaughtError, Context, Ctx, Function, Module, Object, Runtime, Value,
};
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

const GLOBALS: &str = include_str!("js/globals.js");
const ENVIRONMENT: &str = include_str!("js/environment.js");
const CONTRACT: &str = include_str!("js/contract.js");
const HOST: &str = include_str!("js/host.js");
/// Promises' jobs of one call that are stopped, each within a moment.
const STOPPED_MAX: u32 = 1_000;
/// CPU time for freeing a battle.
const FORGET_MAX: Duration = Duration::from_secs(1);

/// What an interpreter may use.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Limits {
    /// Bytes of all its battles.
    pub memory: usize,
    /// Bytes of nested calls.
    pub stack: usize,
    /// How long loading a bundle may compute: a large one takes a second or two.
    pub load: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self { memory: 512 * 1024 * 1024, stack: 1024 * 1024, load: Duration::from_secs(30) }
    }
}

/// An exception: what the host says of one, whoever caught it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Exception {
    #[serde(rename = "fault")]
    pub(crate) message: String,
    #[serde(default)]
    pub(crate) stack: String,
    #[serde(default)]
    pub(crate) log: Vec<String>,
}

/// When a call has computed for too long, by the thread's own clock: on a busy machine nobody loses a battle.
#[derive(Default)]
struct Budget {
    until: Cell<Duration>,
    is_over: Cell<bool>,
}

impl Budget {
    fn begin(&self, longest: Duration) {
        self.until.set(computed(ClockId::ThreadCPUTime) + longest);
        self.is_over.set(false);
    }

    fn is_over(&self) -> bool {
        let is_over = computed(ClockId::ThreadCPUTime) > self.until.get();
        self.is_over.set(self.is_over.get() || is_over);
        is_over
    }
}

/// For how long this thread or process has computed.
pub(crate) fn computed(clock: ClockId) -> Duration {
    let time = clock_gettime(clock);
    Duration::new(time.tv_sec.unsigned_abs(), u32::try_from(time.tv_nsec).unwrap_or(0))
}

/// Promises that were rejected without anybody who cares, so far.
type Unhandled = Rc<RefCell<Vec<Exception>>>;

/// A bundle that is loaded.
pub(crate) struct Loaded<'js> {
    ctx: Ctx<'js>,
    enter: Function<'js>,
    leave: Function<'js>,
    forget: Function<'js>,
    budget: Rc<Budget>,
    unhandled: Unhandled,
}

/// Loads a bundle and works with it. The interpreter goes with the end of the work.
pub(crate) fn with<T>(
    limits: Limits,
    file: &str,
    source: &str,
    work: impl for<'js> FnOnce(Result<(Loaded<'js>, String), Exception>) -> T,
) -> Result<T, rquickjs::Error> {
    let runtime = Runtime::new()?;
    runtime.set_memory_limit(limits.memory);
    runtime.set_max_stack_size(limits.stack);
    let budget = Rc::<Budget>::default();
    let judge = budget.clone();
    runtime.set_interrupt_handler(Some(Box::new(move || judge.is_over())));
    let unhandled = Unhandled::default();
    let rejected = unhandled.clone();
    runtime.set_host_promise_rejection_tracker(Some(Box::new(
        move |ctx, _, reason, is_handled| {
            let exception = described(&ctx, &reason);
            let mut rejected = rejected.borrow_mut();
            if is_handled {
                rejected.retain(|known| known.message != exception.message);
            } else {
                rejected.push(exception);
            }
        },
    )));
    let context = Context::full(&runtime)?;
    Ok(context.with(|ctx| {
        budget.begin(limits.load);
        let loaded = load(&ctx, file, source).catch(&ctx).map_err(|caught| {
            let mut exception = exception(&ctx, &caught);
            if budget.is_over.get() {
                let ms = limits.load.as_millis();
                exception.message = format!("Loading the rules takes more than {ms} ms");
            }
            exception
        });
        work(loaded.map(|(host, about)| {
            let [enter, leave, forget] = host;
            (Loaded { ctx: ctx.clone(), enter, leave, forget, budget, unhandled }, about)
        }))
    }))
}

fn load<'js>(
    ctx: &Ctx<'js>,
    file: &str,
    source: &str,
) -> rquickjs::Result<([Function<'js>; 3], String)> {
    let () = eval(ctx, "globals.js", GLOBALS)?;
    let environment: Object<'_> = eval(ctx, "environment.js", ENVIRONMENT)?;
    let contract: Object<'_> =
        eval::<Function<'_>>(ctx, "contract.js", CONTRACT)?.call((environment.clone(),))?;
    let host: Object<'_> =
        eval::<Function<'_>>(ctx, "host.js", HOST)?.call((environment, contract))?;
    let () = eval(ctx, "common.js", COMMON)?;
    let exported = match eval::<Value<'_>>(ctx, file, source) {
        Ok(_) => eval(ctx, "exports", EXPORTS)?,
        Err(error) if is_module(source) => {
            // What it was as a script is of no interest.
            let _ = (error, ctx.catch());
            let (module, evaluated) = Module::declare(ctx.clone(), file, source)?.eval()?;
            evaluated.finish::<()>()?;
            let exported = rquickjs::Array::new(ctx.clone())?;
            exported.set(0, module.namespace()?)?;
            exported.into_value()
        }
        Err(error) => return Err(error),
    };
    // Whatever a bundle left to be done while it was loaded.
    while ctx.drain_jobs().is_err() {}
    let load: Function<'_> = host.get("load")?;
    let about = load.call((exported,))?;
    Ok(([host.get("enter")?, host.get("leave")?, host.get("forget")?], about))
}

/// What bundles in the manner of Node find. It is a script of its own: places in the bundle stay as they are, and it begins
/// with its own `'use strict'`.
const COMMON: &str = "var module = { exports: {} }, exports = module.exports;";

/// Where a script may leave its rules. A top-level `const`, `let` or `class` is not a property of `globalThis`.
const EXPORTS: &str =
    "[module.exports, globalThis.rules, typeof rules === 'undefined' ? undefined : rules]";

/// Whether a bundle that is no script may be an ES module.
fn is_module(source: &str) -> bool {
    ["export", "import"].iter().any(|word| {
        source.match_indices(word).any(|(at, _)| {
            let before = source[..at].trim_end_matches([' ', '\t']).chars().next_back();
            let after = source[at + word.len()..].chars().next();
            matches!(before, None | Some('\n' | '\r' | ';' | '}' | '/'))
                && matches!(after, Some(' ' | '{' | '*' | '\n' | '\t' | '"' | '\''))
        })
    })
}

fn eval<'js, T: rquickjs::FromJs<'js>>(
    ctx: &Ctx<'js>,
    file: &str,
    source: &str,
) -> rquickjs::Result<T> {
    let mut options = EvalOptions::default();
    options.strict = false;
    options.filename = Some(file.to_owned());
    ctx.eval_with_options(source, options)
}

fn exception<'js>(ctx: &Ctx<'js>, caught: &CaughtError<'js>) -> Exception {
    match caught {
        CaughtError::Exception(exception) => described(ctx, exception.as_value()),
        CaughtError::Value(value) => described(ctx, value),
        CaughtError::Error(error) => {
            Exception { message: error.to_string(), stack: String::new(), log: Vec::new() }
        }
    }
}

fn described<'js>(ctx: &Ctx<'js>, thrown: &Value<'js>) -> Exception {
    let part =
        |name: &str| thrown.as_object().and_then(|it| it.get::<_, Option<String>>(name).ok()?);
    let message = match (part("name"), part("message")) {
        (Some(name), Some(message)) if message.contains("load module") => {
            format!("{name}: {message}: rules are one file, so bundle what they import")
        }
        (Some(name), Some(message)) => format!("{name}: {message}"),
        _ => {
            let text = ctx.json_stringify(thrown.clone()).ok().flatten();
            format!("thrown: {}", text.and_then(|it| it.to_string().ok()).unwrap_or_default())
        }
    };
    Exception { message, stack: part("stack").unwrap_or_default(), log: Vec::new() }
}

impl Loaded<'_> {
    /// Frees a battle's state.
    pub(crate) fn forget(&self, battle: u64) {
        self.budget.begin(FORGET_MAX);
        // It runs no code of the rules, and a state that stays does no harm to others.
        let _ = self.forget.call::<_, ()>((battle,)).catch(&self.ctx);
    }

    /// Alternates between the host and promise jobs until the host has the answer.
    fn run(&self, request: &str) -> Result<String, Exception> {
        let caught = |caught| exception(&self.ctx, &caught);
        let mut step = self.enter.call::<_, ()>((request,)).map(|()| None);
        loop {
            let answer = step.catch(&self.ctx).map_err(caught);
            let stopped = self.run_jobs();
            match (answer?, stopped) {
                (_, Some(stopped)) => return Err(stopped),
                (Some(answer), None) => return Ok(answer),
                (None, None) => step = self.leave.call::<_, Option<String>>(()),
            }
        }
    }

    /// Runs all promise jobs. Returns the exception of the first one that was stopped for taking too long.
    fn run_jobs(&self) -> Option<Exception> {
        let (mut thrown, mut stopped) = (None, 0);
        while let Err(job) = self.ctx.drain_jobs() {
            if self.budget.is_over.get() {
                let value = job.into_value(&self.ctx);
                thrown = thrown.or_else(|| Some(described(&self.ctx, &value.ok()?)));
                // What waits behind it is stopped, too: it must not wake in the next call, which is another battle's.
                stopped += 1;
                if stopped == STOPPED_MAX {
                    break;
                }
            }
        }
        thrown
    }

    /// One call; an exception is an answer like any other. `Err` says where it was when it had taken longer than it may.
    pub(crate) fn call(&self, request: &str, longest: Duration) -> Result<String, String> {
        self.budget.begin(longest);
        self.unhandled.borrow_mut().clear();
        let answer = self.run(request);
        if self.budget.is_over.get() {
            return Err(answer.err().map(|thrown| thrown.stack).unwrap_or_default());
        }
        let rejected = self.unhandled.borrow_mut().drain(..).next();
        match rejected.map_or(answer, Err) {
            Ok(answer) => Ok(answer),
            Err(exception) => Ok(serde_json::to_string(&exception).unwrap_or_default()),
        }
    }
}
