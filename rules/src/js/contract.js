// biome-ignore-all lint/suspicious/noShadowRestrictedNames: rules may replace the globals, which must not affect this file.
// biome-ignore-all lint/suspicious/noRedundantUseStrict: this is a script.
// Checks everything that rules export or return against rules.d.ts. A value that has no usable meaning throws. A value
// that can be played but is probably a mistake gets a warning: a cluster logs those, and `rules test` fails on them.
// Evaluates to a function that takes the value of environment.js.
(/** @type {{ shown(value: unknown): string }} */ environment) => {
  'use strict';
  const { shown } = environment;
  const { Array, Map, Math, Number, Object, Reflect, Set, String, Symbol, TypeError } = globalThis;
  const { stringify } = JSON;
  const { isArray, prototype: LIST } = Array;
  const { getOwnPropertyNames, getOwnPropertySymbols, getPrototypeOf, hasOwn, keys, prototype: PLAIN, values } = Object;
  const { __lookupGetter__: getterOf } = PLAIN;

  /** Warnings of one call or of loading; further ones are dropped. */
  const WARNINGS_MAX = 10;
  /** Characters of a value that a message quotes. */
  const QUOTED_CHARS_MAX = 80;

  /** The refusal of a value for which `validate` has failed. The server recognises it by its text. */
  const CANNOT_CHECK = 'The rules cannot check this choice. Try another one.';

  /** The range of `valueBytes`, whose start is the default. */
  const [VALUE_BYTES_MIN, VALUE_BYTES_MAX] = [1024, 65_536];

  const REQUIRED = ['start', 'choices', 'choose', 'end'];
  const OPTIONAL = ['view', 'changes', 'timeout', 'leave', 'checkTeam', 'save', 'load', 'invariant', 'hidden'];
  /** Optional functions whose names rules may also use for values of their own. Only a misspelt function is reported. */
  const UNRESERVED = ['optional', 'suggest', 'continuesTurn', 'out'];
  const SETTINGS = { wire: ['plain', 'battle'], views: ['choice', 'message'], replicate: ['choices', 'state'] };
  /** Exports without which a secret is revealed, or a battle has another result. */
  const DECISIVE = ['view', 'turns', 'timeout', 'leave', 'checkTeam', 'out'];
  const EXPORTS = [...REQUIRED, ...OPTIONAL, ...Object.keys(SETTINGS), 'teams', 'valueBytes', 'hasBots'];

  /** @type {string[]} */
  const warnings = [];

  /** @param {string} text */
  function warn(text) {
    if (warnings.length < WARNINGS_MAX && !warnings.includes(text)) warnings.push(text);
  }

  /** The call's first warning about something that silently changes a result. @type {string | null} */
  let mistake = null;

  /** Warns of something for which the tools refuse a new pack. @param {string} text */
  function warnOfMistake(text) {
    mistake ??= text;
    warn(text);
  }

  /** The warnings about exports that would reveal a secret or change how battles are played. @type {string[]} */
  const refusals = [];

  /** Warns of an export for which a cluster refuses a new pack. @param {string} text */
  function refuse(text) {
    refusals.push(text);
    warn(text);
  }

  /** @param {unknown} value */
  const quoted = (value) => (typeof value === 'string' ? stringify(value) : shown(value)).slice(0, QUOTED_CHARS_MAX);
  /** @param {unknown} value */
  const isNothing = (value) => value === undefined || value === null;
  /** @param {any} value @returns {value is Record<string, any>} */
  const isObject = (value) => typeof value === 'object' && value !== null;
  /** @param {any} value */
  const isIterable = (value) => isObject(value) && typeof value[Symbol.iterator] === 'function';

  /** Whether `name` is `known` apart from case, separators and one typo. @param {string} name @param {string} known */
  function resembles(name, known) {
    const [a, b] = [name, known].map((text) => text.toLowerCase().replace(/[_-]/g, ''));
    let at = 0;
    while (at < Math.min(a.length, b.length) && a[at] === b[at]) at += 1;
    const isSwapped = a[at] === b[at + 1] && a[at + 1] === b[at] && a.slice(at + 2) === b.slice(at + 2);
    return isSwapped || [[1, 1], [1, 0], [0, 1]].some(([left, right]) => a.slice(at + left) === b.slice(at + right));
  }

  /** Whether a member is probably meant as the export `known`. @param {Record<string, any>} rules @param {string} name @param {string} known */
  function isMisspelt(rules, name, known) {
    // `put` and `cut` are one letter from `out`, and rules may have a `turn` of their own.
    if (known === 'out' ? name.toLowerCase() !== known : !resembles(name, known)) return false;
    if (known === 'turns') return rules[name] === 'hidden';
    return (typeof rules[name] === 'function') === (OPTIONAL.includes(known) || UNRESERVED.includes(known));
  }

  /** Property names, including the methods of a class. @param {object} object @returns {string[]} */
  function namesOf(object) {
    const parent = Object.getPrototypeOf(object);
    const inherits = parent !== null && parent !== Object.prototype && parent !== Object.getPrototypeOf(namesOf);
    return [...Object.getOwnPropertyNames(object), ...(inherits ? namesOf(parent) : [])];
  }

  /** Finds the rules among what a bundle exports. @param {any[]} exported @returns {Record<string, any>} */
  function findRules(exported) {
    const candidates = exported.flatMap((it) => [it?.default?.default, it?.default, it?.rules, it]);
    const Class = candidates.find((it) => typeof it?.prototype?.start === 'function');
    const rules = candidates.find((it) => typeof it?.start === 'function') ?? (Class && new Class());
    if (rules === undefined) {
      throw new TypeError('the bundle exports no rules: export default { start, choices, choose, end }');
    }
    const missing = REQUIRED.filter((name) => typeof rules[name] !== 'function');
    if (missing.length > 0) throw new TypeError(`the rules are missing required functions: ${missing.join(', ')}`);
    for (const name of OPTIONAL.filter((it) => rules[it] === undefined)) {
      if (candidates.some((it) => isObject(it) && typeof it[name] === 'function')) {
        (DECISIVE.includes(name) ? refuse : warn)(`${name}() is exported outside the rules object and is ignored: make it a member of that object`);
      }
    }
    return rules;
  }

  /** Warns of exports with a wrong type or value. @param {Record<string, any>} rules */
  function checkExportTypes(rules) {
    for (const name of OPTIONAL.filter((it) => it in rules && typeof rules[it] !== 'function')) {
      // A `view` that is undefined by accident would reveal the state.
      const text = `\`${name}\` must be a function, not ${quoted(rules[name])}`;
      if (name === 'view') refuse(text);
      else if (!isNothing(rules[name])) warn(text);
    }
    for (const [name, allowed] of Object.entries(SETTINGS)) {
      if (!isNothing(rules[name]) && !allowed.includes(rules[name])) {
        (name === 'views' ? warn : refuse)(`\`${name}\` must be '${allowed.join("' or '")}', not ${quoted(rules[name])}`);
      }
    }
    // Rules may have a `turns` of their own, such as a number.
    if (typeof rules.turns === 'string' && !['hidden', 'public'].includes(rules.turns)) {
      refuse(`\`turns\` must be 'hidden' or 'public', not ${quoted(rules.turns)}, so everybody sees whose turn it is`);
    }
    if (rules.turns === 'hidden' && rules.wire === 'battle') throw new TypeError("rules with wire: 'battle' cannot have turns: 'hidden'");
    if (!isNothing(rules.hasBots) && typeof rules.hasBots !== 'boolean') warn(`\`hasBots\` must be true or false, not ${quoted(rules.hasBots)}`);
    if ((typeof rules.save === 'function') !== (typeof rules.load === 'function')) {
      warn('the rules define only one of save() and load(): define both or neither');
    }
  }

  /**
   * Warns of misspelt exports.
   * @param {Record<string, any>} rules
   * @returns {string | null} The name of the view function. A misspelt one is used, because ignoring it reveals the state.
   */
  function checkExportNames(rules) {
    const names = namesOf(rules);
    const unknown = names.filter((name) => !EXPORTS.includes(name) && name !== 'name');
    for (const known of [...EXPORTS, ...UNRESERVED, 'turns'].filter((name) => rules[name] === undefined)) {
      const name = unknown.find((it) => isMisspelt(rules, it, known));
      if (name !== undefined) (known !== 'view' && DECISIVE.includes(known) ? refuse : warn)(`the rules have \`${name}\` but no \`${known}\`: is it misspelt?`);
    }
    if (rules.view) return 'view';
    const misspelt = names.find((name) => resembles(name, 'view') && typeof rules[name] === 'function');
    const similar = names.find((name) => /^view|View|_view/.test(name) && typeof rules[name] === 'function');
    if (misspelt === undefined && similar !== undefined) {
      refuse(`the rules have \`${similar}\` but no \`view\`, so every viewer sees the whole state`);
    }
    return misspelt ?? null;
  }

  /**
   * Says what JSON would lose of one value, not counting its members.
   * @param {any} value
   * @param {boolean} isInArray
   * @param {Strictness} strictness
   * @returns {string | null}
   *
   * @typedef {'internal' | 'sent' | 'returned'} Strictness `internal`: only test tools see the JSON. `sent`: clients get
   *   it. `returned`: the rules get it back in place of the value.
   */
  function lossOf(value, isInArray, strictness) {
    if (value instanceof Map) return 'a Map';
    if (value instanceof Set) return 'a Set';
    if (Number.isNaN(value)) return 'NaN';
    if (strictness === 'internal') return null;
    if (typeof value === 'number') return Number.isFinite(value) ? null : String(value);
    if (typeof value === 'function' || typeof value === 'symbol') return `a ${typeof value}`;
    if (value === undefined) return isInArray ? 'undefined' : null;
    if (!isObject(value) || Array.isArray(value)) return null;
    const prototype = Object.getPrototypeOf(value);
    if (prototype === null || prototype === Object.prototype) return null;
    const hasGetters = Object.values(Object.getOwnPropertyDescriptors(prototype)).some(({ get }) => get);
    const keepsData = !hasGetters && !isIterable(value) && Object.keys(value).length > 0;
    return keepsData && strictness === 'sent' ? null : `an instance of ${value.constructor?.name || 'a class'}`;
  }

  /** @param {string} what @param {string} loss @param {string} path */
  function lossText(what, loss, path) {
    const advice = what === 'the state' && loss.startsWith('an instance') ? ': define save() and load() to convert it' : '';
    return `${what} ${path ? `has ${loss} at ${path}` : `is ${loss}`}, which JSON cannot represent${advice}`;
  }

  /** A key of a list that JSON drops. Those of a regular expression's match do not count. @param {any} list */
  function namedProperty(list) {
    const last = Object.keys(list).at(-1);
    const isIndex = last === undefined || (String(last >>> 0) === last && last < list.length);
    return isIndex || ('index' in list && 'input' in list) ? undefined : last;
  }

  /**
   * The quick search that a cluster runs at every step: whether a state has nothing but what JSON holds.
   * @param {any} state It must have been serialised, which rules out cycles.
   */
  function isPlainData(state) {
    const objects = [state];
    for (let next = 0, found = 1; next < found; next++) {
      let members = objects[next];
      const prototype = getPrototypeOf(members);
      if (prototype === PLAIN) members = values(members);
      else if (prototype !== LIST || values(members).length !== members.length) return false;
      for (let at = members.length; at-- > 0; ) {
        const member = members[at];
        if (typeof member === 'number') {
          if (member - member !== 0) return false;
        } else if (typeof member === 'object') {
          if (member !== null) objects[found++] = member;
        } else if (typeof member !== 'string' && member !== true && member !== false && (member !== undefined || prototype === LIST)) return false;
      }
    }
    return true;
  }

  /**
   * @typedef {(string | number)[]} Path
   * @typedef {{ path: Path, object: object, loss: string }} Hidden An object of which JSON drops a part.
   *
   * @typedef {object} Survey
   * @property {boolean} isPlain As by `isPlainData`, which would take another pass.
   * @property {Path[][]} links The places of each object that has several.
   * @property {Path[]} bare The objects without a prototype.
   * @property {Path[]} dates
   * @property {Hidden[]} hidden
   */

  /** @param {any} root @param {Path} path */
  const valueAt = (root, path) => path.reduce((parent, key) => parent?.[key], root);
  /** @param {Path} path */
  const pathText = (path) => (path.length === 0 ? 'its top' : `.${path.join('.')}`);

  /** Says what JSON drops of an object that is not an instance. @param {any} object @param {string[]} names Its keys. @returns {string | null} */
  function hiddenIn(object, names) {
    for (let at = 0; at < names.length; at += 1) if (getterOf.call(object, names[at]) !== undefined) return `the getter \`${names[at]}\``;
    const all = getOwnPropertyNames(object);
    if (all.length > names.length) return `the non-enumerable property \`${all.find((it) => !names.includes(it))}\``;
    return getOwnPropertySymbols(object).length > 0 ? 'a symbol as a key' : null;
  }

  /**
   * Finds what a state's JSON holds in another way than the state. `interpreter/json/survey.rs` does the same for plain data.
   * @param {any} state It must have been serialised, which rules out cycles.
   * @returns {Survey}
   */
  function survey(state) {
    /** @type {Survey} */
    const found = { isPlain: isObject(state), links: [], bare: [], dates: [], hidden: [] };
    /** Each object, with the number of its parent and its key there. */
    const [objects, parents, ownKeys] = [isObject(state) ? [state] : [], [-1], ['']];
    /** Each object's number, or its entry in `links`. @type {Map<object, number | Path[]>} */
    const known = new Map([[state, 0]]);
    /** @param {number} at @returns {Path} */
    const pathTo = (at) => (at === 0 ? [] : [...pathTo(parents[at]), ownKeys[at]]);
    for (let at = 0; at < objects.length; at += 1) {
      const object = objects[at];
      const prototype = getPrototypeOf(object);
      const names = isArray(object) ? null : keys(object);
      let loss = null;
      if (names === null ? prototype !== LIST || values(object).length !== object.length : prototype !== PLAIN) found.isPlain = false;
      if (typeof object.toJSON === 'function') {
        found.isPlain = false;
        if (PLAIN.toString.call(object) === '[object Date]') found.dates.push(pathTo(at));
        else if (hasOwn(object, 'toJSON')) found.hidden.push({ path: pathTo(at), object, loss: 'a toJSON method' });
        continue;
      }
      if (names === null) loss = prototype === LIST ? null : 'an instance of a subclass of Array';
      else if (prototype === PLAIN || prototype === null) loss = hiddenIn(object, names);
      if (loss !== null) found.hidden.push({ path: pathTo(at), object, loss });
      if (prototype === null) found.bare.push(pathTo(at));
      for (let next = 0, count = (names ?? object).length; next < count; next += 1) {
        const key = names === null ? next : names[next];
        const member = object[key];
        if (typeof member !== 'object') {
          found.isPlain &&= typeof member === 'string' || typeof member === 'boolean' || Number.isFinite(member) || (member === undefined && names !== null);
          continue;
        }
        if (member === null) continue;
        let places = known.get(member);
        if (places === undefined) {
          known.set(member, objects.push(member) - 1);
          parents.push(at);
          ownKeys.push(key);
          continue;
        }
        if (typeof places === 'number') {
          places = [pathTo(places)];
          known.set(member, places);
          found.links.push(places);
        }
        places.push([...pathTo(at), key]);
      }
    }
    return found;
  }

  /** @param {string} what @param {Hidden} hidden */
  const hiddenText = (what, { path, loss }) => lossText(what, loss, pathText(path));

  /** Leaves out the places that only the result of `save` has. @param {Path[][]} links @param {unknown} state */
  function linksIn(links, state) {
    const ownOf = (/** @type {Path[]} */ paths) => {
      const object = paths.map((path) => valueAt(state, path)).find(isObject);
      return object === undefined ? [] : paths.filter((path) => valueAt(state, path) === object);
    };
    return links.map(ownOf).filter((paths) => paths.length > 1);
  }

  /** The JSON of a part of a loaded state, or null if it has none. @param {unknown} value */
  function textOf(value) {
    try {
      return stringify(value);
    } catch {
      return null;
    }
  }

  /**
   * Finds the first value whose data is missing from the JSON.
   * @param {any} given It must have been serialised, which rules out cycles.
   * @param {Function | null} tell Set if `load` gets the JSON. It can revive `tell`, a value whose `toJSON` gives a text,
   *   and an instance with its public fields and its methods.
   * @returns {{ loss: string, path: string } | null}
   */
  function findLostData(given, tell) {
    let value = given;
    let prototype = given === undefined || given === null || given.toJSON !== undefined ? null : getPrototypeOf(given);
    // Plain objects and lists skip all of this.
    if (prototype !== PLAIN && prototype !== LIST) {
      if (typeof given?.toJSON === 'function') value = given.toJSON('');
      if (tell === null && typeof value === 'string') value = given;
      prototype = isArray(value) ? LIST : isObject(value) ? (getPrototypeOf(value) ?? PLAIN) : null;
      const isRevived = tell !== null && prototype !== null && !(value instanceof Map || value instanceof Set) && values(value).length > 0;
      if (prototype !== PLAIN && prototype !== LIST && !isRevived) {
        const loss = value === tell ? null : lossOf(value, given === undefined, 'returned');
        return loss === null ? null : { loss, path: '' };
      }
    }
    const name = prototype === LIST ? namedProperty(value) : undefined;
    if (name !== undefined) return { loss: 'a named property of an array', path: `.${name}` };
    const members = prototype === LIST ? value : values(value);
    for (let at = 0, count = members.length; at < count; at++) {
      const member = members[at];
      const type = typeof member;
      // Most members are settled without a call. Only a finite number minus itself is 0.
      if (type === 'number' ? member - member === 0 : type === 'object' ? member === null : type === 'string' || type === 'boolean') continue;
      if (type !== 'object' && prototype !== LIST && (member === undefined || (type === 'function' && prototype !== PLAIN))) continue;
      const found = findLostData(member, tell);
      if (found !== null) return { loss: found.loss, path: `${prototype === LIST ? `[${at}]` : `.${Object.keys(value)[at]}`}${found.path}` };
    }
    return null;
  }

  /** A replacer for `JSON.stringify` that changes nothing and warns of losses. @param {string} what @param {Strictness} strictness */
  function lossDetector(what, strictness) {
    /** @type {Map<object, string>} */
    const paths = new Map();
    /** @this {any} @param {string} key @param {any} value */
    return function detect(key, value) {
      const isInArray = Array.isArray(this);
      // A Date comes back as a string.
      const original = strictness === 'returned' && typeof value === 'string' ? this[key] : value;
      const loss = lossOf(original, isInArray, strictness);
      if (loss === null && !isObject(value)) return value;
      const parent = paths.get(this);
      const path = parent === undefined ? '' : `${parent}${isInArray ? `[${key}]` : `.${key}`}`;
      if (loss !== null) warn(lossText(what, loss, path));
      if (isObject(value)) paths.set(value, path);
      return value;
    };
  }

  /**
   * Serialises a value that must be JSON.
   * @param {unknown} value
   * @param {string} what Names the value in errors and warnings.
   * @param {Strictness | null} strictness `null` skips the search for losses.
   * @returns {string}
   */
  function json(value, what, strictness) {
    let text;
    try {
      text = stringify(value);
      // A replacer is many times slower than the quick search, and finds nothing in plain data.
      if (strictness !== null && !(isObject(value) && isPlainData(value))) text = stringify(value, lossDetector(what, strictness));
    } catch (error) {
      throw new TypeError(`${what} cannot be serialised as JSON: ${error?.message}`);
    }
    if (text === undefined) throw new TypeError(`${what} cannot be serialised as JSON: ${String(value)}`);
    return text;
  }

  /** @param {any} bytes @returns {number} */
  function readValueBytes(bytes) {
    if (Number.isInteger(bytes) && bytes >= VALUE_BYTES_MIN && bytes <= VALUE_BYTES_MAX) return bytes;
    if (!isNothing(bytes)) warn(`\`valueBytes\` must be a whole number from ${VALUE_BYTES_MIN} to ${VALUE_BYTES_MAX}, not ${quoted(bytes)}`);
    return VALUE_BYTES_MIN;
  }

  /** @param {unknown} teams @returns {unknown[]} */
  function readTeams(teams) {
    if (isNothing(teams)) return [null];
    if (!Array.isArray(teams)) throw new TypeError(`\`teams\` must be an array, not ${quoted(teams)}`);
    json(teams, '`teams`', 'sent');
    return teams;
  }

  /** @param {unknown} value @param {number} seats */
  const isSeat = (value, seats) => Number.isInteger(value) && Number(value) >= 0 && Number(value) < seats;
  /** Lists the seats for a message. @param {number} seats */
  const seatNumbers = (seats) => (seats > 2 ? `0 to ${seats - 1}` : ['0', '1'].slice(0, seats).join(', '));

  /** @param {unknown} list @param {number} seats @param {string} what @returns {number[]} Sorted, and each only once. */
  function readSeats(list, seats, what) {
    if (Array.isArray(list) && [...list].every((it) => isSeat(it, seats))) return [...new Set(list)].sort();
    throw new TypeError(`${what} must be a list of seats (${seatNumbers(seats)}), not ${quoted(list)}`);
  }

  /** Reads `places` or `winners` from the result of `end`. @param {any} end @param {number} seats */
  function readRanking(end, seats) {
    const given = ['winner', 'places', 'winners'].filter((key) => !isNothing(end[key]));
    if (given.length > 1) throw new TypeError(`end() returns both \`${given[0]}\` and \`${given[1]}\`: return one of them`);
    if (given[0] === 'winners') return { winners: readSeats(end.winners, seats, 'the `winners` that end() returns') };
    if (given[0] !== 'places') return null;
    const isPlace = (/** @type {unknown} */ it) => Number.isSafeInteger(it) && Number(it) >= 1;
    if (Array.isArray(end.places) && end.places.length === seats && [...end.places].every(isPlace)) return { places: [...end.places] };
    throw new TypeError(`the \`places\` that end() returns must be ${seats} whole numbers from 1, one for each seat, not ${quoted(end.places)}`);
  }

  /** Reads `sides` from the result of `end`. Rules may use that key for anything, so it is no error. @param {any} sides @param {number} seats */
  function readSides(sides, seats) {
    if (isNothing(sides)) return null;
    const named = isArray(sides) && sides.every(isArray) ? sides.flat() : null;
    if (named?.every((it) => isSeat(it, seats)) && new Set(named).size === named.length) {
      return { sides: sides.filter((/** @type {number[]} */ side) => side.length > 0) };
    }
    warnOfMistake(`the \`sides\` that end() returns are ignored: they must be lists that name no seat (${seatNumbers(seats)}) twice, not ${quoted(sides)}`);
    return null;
  }

  /** @param {unknown} key */
  const isPathKey = (key) => typeof key === 'string' || (Number.isSafeInteger(key) && Number(key) >= 0);

  return {
    CANNOT_CHECK,
    json,
    readSeats,
    isPlainData,
    survey,
    warn,
    warnOfMistake,
    firstMistake: () => mistake,

    /** @returns {string[]} The warnings since this was last called. */
    takeWarnings() {
      mistake = null;
      return warnings.length === 0 ? [] : warnings.splice(0);
    },

    /** Finds and checks the rules of a bundle. @param {any[]} exported */
    readExports(exported) {
      const rules = findRules(exported);
      checkExportTypes(rules);
      const viewName = checkExportNames(rules);
      const hasChanges = typeof rules.changes === 'function';
      const about = {
        wire: rules.wire === 'battle' ? 'battle' : 'plain',
        teams: readTeams(rules.teams),
        leave: typeof rules.leave === 'function',
        views: hasChanges || rules.views === 'message' ? 'message' : 'choice',
        saves: typeof rules.save === 'function' && typeof rules.load === 'function',
        replicates_state: rules.replicate === 'state',
        hides_turns: rules.turns === 'hidden' || (rules.turns === 'public' ? false : null),
        optional: typeof rules.optional === 'function',
        lists_hidden: typeof rules.hidden === 'function',
        teamless: isNothing(rules.teams) && isNothing(rules.checkTeam) && rules.wire !== 'battle',
        value_bytes: readValueBytes(rules.valueBytes),
        has_bots: rules.hasBots !== false,
        refusals,
      };
      // Reported only once the rules offer a form. Other rules may use such names for anything.
      const misspeltValidate = rules.validate ? undefined : namesOf(rules).find((name) => resembles(name, 'validate') && name !== 'validate');
      // The clients of `wire: 'battle'` can show no other view than a battle's.
      const guardsSpectators = viewName !== null && rules.spectators !== true && about.wire === 'plain';
      return { rules, viewName, hasChanges, misspeltValidate, about: { ...about, guards_spectators: guardsSpectators } };
    },

    /** Says which data is missing from a value's JSON. @param {unknown} value @param {string} what @param {Function | null} tell As in `findLostData`. @returns {string | null} */
    findLoss(value, what, tell) {
      const found = findLostData(value, tell);
      return found && lossText(what, found.loss, found.path);
    },

    hiddenText,

    /** Returns what is stored beside a state's JSON, if anything. @param {Survey} found Of the state as it is saved. @param {unknown} state */
    shapeOf({ links, bare }, state) {
      const own = links.length === 0 ? links : linksIn(links, state);
      return own.length + bare.length === 0 ? null : { links: own, bare };
    },

    /** @param {unknown} saved @param {Path[]} paths */
    removePrototypes(saved, paths) {
      for (const path of paths) Object.setPrototypeOf(valueAt(saved, path), null);
    },

    /**
     * Joins the copies that JSON has made of a shared object, unless `load` has done so or has made them differ. Nothing says
     * whether a change to such an object is meant for all its places, as with `current`, or for one, as with `fill([])`.
     * @param {unknown} state
     * @param {Path[][]} links
     * @returns {() => string | null} Says which of them has changed since.
     */
    link(state, links) {
      /** @type {{ object: unknown, text: string | null, places: Path[] }[]} */
      const joined = [];
      for (const [first, ...others] of links) {
        const object = valueAt(state, first);
        const text = isObject(object) ? textOf(object) : null;
        const copies = others.filter((path) => text !== null && valueAt(state, path) !== object && textOf(valueAt(state, path)) === text);
        for (const path of copies) Reflect.set(valueAt(state, path.slice(0, -1)), path.at(-1), object);
        if (copies.length > 0) joined.push({ object, text, places: [first, copies[0]] });
      }
      return () => {
        const isStillShared = (/** @type {unknown} */ object) => survey(state).links.some(([path]) => valueAt(state, path) === object);
        const places = joined.find(({ object, text }) => textOf(object) !== text && isStillShared(object))?.places.map(pathText);
        return places ? `the state has one object at ${places.join(' and at ')}, and a later step has changed it: keep an index or an id in one place, or copy the object` : null;
      };
    },

    /** Says what is still missing from a state that was loaded and saved again. @param {unknown} saved @param {Path[]} dates @param {Hidden[]} hidden */
    findUnrevived(saved, dates, hidden) {
      const date = dates.find((it) => typeof valueAt(saved, it) === 'string');
      if (date) return `the result of save() has a Date at .${date.join('.')}, which JSON turns into a text and load() does not revive`;
      const revived = new Set(hidden.length === 0 ? [] : survey(saved).hidden.map(({ path }) => stringify(path)));
      const lost = hidden.find(({ path }) => !revived.has(stringify(path)));
      return lost ? `${hiddenText('the result of save()', lost)} and load() does not revive` : null;
    },

    /** Throws if a checkpoint has a part of the state that its JSON would change. @param {unknown} saved @param {Survey} found Of `saved`. @param {unknown} state */
    checkCheckpoint(saved, { links, bare, hidden }, state) {
      const shared = linksIn(links, state).find(([path]) => !Object.isFrozen(valueAt(state, path)));
      if (shared) throw new TypeError(`the state has the same object at ${pathText(shared[0])} and ${pathText(shared[1])}, which JSON cannot represent`);
      const all = [...hidden, ...bare.map((path) => ({ path, object: valueAt(saved, path), loss: 'an object without a prototype' }))];
      const lost = all.find(({ path, object }) => valueAt(state, path) === object && typeof object.toJSON !== 'function');
      if (lost) throw new TypeError(hiddenText('the result of save()', lost));
    },

    /** Checks the result of `start` or `load`. @param {unknown} state @param {string} name */
    checkState(state, name) {
      if (state === undefined) throw new TypeError(`${name}() returned no state`);
      if (!isObject(state)) warn(`${name}() must return an object that choose() can modify, not ${quoted(state)}`);
    },

    /** Checks the result of `choose`, `timeout` or `leave`. @param {any} result @param {any} state @param {string} name */
    checkMutation(result, state, name) {
      if (!isObject(result) || !isObject(state) || result === state) return;
      const keys = Object.keys(state);
      if (keys.length > 0 && keys.every((key) => key in result)) {
        warnOfMistake(`${name}() returns a new state, which is ignored: modify the state argument instead`);
      }
    },

    /** Checks the arguments of `tell`. @param {unknown} to @param {unknown} type @param {string} wire @param {number} [seats] If the pack declares them. */
    checkMessage(to, type, wire, seats) {
      if (to !== 'all' && !isSeat(to, seats ?? 2)) {
        const allowed = seats === undefined ? "'all', 0 or 1" : `'all', ${seatNumbers(seats)} or a list of seats`;
        throw new TypeError(`the first argument of tell() must be the recipient (${allowed}), not ${shown(to)}`);
      }
      if (seats !== undefined && (type === 'BATTLE_END' || type === 'PLAYER_LEFT')) {
        throw new TypeError(`tell() sends ${type}, which the server sends for a pack that declares seats: choose another type`);
      }
      if (typeof type !== 'string' || type === '') {
        throw new TypeError(`the second argument of tell() must be the message type (a non-empty string), not ${shown(type)}`);
      }
      if (wire === 'plain' && (type === 'BATTLE_START' || type === 'TURN_ACTION')) {
        warn(`tell() sends ${type}, which the server also sends: choose another type, or set wire: 'battle'`);
      }
      if (wire === 'plain' && type === 'BATTLE_END' && to !== 'all') {
        warn("tell() sends BATTLE_END to only one player, so the other does not receive it: send it to 'all'");
      }
    },

    /**
     * @param {any} end The result of `end`.
     * @param {number} [seats] If the pack declares them.
     * @param {boolean} [isLenient] Whether the battle began below feature level 15, where a result without a winner is a draw.
     * @returns {{ winner: number | null, places?: number[], winners?: number[], sides?: number[][], reason: string, undecided?: true, mistake?: string } | null}
     */
    readEnd(end, seats, isLenient) {
      if (!end) return null;
      const undecided = { winner: null, reason: 'undecided', undecided: true };
      if (end.undecided && (isLenient ? end.winner === undefined : isNothing(end.winner))) {
        if (typeof end.undecided === 'string') warn(`the battle ends undecided: ${end.undecided}`);
        return undecided;
      }
      const { winner = null, reason = 'finished' } = end;
      const others = seats === undefined ? '' : ', {places} or {winners}';
      const expected = () => `end() must return {winner: ${seatNumbers(seats ?? 2)} or null}${others}, not ${quoted(end)}`;
      if (typeof end === 'number' || (winner !== null && !isSeat(winner, seats ?? 2))) throw new TypeError(expected());
      const ranking = seats === undefined ? null : readRanking(end, seats);
      if (end.winner === undefined && ranking === null) {
        const advice = seats === undefined && (end.places || end.winners) ? ': declare `seats` in pack.json' : '';
        const mistake = `${expected()}, which ${isLenient ? 'is treated as a draw' : 'leaves the battle undecided'}${advice}`;
        warn(mistake);
        if (!isLenient) return { ...undecided, mistake };
      }
      if (typeof reason !== 'string') warn(`the reason that end() returns must be a string, not ${quoted(reason)}`);
      for (const key of isObject(end) && end.reason === undefined ? Object.keys(end) : []) {
        if (key !== 'reason' && resembles(key, 'reason')) warn(`end() returns \`${key}\` but no \`reason\`: is it misspelt?`);
      }
      return { winner, ...ranking, ...(seats !== undefined && readSides(end.sides, seats)), reason: String(reason) };
    },

    /** @param {any} list The result of `choices` or `hidden`. @param {string} name @returns {unknown[]} */
    readList(list, name) {
      if (Array.isArray(list)) return list;
      if (!list) return [];
      if (isIterable(list) && !(list instanceof Map)) return [...list];
      throw new TypeError(`${name}() must return a list, not ${quoted(list)}`);
    },

    /** @param {any} result The result of `changes`. @returns {boolean | { path: unknown[], value: unknown }[]} */
    readChanges(result) {
      if (!result || result === true) return result === true;
      const isChange = (/** @type {any} */ it) => Array.isArray(it) && it.length <= 2 && Array.isArray(it[0]) && it[0].every(isPathKey);
      const list = isIterable(result) ? [...result] : null;
      if (!list?.every(isChange)) {
        throw new TypeError(`changes() must return a boolean or a list of [path, value], not ${quoted(result)}`);
      }
      return list.length > 0 && list.map(([path, value]) => ({ path, value }));
    },

    /** An unclear answer is a refusal. @param {any} result @param {'checkTeam' | 'validate'} name @returns {string | null} */
    readRefusal(result, name) {
      const isTeam = name === 'checkTeam';
      if (isNothing(result) || result === true || (Array.isArray(result) && result.length === 0)) return null;
      if (result === false) return isTeam ? 'this team may not play' : 'This choice is not allowed.';
      const isText = (/** @type {unknown} */ it) => typeof it === 'string' && it !== '';
      if (isText(result) || isText(result.message) || (Array.isArray(result) && result.every(isText))) {
        return String(result.message ?? result);
      }
      const text = `${name}() must return nothing to accept a ${isTeam ? 'team' : 'value'} or a string to reject it, not ${quoted(result)}`;
      warn(text);
      // What `validate` returned may be a hidden part of the state.
      return isTeam ? text : CANNOT_CHECK;
    },

    /** @param {any} result The result of `invariant`. @returns {string | null} What is wrong with the state. */
    readInvariant(result) {
      if (isNothing(result) || result === true || (Array.isArray(result) && result.length === 0)) return null;
      return isObject(result) || !result ? `invariant() returned ${quoted(result)}` : String(result);
    },
  };
};
