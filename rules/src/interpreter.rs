//! A sandboxed `QuickJS` interpreter with one bundle loaded. It has no access to files, the network, timers or modules.
//! Each call supplies the time and the RNG seed.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};
use std::time::Duration;

use rquickjs::context::EvalOptions;
use rquickjs::{
    CatchResultExt, CaughtError, Coerced, Context, Ctx, Function, Module, Object, Runtime, Value,
};
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

use self::json::{JsonWriter, Purpose};
use crate::rng::chacha_block;

mod json;

const GLOBALS: &str = include_str!("js/globals.js");
const ENVIRONMENT: &str = include_str!("js/environment.js");
const CONTRACT: &str = include_str!("js/contract.js");
const FORMS: &str = include_str!("js/forms.js");
const SPECTATORS: &str = include_str!("js/spectators.js");
const LOCKDOWN: &str = include_str!("js/lockdown.js");
const HOST: &str = include_str!("js/host.js");
/// What a runner in Node needs to do the same as [`load`], by name.
pub(crate) const SCRIPTS: [(&str, &str); 9] = [
    ("globals", GLOBALS),
    ("environment", ENVIRONMENT),
    ("contract", CONTRACT),
    ("forms", FORMS),
    ("spectators", SPECTATORS),
    ("lockdown", LOCKDOWN),
    ("host", HOST),
    ("common", COMMONJS_PRELUDE),
    ("exports", EXPORTS),
];
/// Maximum number of promise jobs to interrupt after a call has timed out. Each runs briefly before it is interrupted.
const INTERRUPTED_JOBS_MAX: u32 = 1_000;
/// CPU time limit for freeing a battle.
const FREE_TIME_LIMIT: Duration = Duration::from_secs(1);

/// Resource limits of an interpreter.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Limits {
    /// Memory for all its battles together, in bytes.
    pub memory: usize,
    /// Stack size, in bytes. rquickjs takes more than 16 MiB for no limit.
    pub stack: usize,
    /// CPU time limit for loading a bundle. A large one takes a second or two.
    pub load: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self { memory: 512 * 1024 * 1024, stack: 16 * 1024 * 1024, load: Duration::from_secs(30) }
    }
}

/// Prefix of a reply that reports an exception.
pub(crate) const EXCEPTION_PREFIX: &[u8] = b"{\"fault\"";

/// A JavaScript exception, in the same format whether the JavaScript host or Rust caught it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Exception {
    #[serde(rename = "fault")]
    pub(crate) message: String,
    #[serde(default)]
    pub(crate) stack: String,
    #[serde(default)]
    pub(crate) log: Vec<String>,
}

/// The time limit of a call. It is measured in thread CPU time, so that a busy host does not make battles fail.
#[derive(Default)]
struct CpuBudget {
    deadline: Cell<Duration>,
    /// The earliest monotonic time at which the deadline can pass. Unlike CPU time, it is read without a system call.
    check_at: Cell<Duration>,
    is_exhausted: Cell<bool>,
}

impl CpuBudget {
    fn start(&self, time_limit: Duration) {
        self.deadline.set(read_clock(ClockId::ThreadCPUTime) + time_limit);
        self.check_at.set(Duration::ZERO);
        self.is_exhausted.set(false);
    }

    fn is_exhausted(&self) -> bool {
        let now = read_clock(ClockId::Monotonic);
        if now >= self.check_at.get() {
            let left = self.deadline.get().saturating_sub(read_clock(ClockId::ThreadCPUTime));
            self.check_at.set(now + left);
            self.is_exhausted.set(left.is_zero());
        }
        self.is_exhausted.get()
    }
}

/// Returns a clock's value, such as the CPU time used by this thread or process.
pub(crate) fn read_clock(clock: ClockId) -> Duration {
    let time = clock_gettime(clock);
    Duration::new(time.tv_sec.unsigned_abs(), u32::try_from(time.tv_nsec).unwrap_or(0))
}

/// The promise rejections that have not been handled so far.
type UnhandledRejections = Rc<RefCell<Vec<Exception>>>;

type SharedWriter<'js> = Rc<RefCell<JsonWriter<'js>>>;

/// A loaded bundle.
pub(crate) struct LoadedBundle<'js> {
    ctx: Ctx<'js>,
    enter: Function<'js>,
    leave: Function<'js>,
    forget: Function<'js>,
    writer: SharedWriter<'js>,
    budget: Rc<CpuBudget>,
    unhandled: UnhandledRejections,
}

