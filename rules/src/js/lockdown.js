// biome-ignore-all lint/suspicious/noShadowRestrictedNames: rules may replace the globals, which must not affect this file.
// biome-ignore-all lint/suspicious/noRedundantUseStrict: this is a script.
// Freezes what all battles of an interpreter share and a key can lead to, as in `board['constructor']['isArray'] = mark`.
// It is evaluated before the rules, and evaluates to a function that the host calls before each call to them,
// and after each step.
//
// An assignment fails if the object inherits a read-only property of that name. So a property that objects commonly override
// becomes an accessor, whose setter defines it on the object. The others stay data, which both engines read faster.
(() => {
  'use strict';
  const { Array, ArrayBuffer, Error, Function, Map, Math, Number, Object, Promise, Reflect, RegExp, Set, String, Symbol, TypeError, WeakSet } = globalThis;
  const { defineProperty, getOwnPropertyDescriptor, getPrototypeOf, preventExtensions } = Object;
  const { ownKeys } = Reflect;

  const names = Object.getOwnPropertyNames(globalThis);
  const originals = names.map((name) => globalThis[name]);
  /** What leads to the prototypes that have no global name. */
  const samples = [function* () {}, async () => {}, async function* () {}, [].values(), ''[Symbol.iterator](), new Map().keys(), new Set().keys(), ''.matchAll(/./g)];
  /** The lists of a game's classes that the boardgame.io adapter has made. It replaces the last one when it has read it. @type {any[]} */
  const classLists = [[]];
  defineProperty(globalThis, 'serverv2Classes', { get: () => classLists.at(-1), set: (list) => classLists.push(list), configurable: true });

  const USUAL = ['toString', 'toLocaleString', 'valueOf'];
  /** The only properties that can be overridden for these. V8 drops its fast paths if some of their others are redefined. @type {Map<object, PropertyKey[]>} */
  const OVERRIDABLE = new Map([
    ...[Array, Promise, RegExp, String, Number].map(({ prototype }) => [prototype, USUAL]),
    [Function.prototype, [...USUAL, 'constructor', 'bind']],
    // Immer replaces these in each collection that it freezes.
    ...[Map, Set].map(({ prototype }) => [prototype, ['constructor', 'set', 'add', 'clear', 'delete']]),
  ]);
  /**
   * These stay writable, and are restored each time. Libraries replace the first three for a while, and V8 drops its
   * fast paths for arrays if the last two are redefined.
   * @type {[any, string][]}
   */
  const RESTORED = [[Math, 'random'], [Error, 'stackTraceLimit'], [Error, 'prepareStackTrace'], [Array.prototype, 'constructor'], [Array.prototype, 'length']];
  /** `Object.freeze` of these would fix the above, or make V8 fill arrays twenty times slower. */
  const FROZEN_BY_KEY = [Object.prototype, ...RESTORED.map(([owner]) => owner)];

  /** @param {unknown} value @returns {value is any} */
  const isObject = (value) => (typeof value === 'object' && value !== null) || typeof value === 'function';
  /** @param {any} value */
  const isPrototype = (value) => typeof getOwnPropertyDescriptor(value, 'constructor')?.value === 'function';

  /** The getters of `guard`. */
  const guards = new WeakSet();
  // Immer would call an inherited setter with its draft, on which no property can be defined.
  Object.getOwnPropertyDescriptor = (object, key) => {
    const found = getOwnPropertyDescriptor(object, key);
    return guards.has(found?.get) ? { value: found.get(), writable: true, enumerable: found.enumerable, configurable: found.configurable } : found;
  };

  /** Makes a data property read-only, but lets objects that inherit it have their own. @param {object} owner @param {PropertyKey} key */
  function guard(owner, key) {
    const { value, writable, configurable } = getOwnPropertyDescriptor(owner, key) ?? {};
    if (!writable || !configurable) return;
    const get = () => value;
    guards.add(get);
    defineProperty(owner, key, {
      get,
      set(next) {
        if (this === owner) throw new TypeError(`'${String(key)}' is read-only, because all battles share it`);
        defineProperty(this, key, { value: next, writable: true, enumerable: true, configurable: true });
      },
    });
  }

  const frozen = new WeakSet([globalThis]);

  /** @param {object} object */
  function freeze(object) {
    if (!FROZEN_BY_KEY.includes(object)) return frozen.add(Object.freeze(object));
    for (const key of Object.getOwnPropertyNames(object)) {
      if (RESTORED.some(([owner, name]) => owner === object && name === key)) continue;
      defineProperty(object, key, getOwnPropertyDescriptor(object, key).writable ? { writable: false, configurable: false } : { configurable: false });
    }
    return frozen.add(preventExtensions(object));
  }

  /** Freezes these objects, and all that they lead to. @param {unknown[]} roots */
  function freezeAll(roots) {
    const objects = new Set(roots.filter(isObject));
    for (const object of objects) {
      if (frozen.has(object)) continue;
      for (const key of ownKeys(object)) {
        const { value, get, set } = getOwnPropertyDescriptor(object, key);
        for (const member of [value, get, set]) if (isObject(member)) objects.add(member);
      }
      objects.add(getPrototypeOf(object) ?? object);
    }
    for (const object of objects) {
      // Any change to this prototype makes regular expressions ten times slower in V8, so it waits until `__proto__` leads there.
      if (frozen.has(object) || object === RegExp.prototype || ArrayBuffer.isView(object)) continue;
      const overridable = OVERRIDABLE.get(object) ?? (isPrototype(object) ? ownKeys(object).filter((key) => typeof key === 'string') : []);
      for (const key of overridable) guard(object, key);
      freeze(object);
    }
  }

  /** Freezes the prototype and the static methods of one of the rules' classes, and of those above it. @param {any} prototype */
  function protectClass(prototype) {
    if (!isObject(prototype) || frozen.has(prototype) || !isPrototype(prototype)) return;
    const Class = prototype.constructor;
    for (const key of ownKeys(Class)) if (typeof getOwnPropertyDescriptor(Class, key).value === 'function') guard(Class, key);
    for (const key of ownKeys(prototype)) guard(prototype, key);
    freeze(prototype);
    protectClass(getPrototypeOf(prototype));
  }

  /** Makes `__proto__` protect a class before it leads there, and keeps data from becoming the parent of one. */
  function guardProtoKey() {
    const { get, set } = getOwnPropertyDescriptor(Object.prototype, '__proto__') ?? {};
    if (get === undefined) return;
    Reflect.defineProperty(Object.prototype, '__proto__', {
      get() {
        const prototype = get.call(this);
        protectClass(prototype);
        return prototype;
      },
      set(next) {
        if (typeof this === 'function' && typeof next !== 'function') throw new TypeError('the prototype of a function must be a function');
        set.call(this, next);
      },
    });
  }

  /** The entries of `RESTORED` with their values, or null before the first call. @type {{ owner: any, key: string, value: unknown }[] | null} */
  let kept = null;

  return () => {
    if (kept === null) {
      guardProtoKey();
      freezeAll([...originals, ...names.map((name) => globalThis[name]), ...samples.map(getPrototypeOf)]);
      for (const Class of classLists.filter(Array.isArray).flat()) protectClass(Class?.prototype);
      kept = RESTORED.map(([owner, key]) => ({ owner, key, value: owner[key] }));
    }
    for (let at = 0; at < kept.length; at += 1) {
      const { owner, key, value } = kept[at];
      if (owner[key] !== value) Reflect.set(owner, key, value);
    }
  };
})();
