// biome-ignore-all lint/suspicious/noShadowRestrictedNames: rules may replace the globals, which must not affect this file.
// biome-ignore-all lint/suspicious/noRedundantUseStrict: this is a script.
// Forms: the subset of JSON Schema with which rules describe choices that they cannot list. Reads a form, checks a value
// against it and generates values for it. It calls no function of the rules.
//
// A replayed battle checks its values and generates its timeout values again. A change to either result therefore needs
// a new version of each engine.
(() => {
  'use strict';
  const { Array, Map, Number, Object, Set, String, TypeError, WeakMap } = globalThis;
  const { parse, stringify } = JSON;
  const { ceil, floor, imul, max, min, round } = Math;

  /** Characters of one form's JSON. */
  const FORM_CHARS_MAX = 16_384;
  const DEPTH_MAX = 8;
  /** Items and characters in one generated value. A choice has no room for more. */
  const PARTS_MAX = 1024;
  /** Items and characters after which a request generates no further value. It bounds the CPU time for large forms. */
  const REQUEST_PARTS_MAX = 4096;
  /** Bytes of a generated or suggested value's JSON. */
  const VALUE_BYTES_MAX = 1024;
  /** Successive duplicates after which a list of unique items ends. */
  const REPEATS_MAX = 64;
  /** Random values that are generated for one request. */
  const SAMPLES = 64;
  /** Values whose refusals a test searches for hidden information, per step and seat. */
  const PROBES = 8;
  /** Texts that rules often mishandle. Only tests use them. */
  const AWKWARD = ['__proto__', 'constructor', '<b>&"\'\\', ' a ', 'É', 'e\u0301', 'ß', '字', '😀', '0', '\n'];

  const ANNOTATIONS = ['type', 'title', 'description', 'default', 'examples'];
  const DETAILS = ['title', 'description', 'default', 'examples', 'minimum', 'maximum'];
  /** @type {Record<string, string[]>} */
  const KEYWORDS = {
    boolean: [],
    integer: ['minimum', 'maximum', 'multipleOf'],
    number: ['minimum', 'maximum'],
    string: ['minLength', 'maxLength'],
    array: ['items', 'minItems', 'maxItems', 'uniqueItems'],
    object: ['properties', 'required', 'additionalProperties'],
  };

  /**
   * @typedef {Record<string, any>} Schema
   * @typedef {{ text: string, isOtherKind: boolean }} Problem `isOtherKind`: the value was probably meant for another form.
   * @typedef {{ below(bound: number): number, isAwkward: boolean, parts: number }} Source Decides what a value contains.
   */

  /** @param {any} value @returns {value is Record<string, any>} */
  const isRecord = (value) => typeof value === 'object' && value !== null && !Array.isArray(value);
  /** @param {unknown} value */
  const typeOf = (value) => (value === null ? 'null' : Array.isArray(value) ? 'array' : typeof value);
  /** JSON with sorted keys, so that equal values have equal texts. @param {any} value @returns {string} */
  function canonical(value) {
    if (Array.isArray(value)) return `[${value.map(canonical).join()}]`;
    if (!isRecord(value)) return stringify(value);
    return `{${Object.keys(value).sort().map((key) => `${stringify(key)}:${canonical(value[key])}`).join()}}`;
  }
  /** @param {Schema} schema @returns {unknown[] | undefined} */
  const optionsOf = (schema) => (Object.hasOwn(schema, 'const') ? [schema.const] : schema.enum);
  /** @type {WeakMap<Schema, Set<string>>} */
  const optionTexts = new WeakMap();
  /** The canonical texts of a schema's options. Cached, because every item of a list needs them. @param {Schema} schema */
  function optionTextsOf(schema) {
    const options = optionsOf(schema);
    if (options !== undefined && !optionTexts.has(schema)) optionTexts.set(schema, new Set(options.map(canonical)));
    return optionTexts.get(schema);
  }
  /** @param {string} text */
  const fits = (text) => text.length <= VALUE_BYTES_MAX && text.replace(/[\u0800-\ud7ff\ue000-\uffff]/g, '...').replace(/[\u0080-\uffff]/g, '..').length <= VALUE_BYTES_MAX;
  /** @param {number} count @param {string} noun */
  const counted = (count, noun) => `${count} ${noun}${count === 1 ? '' : 's'}`;

  /** @type {Record<string, [string, (value: any) => boolean]>} */
  const TYPES = {
    boolean: ['true or false', (value) => typeof value === 'boolean'],
    integer: ['a whole number', Number.isSafeInteger],
    number: ['a number', Number.isFinite],
    string: ['text', (value) => typeof value === 'string'],
    array: ['a list', Array.isArray],
    object: ['an object', isRecord],
  };
  /** @type {[string, (value: any) => boolean]} */
  const COUNT = ['a whole number, 0 or more', (value) => Number.isSafeInteger(value) && value >= 0];
  /** @type {[string, (value: any) => boolean]} */
  const BOUND = ['a number between -2^53 and 2^53', (value) => Number.isFinite(value) && Number.isSafeInteger(floor(value))];
  /** The values that each keyword may have. @type {typeof TYPES} */
  const KEYWORD_VALUES = {
    type: [`one of ${Object.keys(TYPES).join(', ')}`, (value) => typeof value === 'string' && Object.hasOwn(TYPES, value)],
    title: TYPES.string,
    description: TYPES.string,
    examples: TYPES.array,
    enum: ['a list with at least one value', (value) => Array.isArray(value) && value.length > 0],
    minimum: BOUND,
    maximum: BOUND,
    multipleOf: ['a whole number, 1 or more', (value) => Number.isSafeInteger(value) && value > 0],
    minLength: COUNT,
    maxLength: COUNT,
    minItems: COUNT,
    maxItems: COUNT,
    uniqueItems: TYPES.boolean,
    properties: TYPES.object,
    required: TYPES.array,
    additionalProperties: ['false', (value) => value === false],
  };

  /** Checks a schema, and adds the keywords whose defaults differ from JSON Schema's. @param {any} schema @param {string} path */
  function normalise(schema, path, depth = 1) {
    const invalid = (/** @type {string} */ text) => new TypeError(`${path}${text}`);
    if (!isRecord(schema)) throw invalid(" must be an object, such as { type: 'string', maxLength: 20 }");
    if (depth > DEPTH_MAX) throw invalid(` is nested more than ${DEPTH_MAX} levels deep`);
    for (const [key, value] of Object.entries(schema)) {
      const [expected, isValid] = Object.hasOwn(KEYWORD_VALUES, key) ? KEYWORD_VALUES[key] : [];
      if (isValid?.(value) === false) throw invalid(`.${key} must be ${expected}, not ${stringify(value).slice(0, 80)}`);
    }
    const listing = ['const', 'enum'].find((key) => Object.hasOwn(schema, key));
    const own = listing ? [listing] : KEYWORDS[schema.type];
    if (own === undefined) throw invalid(' needs `type`, `enum` or `const`');
    const allowed = [...own, ...ANNOTATIONS];
    const unknown = Object.keys(schema).find((key) => !allowed.includes(key));
    if (unknown !== undefined) throw invalid(`.${unknown} is not supported here. Use ${allowed.join(', ')}, and check the rest in validate()`);
    const [low, high] = [schema.minimum ?? schema.minLength ?? schema.minItems, schema.maximum ?? schema.maxLength ?? schema.maxItems];
    const step = schema.multipleOf ?? 1;
    if (schema.type === 'integer' ? ceil(low / step) > floor(high / step) : low > high) {
      throw invalid(` allows no value between ${low} and ${high}. Do not offer the form in this state`);
    }
    if (!listing && schema.type === 'array') normalise(schema.items, `${path}.items`, depth + 1);
    if (!listing && schema.type === 'object') {
      if (schema.properties === undefined) throw invalid(' needs `properties`');
      const names = Object.keys(schema.properties);
      for (const name of names) normalise(schema.properties[name], `${path}.properties.${name}`, depth + 1);
      schema.required ??= names;
      schema.additionalProperties = false;
      const stray = schema.required.find((/** @type {any} */ name) => !names.includes(name));
      if (stray !== undefined) throw invalid(`.required has ${stringify(stray)}, which is not in \`properties\``);
    }
    for (const value of [...(Object.hasOwn(schema, 'default') ? [schema.default] : []), ...(schema.examples ?? [])]) {
      const problem = problemOf(schema, value, '');
      if (problem !== null) throw invalid(` does not allow its own default or example ${stringify(value).slice(0, 80)}: ${problem.text}`);
    }
  }

  /** @param {string} character */
  const isControl = (character) => (character < ' ' && character !== '\n' && character !== '\t') || (character >= '\x7f' && character <= '\x9f');

  /** @param {Schema} schema @param {any} value @param {string} place Names the value for the player. @returns {Problem | null} */
  function problemOf(schema, value, place) {
    const name = schema.title ?? (place || 'The choice');
    const must = (/** @type {string} */ text, isOtherKind = false) => ({ text: `${name} must ${text}.`, isOtherKind });
    /** @param {number} size @param {number} low @param {number} high @param {(bound: number) => string} say */
    const outside = (size, low, high, say, verb = 'have') => {
      if (!(size < low || size > high)) return null;
      if (low === high) return must(`${verb} exactly ${say(low)}`);
      return must(size < low ? `${verb} at least ${say(low)}` : `${verb} at most ${say(high)}`);
    };
    const options = optionTextsOf(schema);
    if (options !== undefined) {
      if (options.has(canonical(value))) return null;
      const all = [...options].slice(0, 60).join(', ');
      return options.size === 1 ? must(`be ${all}`, true) : must(all.length > 120 ? 'be one of the options' : `be one of ${all}`);
    }
    const [expected, hasType] = TYPES[schema.type];
    if (!hasType(value)) return must(`be ${expected}`, true);
    if (typeof value === 'number') {
      if (value % schema.multipleOf) return must(`be a multiple of ${schema.multipleOf}`);
      return outside(value, schema.minimum, schema.maximum, String, 'be');
    }
    if (typeof value === 'string') {
      const characters = [...value];
      if (characters.some(isControl)) return must('not contain control characters');
      return outside(characters.length, schema.minLength, schema.maxLength, (bound) => counted(bound, 'character'));
    }
    if (Array.isArray(value)) {
      let problem = outside(value.length, schema.minItems, schema.maxItems, (bound) => counted(bound, 'item'));
      for (let at = 0; problem === null && at < value.length; at += 1) problem = problemOf(schema.items, value[at], `${name}: item ${at + 1}`);
      return problem ?? (schema.uniqueItems && new Set(value.map(canonical)).size < value.length ? must('not contain an item twice') : null);
    }
    if (!isRecord(value)) return null;
    const problems = Object.keys(value).map((key) => {
      if (!Object.hasOwn(schema.properties, key)) return must(`not have ${stringify(key.slice(0, 40))}`, true);
      return problemOf(schema.properties[key], value[key], place ? `${place}.${key}` : key);
    });
    const missing = schema.required.find((/** @type {string} */ key) => !Object.hasOwn(value, key));
    return likeliest(problems, true) ?? (missing === undefined ? null : must(`have ${stringify(missing)}`));
  }

  /** @param {(Problem | null)[]} problems @param {boolean} isOtherKind The kind of problem to prefer. */
  const likeliest = (problems, isOtherKind) => problems.find((it) => it?.isOtherKind === isOtherKind) ?? problems.find(Boolean);

  /** A whole number in a range. The bounds are likely, and 0 from the source gives the lowest. @param {Source} source @param {number} low @param {number} high */
  const between = (source, low, high) => [low, high][source.below(8)] ?? min(high, low + source.below(high - low + 1));

  /** Mostly short, because rules accept few long random texts. @param {Source} source @param {number} low @param {number | undefined} high */
  function sizeOf(source, low, high) {
    const longest = min(high ?? PARTS_MAX, source.below(8) === 7 ? PARTS_MAX : low + 12);
    return max(0, min(between(source, low, longest), source.parts));
  }

  /** Generates a value, which may still be below a minimum size. @param {Schema} schema @param {Source} source @returns {unknown} */
  function generate(schema, source) {
    const pick = (/** @type {any} */ list) => list[source.below(list.length)];
    source.parts -= 1;
    if (Object.hasOwn(schema, 'default') && source.below(8) === 0) return schema.default;
    if (schema.examples?.length > 0 && source.below(2) === 1) return pick(schema.examples);
    const options = optionsOf(schema);
    if (options !== undefined) return pick(options);
    if (schema.type === 'boolean') return source.below(2) === 1;
    if (schema.type === 'string') {
      const size = sizeOf(source, schema.minLength ?? 0, schema.maxLength);
      const awkward = source.isAwkward && source.below(4) === 3 ? [...pick(AWKWARD)] : [];
      const length = awkward.length > 1 && awkward.length >= (schema.minLength ?? 0) ? awkward.length : size;
      source.parts -= length;
      return Array.from({ length }, (_, at) => awkward[at] ?? pick('abcdefghijklmnopqrstuvwxyz')).join('');
    }
    if (schema.type === 'array') {
      const left = schema.uniqueItems ? optionsOf(schema.items)?.slice() : undefined;
      const length = min(sizeOf(source, schema.minItems ?? 0, schema.maxItems), left?.length ?? PARTS_MAX);
      if (left !== undefined) {
        source.parts -= length;
        return Array.from({ length }, () => left.splice(source.below(left.length), 1)[0]);
      }
      const items = new Map();
      for (let repeats = 0; items.size < length && source.parts > 0 && repeats < REPEATS_MAX; ) {
        const item = generate(schema.items, source);
        const key = schema.uniqueItems ? canonical(item) : items.size;
        repeats = items.has(key) ? repeats + 1 : 0;
        items.set(key, item);
      }
      return [...items.values()];
    }
    if (schema.type === 'object') {
      const names = Object.keys(schema.properties).filter((name) => schema.required.includes(name) || source.below(2) === 1);
      return Object.fromEntries(names.map((name) => [name, generate(schema.properties[name], source)]));
    }
    const step = schema.multipleOf ?? 1;
    const low = schema.minimum ?? min(0, (schema.maximum ?? 100) - 100 * step);
    const high = schema.maximum ?? max(0, low) + 100 * step;
    if (schema.type === 'integer') return step * between(source, ceil(low / step), floor(high / step)) + 0;
    return min(high, max(low, round((low + ((high - low) * between(source, 0, 1000)) / 1000) * 1e6) / 1e6));
  }

  /** A source that is independent of the rules' `Math.random` (mulberry32). @param {number} seed */
  function randomBelow(seed) {
    let word = seed | 0;
    return (/** @type {number} */ bound) => {
      word = (word + 0x6d2b79f5) | 0;
      let mixed = imul(word ^ (word >>> 15), 1 | word);
      mixed = (mixed + imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
      return floor((((mixed ^ (mixed >>> 14)) >>> 0) / 4_294_967_296) * bound);
    };
  }

  /** @param {Schema[]} schemas @param {unknown} value @returns {string | null} What is wrong, unless a schema allows the value. */
  function check(schemas, value) {
    const isAlike = (/** @type {Schema} */ schema) => optionsOf(schema)?.some((option) => typeOf(option) === typeOf(value)) ?? TYPES[schema.type][1](value);
    const alike = schemas.filter(isAlike);
    const problems = (alike.length > 0 ? alike : schemas).map((schema) => problemOf(schema, value, ''));
    return problems.includes(null) ? null : (likeliest(problems, false)?.text ?? 'There is no form to fill in.');
  }

  /** Distinct values that a schema allows. @param {Schema[]} schemas @param {unknown[]} values */
  function allowedOf(schemas, values) {
    const texts = [...new Set(values.map((value) => stringify(value)))];
    return texts.filter(fits).map((text) => parse(text)).filter((value) => check(schemas, value) === null);
  }

  /** @param {Schema[]} schemas @param {number} seed @param {boolean} isAwkward */
  function randomValues(schemas, seed, isAwkward, count = SAMPLES) {
    const below = randomBelow(seed);
    const values = [];
    for (let used = 0; values.length < count && used < REQUEST_PARTS_MAX; ) {
      const source = { below, isAwkward, parts: PARTS_MAX };
      values.push(generate(schemas[below(schemas.length)], source));
      used += PARTS_MAX - source.parts;
    }
    return values;
  }

  /** @param {unknown[]} values @param {number} count @param {(bound: number) => number} below */
  function someOf(values, count, below) {
    const left = [...values];
    return Array.from({ length: min(count, left.length) }, () => left.splice(below(left.length), 1)[0] ?? null);
  }

  /** What a schema tells the player, apart from its options: a guess lists the right one among them. @param {Schema} schema @returns {unknown[]} */
  function details(schema) {
    const own = DETAILS.map((key) => schema[key]).filter((value) => value !== undefined);
    return [...own, ...(schema.items ? [schema.items] : Object.values(schema.properties ?? {})).flatMap(details)];
  }

  return {
    check,
    details,

    /** Whether an entry of `choices` is a form. @param {any} entry */
    isForm: (entry) => isRecord(entry) && Object.hasOwn(entry, '$form'),

    /** Checks a form, and returns it as clients get it. @param {string} text The JSON of an entry of `choices`. @param {string} [source] Starts an error. @returns {{ $form: Schema }} */
    read(text, source = 'choices() returned an invalid form') {
      if (text.length > FORM_CHARS_MAX) throw new TypeError(`a form has ${text.length} characters of JSON, but the limit is ${FORM_CHARS_MAX}`);
      const { $form, ...others } = parse(text);
      const [other] = Object.keys(others);
      if (other !== undefined) throw new TypeError(`choices() returned a form with \`${other}\` beside \`$form\`: move it into the schema`);
      normalise($form, `${source}: $form`);
      return { $form };
    },

    /** The values to try on a timeout, in order: the default or lowest one, then random ones. @param {Schema} schema */
    fallbacks: (schema) => allowedOf([schema], [generate(schema, { below: () => 0, isAwkward: false, parts: PARTS_MAX }), ...randomValues([schema], 0, false)]),

    /**
     * The values for a random player to try, in order. A test often tries the suggested ones last.
     * @param {Schema[]} schemas
     * @param {unknown[]} suggested
     * @param {number} seed
     * @param {boolean} isTest
     */
    samples(schemas, suggested, seed, isTest) {
      const below = randomBelow(~seed);
      const drawn = someOf(suggested, SAMPLES, below);
      const random = randomValues(schemas, seed, isTest);
      return allowedOf(schemas, isTest && below(4) === 0 ? [...random, ...drawn] : [...drawn, ...random]);
    },

    /** A few values whose refusals a test reads. @param {Schema[]} schemas @param {unknown[]} suggested @param {string} seed In hexadecimal. */
    probes(schemas, suggested, seed) {
      const draw = Number.parseInt(seed.slice(0, 8), 16);
      return allowedOf(schemas, [...someOf(suggested, PROBES / 4, randomBelow(~draw)), ...randomValues(schemas, draw, true, PROBES)]);
    },
  };
})();