/// Loads a bundle and runs `work` with it. The interpreter is dropped when `work` returns.
pub(crate) fn with_bundle<T>(
    limits: Limits,
    file: &str,
    source: &str,
    work: impl for<'js> FnOnce(Result<(LoadedBundle<'js>, String), Exception>) -> T,
) -> Result<T, rquickjs::Error> {
    let runtime = Runtime::new()?;
    runtime.set_memory_limit(limits.memory);
    runtime.set_max_stack_size(limits.stack);
    let budget = Rc::<CpuBudget>::default();
    let handler_budget = budget.clone();
    runtime.set_interrupt_handler(Some(Box::new(move || handler_budget.is_exhausted())));
    let unhandled = UnhandledRejections::default();
    let rejected = unhandled.clone();
    runtime.set_host_promise_rejection_tracker(Some(Box::new(
        move |ctx, _, reason, is_handled| {
            let exception = describe_thrown(&ctx, &reason);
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
        budget.start(limits.load);
        let loaded = load(&ctx, file, source).catch(&ctx).map_err(|caught| {
            let mut exception = exception(&ctx, &caught);
            if budget.is_exhausted.get() {
                let ms = limits.load.as_millis();
                exception.message = format!("Loading the rules took more than {ms} ms");
            }
            exception
        });
        work(loaded.map(|(host, writer, about)| {
            let [enter, leave, forget] = host;
            (
                LoadedBundle { ctx: ctx.clone(), enter, leave, forget, writer, budget, unhandled },
                about,
            )
        }))
    }))
}

fn load<'js>(
    ctx: &Ctx<'js>,
    file: &str,
    source: &str,
) -> rquickjs::Result<([Function<'js>; 3], SharedWriter<'js>, String)> {
    let writer = Rc::new(RefCell::new(JsonWriter::new(ctx)?));
    let () = eval(ctx, "globals.js", GLOBALS)?;
    let environment: Object<'_> = eval(ctx, "environment.js", ENVIRONMENT)?;
    let block = |key: String, nonce, counter| Vec::from(chacha_block(&key, nonce, counter));
    let use_native_blocks: Function<'_> = environment.get("useNativeBlocks")?;
    let () = use_native_blocks.call((Function::new(ctx.clone(), block)?,))?;
    let contract: Object<'_> =
        eval::<Function<'_>>(ctx, "contract.js", CONTRACT)?.call((environment.clone(),))?;
    let forms: Object<'_> = eval(ctx, "forms.js", FORMS)?;
    let spectators: Object<'_> = eval(ctx, "spectators.js", SPECTATORS)?;
    let host: Object<'_> = eval::<Function<'_>>(ctx, "host.js", HOST)?.call((
        environment,
        contract,
        forms,
        spectators,
        eval::<Function<'_>>(ctx, "lockdown.js", LOCKDOWN)?,
        native_json(ctx, &Rc::downgrade(&writer))?,
    ))?;
    let () = eval(ctx, "common.js", COMMONJS_PRELUDE)?;
    let exported = match eval::<Value<'_>>(ctx, file, source) {
        Ok(_) => eval(ctx, "exports", EXPORTS)?,
        Err(error) if is_module(source) => {
            // Discard the error from evaluating it as a script.
            let _ = (error, ctx.catch());
            let (module, evaluated) = Module::declare(ctx.clone(), file, source)?.eval()?;
            evaluated.finish::<()>()?;
            let exported = rquickjs::Array::new(ctx.clone())?;
            exported.set(0, module.namespace()?)?;
            exported.into_value()
        }
        Err(error) => return Err(error),
    };
    // Run any promise jobs that the bundle queued while loading.
    while ctx.drain_jobs().is_err() {}
    let load: Function<'_> = host.get("load")?;
    let about = load.call((exported,))?;
    Ok(([host.get("enter")?, host.get("leave")?, host.get("forget")?], writer, about))
}

/// Returns the writer's functions for the host. They do not own it, because the garbage collector cannot see its values.
fn native_json<'js>(
    ctx: &Ctx<'js>,
    writer: &Weak<RefCell<JsonWriter<'js>>>,
) -> rquickjs::Result<Object<'js>> {
    let native = Object::new(ctx.clone())?;
    for (name, purpose) in
        [("write", Purpose::Text), ("attach", Purpose::View), ("copy", Purpose::State)]
    {
        let writer = writer.clone();
        let function = move |value: Value<'js>, battle: u64, Coerced(name): Coerced<String>| {
            writer.upgrade()?.try_borrow_mut().ok()?.write(&value, (battle, name), purpose)
        };
        native.set(name, Function::new(ctx.clone(), function)?)?;
    }
    let [for_flag, for_links, for_strings] = [writer.clone(), writer.clone(), writer.clone()];
    let has_links = move || Some(for_flag.upgrade()?.try_borrow().ok()?.has_links);
    let links = move |value: Value<'js>| for_links.upgrade()?.try_borrow().ok()?.links(&value);
    let flatten =
        move |value: Value<'js>| for_strings.upgrade()?.try_borrow().ok()?.flatten(&value);
    native.set("hasLinks", Function::new(ctx.clone(), has_links)?)?;
    native.set("links", Function::new(ctx.clone(), links)?)?;
    native.set("flatten", Function::new(ctx.clone(), flatten)?)?;
    Ok(native)
}

