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

  // The generator is xoshiro128**, seeded again for each call.
  let seedWords = [1, 2, 3, 4];
  let words = [1, 2, 3, 4];
  const turned = (word, by) => (word << by) | (word >>> (32 - by));
  function draw() {
    const drawn = imul(turned(imul(words[1], 5), 7), 9) >>> 0;
    const kept = words[1] << 9;
    words[2] ^= words[0];
    words[3] ^= words[1];
    words[1] ^= words[2];
    words[0] ^= words[3];
    words[2] ^= kept;
    words[3] = turned(words[3], 11);
    return drawn;
  }
  Math.random = () => ((draw() >>> 5) * 67_108_864 + (draw() >>> 6)) / 9_007_199_254_740_992;
  const crypto = {
    getRandomValues(array) {
      const bytes = new Uint8Array(array.buffer, array.byteOffset, array.byteLength);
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
  /** @param {unknown[]} values */
  const print = (...values) => {
    if (lines.length < LINES_MAX) lines.push(values.map(shown).join(' ').slice(0, LINE_CHARS_MAX));
  };
  /** @param {unknown[]} values */
  const printHeading = (...values) => {
    if (values.length > 0) print(...values);
  };
  /** @param {string} names @param {Function} method */
  const methods = (names, method) => Object.fromEntries(names.split(' ').map((name) => [name, method]));
  globalThis.console = {
    ...methods('log info warn error debug trace dirxml', print),
    ...methods('dir table', (/** @type {unknown} */ value) => print(value)),
    ...methods('group groupCollapsed', printHeading),
    // The clock does not advance within a call, so timers have nothing to report.
    ...methods('groupEnd clear time timeLog timeEnd timeStamp profile profileEnd', () => {}),
    /** @param {unknown} condition @param {unknown[]} values */
    assert(condition, ...values) {
      if (!condition) print(values.length > 0 ? 'Assertion failed:' : 'Assertion failed', ...values);
    },
    count(label = 'default') {
      if (lines.length >= LINES_MAX) return;
      counts.set(label, (counts.get(label) ?? 0) + 1);
      print(`${shown(label)}: ${counts.get(label)}`);
    },
    countReset(label = 'default') {
      counts.delete(label);
    },
  };

  return {
    shown,

    /** Sets the generator and the clock for a call, and empties the console. @param {string} seed @param {number} time */
    reset(seed, time) {
      now = time;
      seedWords = [0, 8, 16, 24].map((at) => Number.parseInt(seed.slice(at, at + 8), 16) | 0);
      words = seedWords.slice();
      lines = [];
      counts.clear();
    },

    /** Switches to a scratch random stream that starts at the call's seed. @returns {number[]} The stream to restore. */
    forkRandom() {
      const saved = words;
      words = seedWords.slice();
      return saved;
    },

    /** @param {number[]} saved */
    restoreRandom(saved) {
      words = saved;
    },

    /** @returns {string[]} The console output since the last reset. */
    lines: () => lines,
  };
})();
