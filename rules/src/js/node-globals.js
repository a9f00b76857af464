// biome-ignore-all lint/suspicious/noShadowRestrictedNames: rules may replace the globals, which must not affect this file.
// biome-ignore-all lint/suspicious/noRedundantUseStrict: this is a script.
// Makes V8's globals like those of QuickJS, where they would depend on the host's locale data. Follows globals.js.
// Evaluates to a function that brings that data back, for boardgame.io's matches, whose moves are never replayed.
(() => {
  'use strict';
  const { BigInt, Date, DOMException, Error, Math, Number, Object, String } = globalThis;

  const { Intl } = globalThis;
  const localised = [String, Number, BigInt, Date].map(({ prototype }) => {
    const names = Object.getOwnPropertyNames(prototype).filter((name) => /locale/i.test(name));
    return [prototype, Object.fromEntries(names.map((name) => [name, prototype[name]]))];
  });
  for (const name of ['Intl', 'Temporal', 'WebAssembly']) delete globalThis[name];

  /** @param {object} target @param {Record<string, unknown>} members */
  function define(target, members) {
    for (const [name, value] of Object.entries(members)) Object.defineProperty(target, name, { value, writable: true, configurable: true });
  }

  define(String.prototype, {
    localeCompare(other) {
      const [left, right] = [this, other].map((text) => [...`${text}`.normalize()].map((it) => it.codePointAt(0)));
      const at = left.findIndex((point, at) => point !== right[at]);
      return at === -1 ? Math.sign(left.length - right.length) : at >= right.length ? 1 : Math.sign(left[at] - right[at]);
    },
    toLocaleLowerCase: String.prototype.toLowerCase,
    toLocaleUpperCase: String.prototype.toUpperCase,
  });
  for (const { prototype } of [Number, BigInt]) {
    define(prototype, {
      toLocaleString() {
        return `${this}`;
      },
    });
  }

  const { toString: dateText, toTimeString: timeText } = Date.prototype;
  const withoutZoneName = (/** @type {string} */ text) => text.replace(/ \(.*/, '');
  const digits = (/** @type {number} */ number, count = 2) => `${number}`.padStart(count, '0');
  const dayOf = (/** @type {Date} */ date) => `${digits(date.getMonth() + 1)}/${digits(date.getDate())}/${digits(date.getFullYear(), 4)}`;
  const timeOf = (/** @type {Date} */ date) =>
    `${[((date.getHours() + 11) % 12) + 1, date.getMinutes(), date.getSeconds()].map((it) => digits(it)).join(':')} ${date.getHours() < 12 ? 'AM' : 'PM'}`;
  /** @param {(date: Date) => string} format */
  const dateMethod = (format) =>
    function () {
      return Number.isNaN(this.getTime()) ? 'Invalid Date' : format(this);
    };
  define(Date.prototype, {
    toString: dateMethod((date) => withoutZoneName(dateText.call(date))),
    toTimeString: dateMethod((date) => withoutZoneName(timeText.call(date))),
    toLocaleDateString: dateMethod(dayOf),
    toLocaleTimeString: dateMethod(timeOf),
    toLocaleString: dateMethod((date) => `${dayOf(date)}, ${timeOf(date)}`),
  });

  const ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/';
  /** Splits numbers of `from` bits into numbers of `to` bits. @param {number[]} numbers @param {number} from @param {number} to */
  function regroup(numbers, from, to) {
    if (numbers.some((it) => it >>> from !== 0)) throw new DOMException('The string contains invalid characters.', 'InvalidCharacterError');
    const groups = [];
    let [bits, count] = [0, 0];
    for (const number of numbers) {
      bits = (bits << from) | number;
      for (count += from; count >= to; count -= to) groups.push((bits >> (count - to)) & ((1 << to) - 1));
    }
    return from > to && count > 0 ? [...groups, (bits << (to - count)) & ((1 << to) - 1)] : groups;
  }
  class InternalError extends Error {}
  define(InternalError.prototype, { name: 'InternalError' });
  define(globalThis, {
    InternalError,
    btoa(text) {
      const letters = regroup([...`${text}`].map((it) => it.codePointAt(0)), 8, 6).map((it) => ALPHABET[it]);
      return letters.join('').padEnd(4 * Math.ceil(letters.length / 4), '=');
    },
    atob(text) {
      const padded = `${text}`.replace(/[\t\n\f\r ]/g, '');
      const letters = [...(padded.length % 4 === 0 ? padded.replace(/==?$/, '') : padded)];
      const numbers = letters.length % 4 === 1 ? [-1] : letters.map((it) => ALPHABET.indexOf(it));
      return regroup(numbers, 6, 8).map((it) => String.fromCharCode(it)).join('');
    },
  });

  // The format that trace.rs reads.
  const frameOf = (/** @type {any} */ site) =>
    `    at ${site.getFunctionName() ?? '<anonymous>'} (${site.getFileName() ? `${site.getFileName()}:${site.getLineNumber()}:${site.getColumnNumber()}` : 'native'})\n`;
  define(Error, { prepareStackTrace: (/** @type {unknown} */ _, /** @type {unknown[]} */ sites) => sites.map(frameOf).join('') });

  return () => {
    for (const [target, members] of [[globalThis, { Intl }], ...localised]) define(target, members);
  };
})();
