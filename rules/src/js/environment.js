// biome-ignore-all lint/suspicious/noShadowRestrictedNames: rules may replace the globals, which must not affect this file.
// biome-ignore-all lint/suspicious/noRedundantUseStrict: this is a script.
// Installs the deterministic clock, random generator and console that rules see. Evaluates to the controls that
// host.js uses to set and read them.
(() => {
  'use strict';
  const { Array, Date: SystemDate, Error, Map, Math, Number, Object, Reflect, Set, String, Uint8Array } = globalThis;
  const { stringify } = JSON;
  const { imul } = Math;

  /** Lines of `console` that one call may leave, and characters of each; the rest is dropped. */
  const LINES_MAX = 100;
  const LINE_CHARS_MAX = 1000;
  /** Exceptions that one call may report without failing. */
  const CAUGHT_MAX = 4;
  const STACK_CHARS_MAX = 4000;

  // Time is that of the log, and stands still within a call.
  let now = 0;
  function Date(...given) {
    if (new.target === undefined) return new SystemDate(now).toString();
    return Reflect.construct(SystemDate, given.length === 0 ? [now] : given, new.target);
  }
  Date.prototype = SystemDate.prototype;
  Object.defineProperty(Date.prototype, 'constructor', { value: Date, writable: true, configurable: true });
  Date.UTC = SystemDate.UTC;
  Date.parse = SystemDate.parse;
  Date.now = () => now;
  globalThis.Date = Date;
  globalThis.performance = { now: () => now, timeOrigin: 0 };

  /** @param {number} word @param {number} by */
  const turned = (word, by) => (word << by) | (word >>> (32 - by));

  /** xoshiro128**, for older battles and while the rules load. @param {number[]} key @returns {() => number} */
  function xoshiro([a, b, c, d]) {
    return () => {
      const drawn = imul(turned(imul(b, 5), 7), 9) >>> 0;
      const kept = b << 9;
      c ^= a;
      d ^= b;
      b ^= c;
      a ^= d;
      c ^= kept;
      d = turned(d, 11);
      return drawn;
    };
  }

  /** The words of ChaCha20's eight quarter rounds. */
  const QUARTERS = [0, 4, 8, 12, 1, 5, 9, 13, 2, 6, 10, 14, 3, 7, 11, 15, 0, 5, 10, 15, 1, 6, 11, 12, 2, 7, 8, 13, 3, 4, 9, 14];

  /** @param {string} hex @returns {number[]} */
  function wordsOf(hex) {
    const words = [];
    for (let at = 0; at < hex.length; at += 8) words.push(Number.parseInt(hex.slice(at, at + 8), 16) | 0);
    return words;
  }

  /**
   * A block of ChaCha20's key stream (RFC 8439). V8 compiles this, and the interpreter replaces it with `useNativeBlocks`.
   * @type {(hex: string, nonce: number, counter: number) => number[]}
   */
  let chachaBlock = (hex, nonce, counter) => {
    const input = [0x61707865, 0x3320646e, 0x79622d32, 0x6b206574, ...wordsOf(hex), counter, 0, nonce, 0];
    const block = input.slice();
    for (let step = 0; step < 320; step += 4) {
      const i = QUARTERS[step & 31], j = QUARTERS[(step + 1) & 31], k = QUARTERS[(step + 2) & 31], l = QUARTERS[(step + 3) & 31];
      let a = block[i], b = block[j], c = block[k], d = block[l];
      a = (a + b) | 0; d = turned(d ^ a, 16);
      c = (c + d) | 0; b = turned(b ^ c, 12);
      a = (a + b) | 0; d = turned(d ^ a, 8);
      c = (c + d) | 0; b = turned(b ^ c, 7);
      block[i] = a; block[j] = b; block[k] = c; block[l] = d;
    }
    for (let at = 0; at < 16; at += 1) block[at] = (block[at] + input[at]) | 0;
    return block;
  };

  /** The key stream of ChaCha20. @param {string} hex The key. @param {number} nonce @returns {() => number} */
  function chacha(hex, nonce) {
    let block;
    let drawn = 0;
    return () => {
      if ((drawn & 15) === 0) block = chachaBlock(hex, nonce, drawn / 16);
      return block[drawn++ & 15] >>> 0;
    };
  }

  /** The functions that have a random stream of their own, so that what they show reveals nothing that the battle draws. */
  const NONCES = { __proto__: null, view: 2, changes: 3, validate: 4, suggest: 5, save: 6 };
  /** The key of the current call, in hexadecimal. Its length selects the generator. */
  let hexKey = '00000001000000020000000300000004';
  /** @typedef {number | (() => number)} Stream Only its nonce until the first draw, because most calls draw nothing. */
  /** @type {Stream} */
  let stream = 0;

  /** @returns {() => number} The generator of the current stream. */
  function generator() {
    if (typeof stream !== 'number') return stream;
    stream = hexKey.length === 64 ? chacha(hexKey, stream) : xoshiro(wordsOf(hexKey));
    return stream;
  }

  Math.random = () => {
    const draw = generator();
    return ((draw() >>> 5) * 67_108_864 + (draw() >>> 6)) / 9_007_199_254_740_992;
  };
  const crypto = {
    getRandomValues(array) {
      const bytes = new Uint8Array(array.buffer, array.byteOffset, array.byteLength);
      const draw = generator();
      for (let at = 0; at < bytes.length; at += 1) bytes[at] = draw() >>> 24;
      return array;
    },
    randomUUID() {
      const bytes = crypto.getRandomValues(new Uint8Array(16));
      bytes[6] = (bytes[6] & 0x0f) | 0x40;
      bytes[8] = (bytes[8] & 0x3f) | 0x80;
      const hex = Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
      return hex.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, '$1-$2-$3-$4-$5');
    },
  };
  globalThis.crypto = crypto;

  /** Formats any value for a person. Never throws. @param {unknown} value @returns {string} */
  function shown(value) {
    if (typeof value === 'string') return value;
    try {
      if (value instanceof Error) return value.stack ? `${value}\n${value.stack}` : String(value);
      if (value instanceof Map) return `Map ${stringify([...value])}`;
      if (value instanceof Set) return `Set ${stringify([...value])}`;
      return typeof value === 'object' ? (stringify(value) ?? 'undefined') : String(value);
    } catch {
      return Object.prototype.toString.call(value);
    }
  }

  /** @type {string[]} */
  let lines = [];
  /** Counters of `console.count`. They last for one call, since battles share the interpreter. */
  const counts = new Map();
  /** Whether nobody reads the output, which is then not even formatted. */
  let isMuted = false;
  /** @param {unknown[]} values */
  const print = (...values) => {
    if (!isMuted && lines.length < LINES_MAX) lines.push(values.map(shown).join(' ').slice(0, LINE_CHARS_MAX));
  };
  /** @type {{ message: string, stack: string }[]} */
  let caught = [];
  /** Notes an exception that does not fail the call, for the node's log. Never throws. @param {unknown} error */
  function noteCaught(error) {
    if (caught.length >= CAUGHT_MAX) return;
    try {
      const [message, stack] = error instanceof Error ? [`${error.name}: ${error.message}`, `${error.stack}`] : [`thrown: ${shown(error)}`, ''];
      caught.push({ message: message.slice(0, LINE_CHARS_MAX), stack: stack.slice(0, STACK_CHARS_MAX) });
    } catch {}
  }
  /** @param {unknown[]} values */
  const printHeading = (...values) => {
    if (values.length > 0) print(...values);
  };
  /** @param {string} names @param {Function} method */
  const methods = (names, method) => Object.fromEntries(names.split(' ').map((name) => [name, method]));
  globalThis.console = {
    ...methods('log info warn debug trace dirxml', print),
    /** @param {unknown[]} values */
    error(...values) {
      for (const value of values) if (value instanceof Error) noteCaught(value);
      print(...values);
    },
    ...methods('dir table', (/** @type {unknown} */ value) => print(value)),
    ...methods('group groupCollapsed', printHeading),
    // The clock does not advance within a call, so timers have nothing to report.
    ...methods('groupEnd clear time timeLog timeEnd timeStamp profile profileEnd', () => {}),
    /** @param {unknown} condition @param {unknown[]} values */
    assert(condition, ...values) {
      if (!condition) print(values.length > 0 ? 'Assertion failed:' : 'Assertion failed', ...values);
    },
    count(label = 'default') {
      if (isMuted || lines.length >= LINES_MAX) return;
      counts.set(label, (counts.get(label) ?? 0) + 1);
      print(`${shown(label)}: ${counts.get(label)}`);
    },
    countReset(label = 'default') {
      counts.delete(label);
    },
  };

  return {
    shown,
    noteCaught,

    /** @param {boolean} value */
    mute(value) {
      isMuted = value;
    },

    /** @param {typeof chachaBlock} native */
    useNativeBlocks(native) {
      chachaBlock = native;
    },

    /** Sets the generator and the clock for a call, and empties the console. @param {string} seed @param {number} time */
    reset(seed, time) {
      now = time;
      hexKey = seed;
      stream = 0;
      if (caught.length > 0) caught = [];
      if (lines.length === 0) return;
      lines = [];
      counts.clear();
    },

    /** Switches to a scratch random stream for a function of the rules. @param {string} name @returns {Stream} The stream to restore. */
    forkRandom(name) {
      const saved = stream;
      stream = NONCES[name] ?? 1;
      return saved;
    },

    /** @param {Stream} saved */
    restoreRandom(saved) {
      stream = saved;
    },

    /** @returns {string[]} The console output since the last reset. */
    lines: () => lines,

    /** @returns {typeof caught} The exceptions that were caught since the last reset. */
    caught: () => caught,
  };
})();
