// biome-ignore-all lint/suspicious/noShadowRestrictedNames: rules may change the global ones, which then count for them alone.
// biome-ignore-all lint/suspicious/noRedundantUseStrict: this is a script.
// What rules find around them besides the language: what bundles for browsers and Node commonly ask for, as far as it
// gives the same on every machine. No timers, network or files; nothing that shows when memory is collected.
(() => {
  'use strict';
  const { Error, Map, Set, Date, Object, Array, ArrayBuffer, Promise, RegExp, TypeError } = globalThis;

  for (const name of ['WeakRef', 'FinalizationRegistry', 'SharedArrayBuffer', 'Atomics', 'performance']) {
    delete globalThis[name];
  }

  const define = (name, value) => {
    Object.defineProperty(globalThis, name, { value, writable: true, configurable: true });
  };

  class DOMException extends Error {
    constructor(message = '', name = 'Error') {
      super(message);
      this.name = name;
    }
  }

  function copy(value, seen) {
    if (typeof value === 'function' || typeof value === 'symbol') {
      throw new DOMException(`${String(value)} could not be cloned.`, 'DataCloneError');
    }
    if (typeof value !== 'object' || value === null) return value;
    if (seen.has(value)) return seen.get(value);
    const keep = (made) => {
      seen.set(value, made);
      return made;
    };
    if (value instanceof Date) return keep(new Date(value.getTime()));
    if (value instanceof RegExp) return keep(new RegExp(value.source, value.flags));
    if (value instanceof ArrayBuffer) return keep(value.slice(0));
    if (ArrayBuffer.isView(value)) {
      const buffer = copy(value.buffer, seen);
      const length = value.length ?? value.byteLength;
      return keep(new value.constructor(buffer, value.byteOffset, length));
    }
    if (value instanceof Map) {
      const made = keep(new Map());
      for (const [key, item] of value) made.set(copy(key, seen), copy(item, seen));
      return made;
    }
    if (value instanceof Set) {
      const made = keep(new Set());
      for (const item of value) made.add(copy(item, seen));
      return made;
    }
    const made = keep(Array.isArray(value) ? new Array(value.length) : value instanceof Error ? new Error(value.message) : {});
    for (const key of Object.keys(value)) {
      const member = copy(value[key], seen);
      if (key === '__proto__') Object.defineProperty(made, key, { value: member, writable: true, enumerable: true, configurable: true });
      else made[key] = member;
    }
    return made;
  }
  define('structuredClone', (value) => copy(value, new Map()));
  define('DOMException', DOMException);
  define('queueMicrotask', (task) => {
    Promise.resolve().then(task);
  });

  class Event {
    constructor(type) {
      this.type = type;
    }
  }

  class EventTarget {
    #listeners = new Map();
    addEventListener(type, listener, options) {
      const known = this.#listeners.get(type) ?? [];
      if (known.some((entry) => entry.listener === listener)) return;
      this.#listeners.set(type, [...known, { listener, once: options?.once === true }]);
    }
    removeEventListener(type, listener) {
      const known = this.#listeners.get(type) ?? [];
      this.#listeners.set(type, known.filter((entry) => entry.listener !== listener));
    }
    dispatchEvent(event) {
      event.target = this;
      this[`on${event.type}`]?.(event);
      for (const { listener, once } of this.#listeners.get(event.type) ?? []) {
        if (once) this.removeEventListener(event.type, listener);
        if (typeof listener === 'function') listener.call(this, event);
        else listener.handleEvent(event);
      }
      return true;
    }
  }

  class AbortSignal extends EventTarget {
    aborted = false;
    reason = undefined;
    throwIfAborted() {
      if (this.aborted) throw this.reason;
    }
    static abort(reason) {
      const controller = new AbortController();
      controller.abort(reason);
      return controller.signal;
    }
  }

  class AbortController {
    signal = new AbortSignal();
    abort(reason = new DOMException('This operation was aborted', 'AbortError')) {
      if (this.signal.aborted) return;
      this.signal.aborted = true;
      this.signal.reason = reason;
      this.signal.dispatchEvent(new Event('abort'));
    }
  }

  class TextEncoder {
    encoding = 'utf-8';
    encode(text = '') {
      const escaped = encodeURIComponent(String(text).toWellFormed());
      const bytes = [];
      for (let at = 0; at < escaped.length; at += 1) {
        if (escaped[at] === '%') {
          bytes.push(Number.parseInt(escaped.slice(at + 1, at + 3), 16));
          at += 2;
        } else {
          bytes.push(escaped.charCodeAt(at));
        }
      }
      return new Uint8Array(bytes);
    }
  }

  class TextDecoder {
    encoding = 'utf-8';
    constructor(label = 'utf-8') {
      if (!/^utf-?8$/i.test(label)) throw new TypeError(`TextDecoder supports only utf-8, not ${label}`);
    }
    decode(bytes = new Uint8Array()) {
      const view = ArrayBuffer.isView(bytes)
        ? new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength)
        : new Uint8Array(bytes);
      return decodeURIComponent(Array.from(view, (byte) => `%${byte.toString(16).padStart(2, '0')}`).join(''));
    }
  }

  define('Event', Event);
  define('EventTarget', EventTarget);
  define('AbortSignal', AbortSignal);
  define('AbortController', AbortController);
  define('TextEncoder', TextEncoder);
  define('TextDecoder', TextDecoder);
  define('self', globalThis);
  define('global', globalThis);
})();