/// Defines the globals that CommonJS bundles expect. It is a separate script, so that positions in the bundle are
/// unchanged and the bundle's own `'use strict'` still comes first.
const COMMONJS_PRELUDE: &str = "var module = { exports: {} }, exports = module.exports;";

/// The places where a script may export its rules. A top-level `const`, `let` or `class` is not a property of
/// `globalThis`.
const EXPORTS: &str =
    "[module.exports, globalThis.rules, typeof rules === 'undefined' ? undefined : rules]";

/// Returns whether a bundle that failed as a script looks like an ES module.
pub(crate) fn is_module(source: &str) -> bool {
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

pub(crate) fn exception<'js>(ctx: &Ctx<'js>, caught: &CaughtError<'js>) -> Exception {
    match caught {
        CaughtError::Exception(exception) => describe_thrown(ctx, exception.as_value()),
        CaughtError::Value(value) => describe_thrown(ctx, value),
        CaughtError::Error(error) => {
            Exception { message: error.to_string(), stack: String::new(), log: Vec::new() }
        }
    }
}

fn describe_thrown<'js>(ctx: &Ctx<'js>, thrown: &Value<'js>) -> Exception {
    let part =
        |name: &str| thrown.as_object().and_then(|it| it.get::<_, Option<String>>(name).ok()?);
    let message = match (part("name"), part("message")) {
        (Some(name), Some(message)) if message.contains("load module") => {
            format!("{name}: {message}: rules must be a single file, so bundle their imports")
        }
        (Some(name), Some(message)) => format!("{name}: {message}"),
        _ => {
            let text = ctx.json_stringify(thrown.clone()).ok().flatten();
            format!("thrown: {}", text.and_then(|it| it.to_string().ok()).unwrap_or_default())
        }
    };
    Exception { message, stack: part("stack").unwrap_or_default(), log: Vec::new() }
}

impl LoadedBundle<'_> {
    /// Frees a battle's state.
    pub(crate) fn forget(&self, battle: u64) {
        self.budget.start(FREE_TIME_LIMIT);
        self.writer.borrow_mut().forget(battle);
        // Ignore errors: this runs no code of the rules, and a leaked state does not affect other battles.
        let _ = self.forget.call::<_, ()>((battle,)).catch(&self.ctx);
    }

    /// Alternates between the host and promise jobs until the host has the reply.
    fn run(&self, request: &str) -> Result<String, Exception> {
        let caught = |caught| exception(&self.ctx, &caught);
        let mut step = self.enter.call::<_, ()>((request,)).map(|()| None);
        loop {
            let reply = step.catch(&self.ctx).map_err(caught);
            let interrupted = self.run_jobs();
            match (reply?, interrupted) {
                (_, Some(interrupted)) => return Err(interrupted),
                (Some(reply), None) => return Ok(reply),
                (None, None) => step = self.leave.call::<_, Option<String>>(()),
            }
        }
    }

    /// Runs all promise jobs. Returns the exception of the first one that was interrupted for exceeding the time limit.
    fn run_jobs(&self) -> Option<Exception> {
        let (mut thrown, mut interrupted) = (None, 0);
        while let Err(job) = self.ctx.drain_jobs() {
            if self.budget.is_exhausted.get() {
                let value = job.into_value(&self.ctx);
                thrown = thrown.or_else(|| Some(describe_thrown(&self.ctx, &value.ok()?)));
                // Interrupt the remaining jobs too, so that they do not run during the next call, which may belong to
                // another battle.
                interrupted += 1;
                if interrupted == INTERRUPTED_JOBS_MAX {
                    break;
                }
            }
        }
        thrown
    }

    /// Makes one call. An exception is returned as a normal reply. `Err` holds the stack trace of a call that exceeded
    /// its time limit.
    pub(crate) fn call(&self, request: &str, time_limit: Duration) -> Result<String, String> {
        let mut reply = self.answer(request, time_limit);
        let success = reply.as_mut().ok().filter(|it| !it.as_bytes().starts_with(EXCEPTION_PREFIX));
        self.writer.borrow_mut().finish_call(success);
        reply
    }

    fn answer(&self, request: &str, time_limit: Duration) -> Result<String, String> {
        self.budget.start(time_limit);
        self.unhandled.borrow_mut().clear();
        let reply = self.run(request);
        if self.budget.is_exhausted.get() {
            return Err(reply.err().map(|thrown| thrown.stack).unwrap_or_default());
        }
        let rejected = self.unhandled.borrow_mut().drain(..).next();
        match rejected.map_or(reply, Err) {
            Ok(reply) => Ok(reply),
            Err(exception) => Ok(serde_json::to_string(&exception).unwrap_or_default()),
        }
    }
}
