// The main loop of a runner in Node. It speaks the protocol of runner.rs, and loads a bundle as interpreter.rs does. The
// server measures time and memory from outside, and sends SIGINT to end a call (watch.rs).
//
// This file must never touch `process.stdout`, which would make the pipe non-blocking.

const { readSync, writeSync } = require('node:fs');
const v8 = require('node:v8');
const vm = require('node:vm');

// Otherwise `**` calls the C library, whose results depend on the CPU. Earlier versions never do.
if (Number.parseInt(process.versions.v8, 10) >= 13) v8.setFlagsFromString('--no-use-std-math-pow');
for (const signal of ['SIGTERM', 'SIGHUP']) process.on(signal, () => {});

let input = Buffer.allocUnsafe(1 << 16);
let [start, end] = [0, 0];

/** Reads until this many bytes are buffered. Returns false at the end of the input. @param {number} count */
function fill(count) {
  if (start + count > input.length || start === end) {
    const next = count > input.length ? Buffer.allocUnsafe(count) : input;
    [input, start, end] = [next, 0, input.copy(next, 0, start, end)];
  }
  while (end - start < count) {
    const read = readSync(0, input, end, input.length - end);
    if (read === 0) return false;
    end += read;
  }
  return true;
}

/** @returns {string | null} The next frame, or null at the end of the input. */
function read() {
  if (!fill(4)) return null;
  const length = input.readUInt32LE(start);
  start += 4;
  if (!fill(length)) return null;
  start += length;
  return input.toString('utf8', start - length, start);
}

/** @returns {boolean} Whether both frames of another call have been read. */
function hasCall() {
  const second = end - start >= 4 ? start + 4 + input.readUInt32LE(start) : end;
  return end - second >= 4 && end - second >= 4 + input.readUInt32LE(second);
}

/** Reused for the replies that are sure to fit, which saves measuring them. */
const output = Buffer.allocUnsafe(1 << 20);

/** @param {string[]} frames */
function write(...frames) {
  const fits = frames.reduce((sum, text) => sum + 4 + 3 * text.length, 0) <= output.length;
  const bytes = fits ? output : Buffer.allocUnsafe(frames.reduce((sum, text) => sum + 4 + Buffer.byteLength(text), 0));
  let at = 0;
  for (const text of frames) {
    const length = bytes.write(text, at + 4);
    at = bytes.writeUInt32LE(length, at) + length;
  }
  for (let written = 0; written < at; ) written += writeSync(1, bytes, written, at - written);
}

// Contextified globals are slower. The context has its own promise jobs, which run whenever a script in it ends.
const context = vm.createContext(vm.constants.DONT_CONTEXTIFY, { microtaskMode: 'afterEvaluate', codeGeneration: { strings: true, wasm: false } });
const NOTHING = new vm.Script('');
const runJobs = (/** @type {object} */ options) => NOTHING.runInContext(context, options);

const refusalOf = (/** @type {string} */ name) => `could not load module '${name}': rules must be a single file, so bundle their imports`;
/** The module that the rules have tried to import during this call. @type {string | null} */
let imported = null;

/** Throws a string, because an error of this realm would lead the rules to `process`. @param {string} name */
function refuseImport(name) {
  imported = name;
  throw refusalOf(name);
}

/** @param {string} filename @param {string} source */
const evaluate = (filename, source) =>
  new vm.Script(source, { filename, importModuleDynamically: refuseImport }).runInContext(context, { displayErrors: false });

const INTERRUPTED = Symbol('interrupted');
const GUARDED = new vm.Script('guarded()');

/** Returns the result of `work`, or `INTERRUPTED`. @param {() => any} work */
function guard(work) {
  globalThis.guarded = work;
  try {
    return GUARDED.runInThisContext({ breakOnSigint: true, displayErrors: false });
  } catch (error) {
    if (error?.code !== 'ERR_SCRIPT_EXECUTION_INTERRUPTED') throw error;
  }
  // The remaining jobs must not run during another battle's call. A timeout in one of them drops all.
  for (;;) {
    try {
      runJobs({ timeout: 10 });
      return INTERRUPTED;
    } catch {}
  }
}

/** The reasons of the promises that were rejected without a handler. @type {unknown[]} */
const unhandled = [];
process.on('unhandledRejection', (reason) => unhandled.push(reason));
process.on('rejectionHandled', () => {});
/** Lets Node report those, and V8 finish its background work. */
async function nextTurn() {
  await new Promise(setImmediate);
  if (imported === null) return;
  // The refusal arrives only now, and must not run code during another battle's call.
  guard(runJobs);
  await new Promise(setImmediate);
  unhandled.unshift(new ReferenceError(refusalOf(imported)));
  imported = null;
}

