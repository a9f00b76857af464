// biome-ignore-all lint/suspicious/noShadowRestrictedNames: rules may replace the globals, which must not affect this file.
// biome-ignore-all lint/suspicious/noRedundantUseStrict: this is a script.
// Compares the spectators' view with the seats' views.
//
// A value that some seat does not get is a secret, unless it is recognised as a placeholder for what that seat knows better.
(() => {
  'use strict';
  const { Array, Map, Number, Object, Set, String } = globalThis;
  const { parse, stringify } = JSON;
  const { isArray } = Array;
  const { keys } = Object;

  /** Objects of a state that are searched for a text. An engine's state can lead to all of its data tables. */
  const SEARCHED_OBJECTS_MAX = 5000;
  /** Changed copies of a state that are tried, and their characters together. */
  const CHANGES_MAX = 200;
  const CHANGED_CHARS_MAX = 200_000;

  /**
   * @typedef {object} Place A place in the spectators' view.
   * @property {Place | null} parent
   * @property {string} key
   * @property {any} shown What the spectators get there.
   * @property {any[]} views What each seat gets there.
   * @property {any} real What the state has there.
   */

  /** @param {any} value @returns {value is Record<string, any>} */
  const isObject = (value) => typeof value === 'object' && value !== null;
  /** A key may be a player's text, such as `constructor`. @param {any} parent @param {string} key */
  const memberOf = (parent, key) => (isObject(parent) && (!(key in Object.prototype) || Object.hasOwn(parent, key)) ? parent[key] : undefined);
  /** @param {Place} place @returns {string[]} */
  const pathOf = ({ parent, key }) => (parent === null ? [] : [...pathOf(parent), key]);
  /** @param {string} key */
  const isIndex = (key) => /^\d+$/.test(key);

  /** @param {unknown} state @returns {Set<unknown>} Its texts. */
  function textsOf(state) {
    const [texts, objects] = [new Set(), new Set([state])];
    for (const object of objects) {
      if (!isObject(object)) continue;
      for (const member of object instanceof Map || object instanceof Set ? object.values() : Object.values(object)) {
        if (typeof member === 'string') texts.add(member);
        else if (isObject(member) && objects.size < SEARCHED_OBJECTS_MAX) objects.add(member);
      }
    }
    return texts;
  }

  /** What a seat gets instead of the spectators' value: at its place, or else beside it. @param {Place} place @param {number} seat @returns {unknown[]} */
  function replacementsOf({ parent, views }, seat) {
    if (views[seat] !== undefined) return [views[seat]];
    const own = parent?.views[seat];
    return isObject(own) && !isArray(own) ? keys(own).filter((key) => own[key] !== null && (memberOf(parent.shown, key) ?? null) === null).map((key) => own[key]) : [];
  }

  /** Whether a seat gets all that the state has at a place, or at the nearest one around it. @param {Place} place @param {number} seat @returns {boolean} */
  function seesState(place, seat) {
    if (place.real === undefined) return place.parent !== null && seesState(place.parent, seat);
    return place.real !== null && stringify(place.views[seat]) === stringify(place.real);
  }

  /**
   * Returns the path of something in the spectators' view that a seat may not know.
   * @param {unknown} shown The spectators' view, as parsed JSON.
   * @param {unknown[]} views The same for each seat.
   * @param {unknown} state
   * @returns {string | null}
   */
  function findSecret(shown, views, state) {
    /** @type {Set<unknown> | undefined} */
    let texts;
    /** The mask of each path, without its indexes. @type {Map<string, unknown>} */
    const masks = new Map();

    /** Whether a value is a fixed mask, such as `'?'`, over something of the seat whose number is in its path. @param {Place} place @param {number} seat */
    function isMask(place, seat) {
      const path = pathOf(place);
      if (Number(path.find(isIndex)) !== seat || !replacementsOf(place, seat).some((it) => it !== null)) return false;
      if (typeof place.shown === 'number' && place.shown > 0) return false;
      const pattern = String(path.filter((key) => !isIndex(key)));
      if (!masks.has(pattern)) masks.set(pattern, place.shown);
      return masks.get(pattern) === place.shown && !isInState(place.shown);
    }

    /** Whether the spectators' value, which is no object, tells this seat nothing new. @param {Place} place @param {number} seat */
    function isKnownTo(place, seat) {
      const { shown, real, views } = place;
      // A flag such as `isMyTurn` is off for spectators.
      if (views[seat] === shown || (shown === false && views[seat] === true)) return true;
      if (shown === real) return false;
      if (shown === 0 && typeof views[seat] === 'number') return true;
      if (replacementsOf(place, seat).some((it) => isArray(it) && it.length === shown)) return true;
      // A mask over an empty secret must pass as it does over any other, or the difference would reveal it.
      if (real === null && views[seat] === null && typeof shown === 'string') return views.includes(shown) && !isInState(shown);
      return (!shown || views.includes(shown)) && (seesState(place, seat) || isMask(place, seat));
    }

    /** @param {unknown} text */
    const isInState = (text) => (texts ??= textsOf(state)).has(text);
    /** What the seat whose number is in a place's path gets there. @param {Place} place */
    const ownersView = (place) => place.views[Number(pathOf(place).find(isIndex))];

    /** Whether an empty value is the truth, which some seat does not get, and so is no placeholder. @param {Place} place */
    function isEmptySecret(place) {
      const { shown, real, views } = place;
      const isSame = (/** @type {unknown} */ it) => (isObject(shown) ? isObject(it) && keys(it).length === 0 : it === shown);
      const others = views.filter((it) => !isSame(it) && !(isObject(shown) && it === 0));
      if (others.length === 0) return false;
      if (isObject(real) ? stringify(real) === stringify(shown) : real === shown) return true;
      return isSame(ownersView(place)) && others.some((it) => typeof it === 'string' && !isInState(it));
    }

    /** Whether a member is data, such as a card's name as a key, of which some seat does not know. @param {Place} place @param {string} key */
    function isSecretKey(place, key) {
      const { shown, real } = place;
      const views = place.views.filter((_, seat) => !seesState(place, seat));
      if (isArray(shown)) return views.some((it) => it !== undefined && (isArray(it) ? it.length <= Number(key) : !isObject(it) && it !== shown.length));
      const has = (/** @type {unknown} */ it) => isObject(it) && Object.hasOwn(it, key);
      return !views.every(has) && (has(real) || has(ownersView(place)) || isInState(key));
    }

    /** Whether a value only says that the viewer has no seat. @param {Place} place */
    function namesViewer({ key, shown, views, real }) {
      if (shown === 'spectator') return true;
      if (real !== undefined) return false;
      return shown === -1 ? views.length > 1 && views.every((it, seat) => it === seat) : shown === true && /^(is_?)?spectat(or|ing)$/i.test(key);
    }

    /** @param {Place} place @returns {Place | null} */
    function search(place) {
      const { shown, views, real } = place;
      if (shown === null || shown === '' || (isObject(shown) && keys(shown).length === 0)) return isEmptySecret(place) ? place : null;
      if (!isObject(shown)) return namesViewer(place) || views.every((_, seat) => isKnownTo(place, seat)) ? null : place;
      for (const key of keys(shown)) {
        const member = shown[key];
        // Most members are settled without a call.
        let same = 0;
        while (same < views.length && views[same]?.[key] === member) same += 1;
        if (same === views.length) continue;
        const inner = { parent: place, key, shown: member, views: views.map((view) => memberOf(view, key)), real: memberOf(real, key) };
        const found = search(inner) ?? (inner.views.includes(undefined) && isSecretKey(place, key) ? inner : null);
        if (found !== null) return found;
      }
      return null;
    }

    const found = search({ parent: null, key: '', shown, views, real: state });
    return found && pathOf(found).reduce((path, key) => path + (isIndex(key) ? `[${key}]` : `.${key}`), 'view');
  }

  /** The path of each scalar and each empty list. @param {any} value @param {string[]} path @returns {Generator<string[]>} */
  function* leavesOf(value, path) {
    if (!isObject(value) || (isArray(value) && value.length === 0)) yield path;
    else for (const key of keys(value)) yield* leavesOf(value[key], [...path, key]);
  }

  /** @param {unknown} leaf */
  const otherThan = (leaf) => (typeof leaf === 'boolean' ? !leaf : typeof leaf === 'number' ? leaf + 1 : isArray(leaf) ? ['other'] : `${leaf ?? ''}other`);

  /**
   * Like `findSecret`, for a secret that still equals its mask. It changes one value of the state at a time, and looks for a
   * change that spectators see and some seat does not.
   * @param {unknown} state
   * @param {(state: any) => string[]} viewsOf Returns the JSON of the spectators' view, and then of each seat's.
   * @returns {string | null}
   */
  function findLatentSecret(state, viewsOf) {
    /** @template T @param {() => T} work A view may fail for a state that no battle has. */
    const attempt = (work) => {
      try {
        return work();
      } catch {
        return null;
      }
    };
    const text = attempt(() => stringify(state));
    const before = attempt(() => viewsOf(parse(text)));
    if (before === null) return null;
    let tried = 0;
    for (const path of leavesOf(parse(text), [])) {
      tried += 1;
      if (tried > CHANGES_MAX || tried * text.length > CHANGED_CHARS_MAX) break;
      const secret = attempt(() => {
        const changed = parse(text);
        const parent = path.slice(0, -1).reduce(memberOf, changed);
        parent[path.at(-1)] = otherThan(parent[path.at(-1)]);
        const after = viewsOf(changed);
        if (after[0] === before[0] || after.every((it, at) => it !== before[at])) return null;
        return findSecret(parse(after[0]), after.slice(1).map((it) => parse(it)), changed);
      });
      if (secret !== null) return secret;
    }
    return null;
  }

  return { findSecret, findLatentSecret };
})();