/** Returns the reply for an exception that the host has not caught. @param {any} thrown */
function faultOf(thrown) {
  let [fault, stack] = ['thrown: ', ''];
  try {
    const isError = typeof thrown?.name === 'string' && typeof thrown.message === 'string';
    fault = isError ? `${thrown.name}: ${thrown.message}` : fault + (JSON.stringify(thrown) ?? '');
    // Node puts the position of a syntax error first.
    if (typeof thrown?.stack === 'string') stack = thrown.stack.replace(/^(\S+:\d+)\n(?:.*\r?\n([ \t]*)\^)?[\s\S]*/, (_, line, indent = '') => `    at ${line}:${indent.length + 1}`);
  } catch {}
  return JSON.stringify({ fault: fault.toWellFormed(), stack: stack.toWellFormed() });
}

/** Evaluates a bundle. Returns what may be its exports, or `INTERRUPTED`. @param {any} init @param {string} source */
async function exportsOf({ file, scripts, is_module: isModule }, source) {
  evaluate('common.js', scripts.common);
  try {
    return guard(() => (evaluate(file, source), evaluate('exports', scripts.exports)));
  } catch (error) {
    if (!isModule) throw error;
  }
  // Only an error that passes through a script gets its position.
  globalThis.guarded = () => new vm.SourceTextModule(source, { context, identifier: file, importModuleDynamically: refuseImport });
  const module = GUARDED.runInThisContext();
  await module.link((name) => Promise.reject(new ReferenceError(refusalOf(name))));
  // The promise belongs to the context, so the module's status tells sooner.
  if (guard(() => (module.evaluate().catch(() => {}), runJobs())) === INTERRUPTED) return INTERRUPTED;
  if (module.status === 'errored') throw module.error;
  return [module.namespace];
}

/** Alternates between the host and promise jobs until the host has the reply. @param {any} host @param {string} request */
function answer(host, request) {
  let reply = null;
  try {
    host.enter(request);
    while (reply === null) {
      runJobs();
      reply = host.leave();
    }
  } catch (error) {
    reply = faultOf(error);
  }
  runJobs();
  return reply;
}

/** See `FLUSH_AFTER` and `Replies` in runner/serve.rs. */
const FLUSH_AFTER_MICROS = 1000;

/** @param {any} host @param {number} memoryMax In bytes, beyond what the process has without the rules. @param {number} base */
async function serve(host, memoryMax, base) {
  let resident = process.memoryUsage.rss();
  /** The replies that have yet to be written. @type {{ micros: number, text: string }[]} */
  const waiting = [];
  for (let header = read(); header !== null; header = read()) {
    const request = read();
    if (request === null) return;
    for (const battle of JSON.parse(header).dropped) host.forget(battle);
    unhandled.length = 0;
    const before = process.cpuUsage();
    const reply = guard(() => answer(host, request));
    await nextTurn();
    const { user, system } = process.cpuUsage(before);
    waiting.push({ micros: user + system, text: reply === INTERRUPTED ? '' : unhandled.length > 0 ? faultOf(unhandled[0]) : reply });
    if (hasCall() && waiting.reduce((sum, it) => sum + it.micros, 0) < FLUSH_AFTER_MICROS) continue;
    const growth = process.memoryUsage.rss() - resident;
    resident += growth;
    const frames = waiting.flatMap(({ micros, text }, at) => {
      const cpu = { secs: Math.floor(micros / 1e6), nanos: (micros % 1e6) * 1e3 };
      return [JSON.stringify({ cpu, heap_growth: at === waiting.length - 1 ? growth : 0, is_out_of_memory: resident - base > memoryMax }), text];
    });
    waiting.length = 0;
    write(...frames);
  }
}

async function main() {
  const init = JSON.parse(read());
  const source = read();
  const run = (/** @type {string} */ name) => evaluate(`${name}.js`, init.scripts[name]);
  run('globals');
  const restoreLocales = run('node-globals');
  write(run('probes'));
  if (source === null) return;
  if (init.has_locales) restoreLocales();
  const environment = run('environment');
  const host = run('host')(environment, run('contract')(environment), run('forms'), run('spectators'), run('lockdown'));
  const base = process.memoryUsage.rss();
  try {
    const exported = await exportsOf(init, source);
    const about = exported === INTERRUPTED ? exported : guard(() => host.load(exported));
    if (about === INTERRUPTED) return write('');
    await nextTurn();
    write(about);
  } catch (error) {
    return write(faultOf(error));
  }
  await serve(host, init.limits.memory * 1.5, base);
}

main().then(
  () => process.exit(0),
  (error) => (console.error(error), process.exit(1)),
);
