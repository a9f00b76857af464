// biome-ignore-all lint/suspicious/noShadowRestrictedNames: rules may change the global ones, which then count for them alone.
// biome-ignore-all lint/suspicious/noRedundantUseStrict: this is a script.
// Plays battles by a studio's rules. The server's interpreter and Node load this same file, so a battle comes out the
// same in both. Evaluates to a function that takes the values of environment.js, contract.js, forms.js,
// spectators.js and lockdown.js, and returns the host. The interpreter also passes the functions of `interpreter/json.rs`.
//
// Any function of the rules may return a promise, so a call runs in steps: the driver calls `enter`, then alternates
// between running all promise jobs and calling `leave`, until `leave` returns the answer.
(/** @type {any} */ environment, /** @type {any} */ contract, /** @type {any} */ forms, /** @type {any} */ spectators, /** @type {() => void} */ lockDown, /** @type {any} */ native) => {
  'use strict';
  const { Array, Error, Map, Promise, String, console } = globalThis;
  const { parse, stringify } = JSON;
  const { shown } = environment;

  /** Messages of one call; more are a mistake. */
  const MESSAGES_MAX = 10_000;
  /** Characters of the reason for refusing a value; the rest is dropped. */
  const REFUSAL_CHARS_MAX = 300;
  /** What spectators get in place of a view that shows more than a seat's. */
  const HIDDEN_VIEW = '{"isHidden":true}';
  /** Used when a request names no rule set. */
  const DEFAULT_RULE_SET = '{"id":"casual_standard_ruleset","settings":{}}';

  /**
   * @typedef {number | 'spectator' | 'report'} Viewer
   * @typedef {{ head: string, views: string[], changes: string[] }} Message Pieces of JSON.
   * @typedef {{ name: string, isSettled: boolean, isRejected?: boolean, value?: any }} Pending A promise of the rules.
   * @typedef {Generator<void, any, void>} Steps Yields whenever promise jobs have to run.
   *
   * @typedef {object} Call
   * @property {any} request
   * @property {Steps} steps
   * @property {Message[]} messages
   * @property {Pending[]} observations Promises that `view` and `changes` returned for messages.
   * @property {string | null} mutedIn The function that is running, if it is one that may not send messages.
   * @property {boolean} hasToldEnd
   * @property {object[][]} schemas The forms that each seat is offered.
   * @property {boolean} hasChangedState Whether `validate` or `suggest` has changed the state.
   * @property {boolean} usesGlobals Whether the step came out differently when it was repeated.
   * @property {string | null} unsound A mistake that could change the result: lost data, or an `end` that names nobody.
   * @property {string | null} spectatorSecret The path for which the spectators' view was withheld.
   * @property {string | null} answer
   */

  let rules = null;
  /** @type {{ viewName: string | null, hasChanges: boolean, misspeltValidate?: string, about: Record<string, any> }} */
  let loaded;
  /**
   * `timedOut` is a seat that has lost because nothing could be chosen for it. `listed` is the JSON of each seat's offers.
   * `findChange` is from `contract.link`.
   * @type {Map<number, { value: any, timedOut?: number, listed?: string[][], findChange?: () => string | null }>}
   */
  const battles = new Map();
  /** The call under way. @type {Call | null} */
  let call = null;
  /** The last form that `choices` has offered. Most rules offer the same one at every step. */
  let lastForm = { text: '', schema: {}, offer: '' };
  /** The path of the first secret that a spectators' view has had. No later one is shown, or its absence would reveal that secret. @type {string | null} */
  let withheldFor = null;

  class Unsettled extends Error {}

  /** @param {any} value */
  const isPromise = (value) => typeof value?.then === 'function';

  /** Applies `next` to a value now, or to a promise's value later. @param {any} value @param {(value: any) => any} next */
  const andThen = (value, next) => (isPromise(value) ? value.then(next) : next(value));

  /** @param {PromiseLike<unknown>} promise @param {string} name The function that returned it. @returns {Pending} */
  function track(promise, name) {
    /** @type {Pending} */
    const pending = { name, isSettled: false };
    const settle = (/** @type {boolean} */ isRejected) => (/** @type {unknown} */ value) => {
      pending.isSettled = true;
      pending.isRejected = isRejected;
      pending.value = value;
    };
    Promise.resolve(promise).then(settle(false), settle(true));
    return pending;
  }

  /** The value of a promise after all jobs have run. @param {Pending} pending */
  function resultOf({ name, isSettled, isRejected, value }) {
    if (!isSettled) throw new Unsettled(`${name}() returned a promise that never settles: rules have no timers, files or network`);
    if (isRejected) throw value;
    return value;
  }

  /** Steps that are already over. `yield*` takes their value at once, which costs far less than a generator. */
  const finished = { done: true, value: undefined, next: () => finished, [Symbol.iterator]: () => finished };

  /** @param {Pending} pending @param {unknown} stream The random stream to restore afterwards, or null. @returns {Steps} */
  function* awaited(pending, stream) {
    yield;
    if (stream !== null) environment.restoreRandom(stream);
    return resultOf(pending);
  }

  /** Calls a function that only reads the state, and awaits it. @param {string} name @param {unknown[]} given @param {unknown} stream See `awaited`. @returns {Steps} */
  function ask(name, given, stream) {
    call.mutedIn = name;
    let pending = null;
    try {
      const result = rules[name](...given);
      if (isPromise(result)) pending = track(result, name);
      else finished.value = result;
    } finally {
      if (pending === null && stream !== null) environment.restoreRandom(stream);
    }
    return pending === null ? finished : awaited(pending, stream);
  }

  /** The same for a function that draws from the call's random stream. It runs at once, so `yield*` must follow. @param {string} name @param {unknown[]} given */
  const query = (name, ...given) => ask(name, given, null);

  /** Like `query`, for a function that a replay may skip: it must not advance the random stream. @param {string} name @param {unknown[]} given */
  const observe = (name, ...given) => ask(name, given, environment.forkRandom(name));

  /** Only author tools pay for the search for lossy values. @param {unknown} value @param {string} what */
  const json = (value, what, strictness = 'sent') => contract.json(value, what, call.request.lazy ? null : strictness);

  /** @param {unknown} view @param {Viewer} viewer */
  const stringifiedView = (view, viewer) => json(view, loaded.viewName ? `the result of view() for ${viewer}` : 'the state');

  /** The native functions return nothing unless the value is plain data. @param {unknown} view @param {Viewer} viewer */
  const viewJson = (view, viewer) => native?.write(view, call.request.battle, viewer) ?? stringifiedView(view, viewer);

  /** Reports an exception that does not fail the call. Its text may contain a secret. @param {string} what @param {unknown} error */
  function tolerate(what, error) {
    environment.noteCaught(error);
    if (!call.request.muted) contract.warn(`${what} failed: ${messageOf(error)}`);
  }

  /** In a cluster, one viewer's failure must not fail the call: the server asks for that view again. @param {unknown} error */
  function viewerFailed(error) {
    if (!call.request.lazy || call.request.op === 'look') throw error;
    tolerate('view() or changes()', error);
  }

  /** Like `andThen`, for a list of values. @param {any[]} values @param {(values: any[]) => any} next */
  const andThenAll = (values, next) => (values.some(isPromise) ? Promise.all(values).then(next) : next(values));

  /** @param {Viewer} viewer */
  const isGuarded = (viewer) => viewer === 'spectator' && loaded.about.guards_spectators;

  /** @param {string} secret */
  const warnOfSecret = (secret) => contract.warn(`spectators get no view, because not every player sees ${secret}: hide it from 'spectator', or export \`spectators: true\``);

  /** Whether no spectator of these rules gets a view. The tools show each state's own verdict. */
  function isWithheld() {
    const secret = call.request.lazy ? (call.request.secret ?? withheldFor) : null;
    if (secret !== null) warnOfSecret(secret);
    return secret !== null;
  }

  /** Like `spectators.findSecret`, but one secret decides for all later states. @param {unknown} shown @param {unknown[]} views @param {unknown} state */
  function findSecret(shown, views, state) {
    if (!call.request.lazy) return spectators.findSecret(shown, views, state);
    return (withheldFor ??= spectators.findSecret(shown, views, state));
  }

  /** Looks for a latent secret in a battle, which must not go on afterwards. @param {any} request */
  function latentSecretOf(request) {
    const viewers = ['spectator', ...perSeat(request).keys()];
    return spectators.findLatentSecret(stateOf(request.battle), (state) => viewers.map((viewer) => stringify(unobtrusively(loaded.viewName, state, viewer))));
  }

  /**
   * Whether spectators may get their view. Each one is checked here, unless the rules have opted out.
   * @param {string[]} texts The JSON of their view, and then of each seat's.
   * @param {unknown} state
   */
  function mayShow(texts, state) {
    const secret = texts.every((it) => it === texts[0]) ? null : findSecret(parse(texts[0]), texts.slice(1).map((it) => parse(it)), state);
    if (secret === null) return true;
    call.spectatorSecret ??= secret;
    if (call.request.lazy) warnOfSecret(secret);
    return false;
  }

  /**
   * Adds to a message what each of its requested viewers sees change.
   * @param {Message} message
   * @param {unknown} state
   * @param {number | 'all'} to
   * @param {{ type: string, data: unknown }} told
   */
  function observeMessage(message, state, to, told) {
    const { viewName, hasChanges } = loaded;
    /** The results so far, or their promises, by viewer. @type {Record<string, any>[]} */
    const [knownViews, knownChanges] = [{}, {}];
    const viewOf = (/** @type {Viewer} */ viewer) => {
      if (viewName === null) return (knownViews.all ??= viewJson(state, viewer));
      return (knownViews[viewer] ??= andThen(unobtrusively(viewName, state, viewer), (view) => viewJson(view, viewer)));
    };
    /** Gives a boolean, or the JSON of a list. */
    const changesOf = (/** @type {Viewer} */ viewer) =>
      (knownChanges[viewer] ??= andThen(hasChanges ? unobtrusively('changes', state, viewer, told) : true, (result) => {
        const changes = contract.readChanges(result);
        return typeof changes === 'boolean' ? changes : json(changes, 'the result of changes()');
      }));
    for (const viewer of call.request.views) {
      if (to !== 'all' && viewer !== to && viewer !== 'report') continue;
      const seats = isGuarded(viewer) ? [...call.schemas.keys()] : null;
      const addView = (/** @type {string} */ text) => message.views.push(`"${viewer}":${text}`);
      if (seats !== null && isWithheld()) {
        addView(HIDDEN_VIEW);
        continue;
      }
      const add = (/** @type {boolean | string} */ changes) => {
        if (changes === false) return undefined;
        if (changes !== true) return message.changes.push(`"${viewer}":${changes}`);
        if (seats === null) return andThen(viewOf(viewer), addView);
        return andThenAll([viewer, ...seats].map(viewOf), (texts) => addView(mayShow(texts, state) ? texts[0] : HIDDEN_VIEW));
      };
      // Spectators get a list of changes only if every seat gets the same one, and otherwise their whole view.
      const addShared = (/** @type {boolean | string} */ changes) =>
        seats === null || typeof changes === 'boolean' ? add(changes) : andThenAll(seats.map(changesOf), (all) => add(all.some((it) => it !== changes) || changes));
      try {
        const added = andThen(changesOf(viewer), addShared);
        if (isPromise(added)) call.observations.push(track(added, hasChanges ? 'changes' : 'view'));
      } catch (error) {
        viewerFailed(error);
      }
    }
  }

  /** The synchronous part of `observe`, for use while the rules are acting. @param {string} name @param {unknown[]} given */
  function unobtrusively(name, ...given) {
    const { mutedIn } = call;
    const stream = environment.forkRandom(name);
    call.mutedIn = name;
    try {
      return rules[name](...given);
    } finally {
      call.mutedIn = mutedIn;
      environment.restoreRandom(stream);
    }
  }

  /** @param {number | number[] | 'all'} to @param {string} type @param {unknown} data */
  function tell(to, type, data = {}) {
    if (call === null) throw new Error('tell() can only be used during a call to the rules');
    if (call.request.op === 'load' || call.mutedIn === 'load') return;
    const { seats } = call.request;
    if (seats !== undefined && Array.isArray(to)) {
      for (const seat of contract.readSeats(to, seats, 'the first argument of tell()')) tell(seat, type, data);
      return;
    }
    contract.checkMessage(to, type, loaded.about.wire, seats);
    if (call.mutedIn !== null) {
      contract.warn(`tell() has no effect in ${call.mutedIn}()`);
      return;
    }
    if (call.messages.length >= MESSAGES_MAX) throw new Error(`more than ${MESSAGES_MAX} messages in one call`);
    const head = `"to":${stringify(to)},"type":${stringify(type)},"data":${json(data, `the data of ${type}`)}`;
    const message = { head, views: [], changes: [] };
    const state = loaded.about.views === 'message' ? battles.get(call.request.battle) : undefined;
    if (state !== undefined) observeMessage(message, state.value, to, { type, data });
    call.messages.push(message);
    call.hasToldEnd ||= type === 'BATTLE_END';
  }

  /** Like `join`, which would copy large views at each level of an answer. @param {string[]} parts */
  function joined(parts) {
    let text = parts[0] ?? '';
    for (let at = 1; at < parts.length; at += 1) text += `,${parts[at]}`;
    return text;
  }

  /** @param {Message} message */
  function messageJson({ head, views, changes }) {
    const member = (/** @type {string} */ name, /** @type {string[]} */ parts) => (parts.length > 0 ? `,"${name}":{${parts.join()}}` : '');
    return `{${head}${member('views', views)}${member('changes', changes)}}`;
  }

  /** @param {number} battle */
  function stateOf(battle) {
    const state = battles.get(battle);
    if (state === undefined) throw new Error('start() returned no state');
    return state.value;
  }

  /** Calls `start` or `load`, and keeps the state. @param {string} name @param {number} battle @param {unknown[]} given */
  function create(name, battle, ...given) {
    battles.delete(battle);
    return andThen(rules[name](...given), (value) => {
      contract.checkState(value, name);
      battles.set(battle, { value });
    });
  }

  /** Calls a function that changes the state. @param {string} name @param {number} battle @param {unknown[]} given */
  function mutate(name, battle, ...given) {
    const state = stateOf(battle);
    return andThen(rules[name](state, ...given), (result) => contract.checkMutation(result, state, name));
  }

  /** @param {unknown} entry */
  function formJson(entry) {
    if (loaded.misspeltValidate) contract.warnOfMistake(`the rules have \`${loaded.misspeltValidate}\` but no \`validate\`: is it misspelt?`);
    return json(entry, 'a form', 'returned');
  }

  /** Checks a form, and returns a copy. @param {unknown} entry */
  const readForm = (entry) => forms.read(formJson(entry));

  /** Checks a form among the result of `choices`, and returns its JSON as an offer. @param {unknown} entry @param {number} seat */
  function offerForm(entry, seat) {
    const text = formJson(entry);
    if (text !== lastForm.text) {
      const form = forms.read(text);
      lastForm = { text, schema: form.$form, offer: stringify(form) };
    }
    call.schemas[seat].push(lastForm.schema);
    return lastForm.offer;
  }

  /** Whether a choice is one of `optional`, which are wrapped outside the rules. @param {any} choice */
  const isOptional = (choice) => loaded.about.optional && typeof choice === 'object' && choice !== null && Object.hasOwn(choice, '$optional');
  /** @param {any} choice */
  const unwrapped = (choice) => (isOptional(choice) ? choice.$optional : choice);

  /** The JSON of an entry of `optional`, as an offer. @param {unknown} entry */
  function optionalJson(entry) {
    if (!forms.isForm(entry)) return `{"$optional":${json(entry, 'an optional choice', 'returned')}}`;
    return stringify({ $form: { type: 'object', properties: { $optional: readForm(entry).$form }, required: ['$optional'], additionalProperties: false } });
  }

  /** Whether `validate` and `choose` get the same object: in a step that is stored with its result, and in the tools that imitate one. */
  const sharesValue = () => loaded.about.replicates_state && (call.request.tentative || !call.request.lazy);

  /** Plays the first of these entries of `choices` that has a valid value. @param {number} battle @param {number} seat @param {unknown[]} entries */
  function playFirst(battle, seat, entries) {
    const [entry, ...later] = entries;
    if (!forms.isForm(entry)) return entry === undefined ? undefined : mutate('choose', battle, seat, entry, tell);
    const values = forms.fallbacks(readForm(entry).$form);
    /** @param {number} at @returns {unknown} */
    const tryFrom = (at) => {
      if (at === values.length) {
        // Failing the battle instead would let a player avoid a defeat by waiting.
        if (later.length === 0) battles.get(battle).timedOut = seat;
        return playFirst(battle, seat, later);
      }
      const next = () => tryFrom(at + 1);
      const decide = (/** @type {unknown} */ result) => (contract.readRefusal(result, 'validate') === null ? mutate('choose', battle, seat, values[at], tell) : next());
      const value = sharesValue() ? values[at] : parse(stringify(values[at]));
      let result;
      try {
        result = rules.validate ? unobtrusively('validate', stateOf(battle), seat, value) : null;
      } catch (error) {
        if (!call.request.lazy && isCrash(error)) throw asCrash(error);
        return next();
      }
      return isPromise(result) ? result.then(decide, next) : decide(result);
    };
    return tryFrom(0);
  }

  /** The state's JSON, or null if it has none. @param {unknown} state */
  function snapshot(state) {
    try {
      return stringify(state);
    } catch {
      return null;
    }
  }

  /** Like `observe`, but notes a change to the state, which the server then undoes. @returns {Steps} */
  function* inspect(/** @type {string} */ name, /** @type {unknown} */ state, /** @type {unknown[]} */ ...given) {
    const before = snapshot(state);
    try {
      return yield* observe(name, state, ...given);
    } finally {
      if (snapshot(state) !== before) {
        call.hasChangedState = true;
        contract.warn(`${name}() changes the state, but a replay does not call it: change the state in choose()`);
      }
    }
  }

  /** @param {unknown} state @param {number} seat @returns {Steps} */
  function* suggestions(state, seat) {
    return rules.suggest ? contract.readList(yield* inspect('suggest', state, seat), 'suggest') : [];
  }

  /**
   * Whether `validate` has thrown what a typo or an exceeded limit causes. A library throws other errors to refuse a value.
   * @param {any} error It is null if the interpreter has no memory for one.
   */
  const isCrash = (error) =>
    error === null || error instanceof Unsettled || ['TypeError', 'ReferenceError', 'InternalError'].includes(error?.name) || error?.message === 'Maximum call stack size exceeded';

  /** Marks an error for the tools. `RulesError::is_validate_crash` has the same text. @param {any} error */
  const asCrash = (error) => (call.request.lazy ? error : { name: 'validate() crashed', message: messageOf(error), stack: error?.stack });

  /** @param {unknown} state @param {number} seat @param {unknown} value @returns {Steps} The text from `validate`, or null. */
  function* refusalOf(state, seat, value) {
    // A tentative step runs once, and is undone after a refusal.
    const check = call.request.tentative ? observe : inspect;
    try {
      return rules.validate ? contract.readRefusal(yield* check('validate', state, seat, value), 'validate') : null;
    } catch (error) {
      if (call.request.lenient || isCrash(error)) throw asCrash(error);
      // Its text may contain a secret, so only the author gets it.
      console.log(error);
      return contract.readRefusal(false, 'validate');
    }
  }

  /** @param {any} request @returns {any[]} */
  const schemasOf = (request) => request.forms.map((/** @type {any} */ form) => form.$form);

  /** Checks the value of a request against its forms. @param {any} request @returns {Steps} The refusal, or null. */
  function* checkValue(request) {
    const { battle, seat, choice } = request;
    const alike = schemasOf(request).filter((schema) => isOptional(schema.properties) === isOptional(choice));
    const value = unwrapped(choice);
    const refused = forms.check(isOptional(choice) ? alike.map((it) => it.properties.$optional) : alike, value) ?? (yield* refusalOf(stateOf(battle), seat, value));
    return refused && [...refused.slice(0, 2 * REFUSAL_CHARS_MAX)].slice(0, REFUSAL_CHARS_MAX).join('');
  }

  /** Handles `validate` or `sample`, which only read the state. @param {any} request @returns {Steps} A member of the answer. */
  function* queryForms(request) {
    const { op, battle, seat, draw, check } = request;
    if (op === 'validate') return `"refused":${stringify(yield* checkValue(request))}`;
    return `"samples":${stringify(forms.samples(schemasOf(request), yield* suggestions(stateOf(battle), seat), draw, check))}`;
  }

  /** @param {{ rule_set?: { sides?: number[][] }, players?: unknown[] }} request */
  function ruleSetOf({ rule_set: ruleSet, players }) {
    // The one side of a co-operative rule set has all seats that a battle may have.
    if (ruleSet?.sides && players) return { ...ruleSet, sides: ruleSet.sides.map((side) => side.filter((seat) => seat < players.length)) };
    return ruleSet ?? parse(DEFAULT_RULE_SET);
  }

  /** The requests that change a battle. @type {Record<string, (request: any) => unknown>} */
  const actions = {
    start: (request) => create('start', request.battle, request.players, tell, ruleSetOf(request)),
    load: ({ battle, saved }) => {
      if (!loaded.about.saves) throw new Error('the rules do not define save() and load()');
      return create('load', battle, saved, tell);
    },
    // As a tentative step, it gives the author's tools the state that a cluster would store.
    look: () => {},
    choose: ({ battle, seat, choice }) => mutate('choose', battle, seat, unwrapped(choice), tell),
    timeout: ({ battle, seat }) => {
      if (rules.timeout) return mutate('timeout', battle, seat, tell);
      return andThen(rules.choices(stateOf(battle), seat), (choices) => playFirst(battle, seat, contract.readList(choices, 'choices')));
    },
    leave: ({ battle, seat, reason = 'surrender' }) => loaded.about.leave && mutate('leave', battle, seat, tell, reason),
  };

  /** An empty list for each seat. A request has `seats` only if the pack declares them. @param {{ seats?: number }} request @returns {any[][]} */
  const perSeat = ({ seats }) => (seats === undefined ? [[], []] : Array.from({ length: seats }, () => []));

  /** The result of a battle in which nothing could be chosen for this seat. @param {number} loser */
  function lossBy(loser) {
    const winners = [...perSeat(call.request).keys()].filter((seat) => seat !== loser);
    return { ...(winners.length === 1 ? { winner: winners[0] } : { winner: null, winners }), reason: 'timeout' };
  }

  /**
   * Notes data that is missing from the JSON of a value which the rules get back.
   * @param {unknown} value
   * @param {string} what
   * @param {boolean} isRevived Whether an instance of a class may come back as plain data.
   */
  function noteLoss(value, what, isRevived) {
    if (!call.request.lenient) call.unsound ??= contract.findLoss(value, what, isRevived ? tell : null);
  }

  /** The JSON of a list's items in one piece, which is far quicker. Null if each needs a closer look. @param {any} choices */
  function plainItemsJson(choices) {
    if (choices.length === 0) return [];
    if (!call.request.lazy || choices.toJSON !== undefined) return null;
    try {
      const text = stringify(choices);
      return text.includes('null') || choices.some(forms.isForm) ? null : [text.slice(1, -1)];
    } catch {
      return null;
    }
  }

  /** How the battle stands and what each seat may choose. @param {unknown} state @returns {Steps} */
  function* outcome(state) {
    const { timedOut } = battles.get(call.request.battle);
    const { op, seat, seats, lazy, lenient } = call.request;
    let end = timedOut === undefined ? contract.readEnd(yield* query('end', state), seats, lenient) : lossBy(timedOut);
    if (end?.mistake && !lazy) call.unsound ??= end.mistake;
    // The server then decides the forfeit, as if `leave` had declared nothing.
    else if (end?.mistake && op === 'leave') end = null;
    const out = [];
    for (let at = 0; at < seats && typeof rules.out === 'function'; at += 1) if (yield* query('out', state, at)) out.push(at);
    const eliminated = out.length > 0 ? `,"out":[${out}]` : '';
    if (end !== null) return { hasEnded: true, text: `"choices":${stringify(perSeat(call.request))},"end":${stringify({ ...end, mistake: undefined })}${eliminated}` };
    if (call.hasToldEnd && call.request.op !== 'leave' && loaded.about.wire === 'plain') {
      contract.warn('tell() sends BATTLE_END, but end() returns no result');
    }
    const offers = [];
    /** What `choices` and `optional` have returned for each seat in turn. */
    const entries = [];
    for (let at = 0; at < call.schemas.length; at += 1) {
      const choices = contract.readList(yield* query('choices', state, at), 'choices');
      const texts = plainItemsJson(choices) ?? choices.map((choice) => (forms.isForm(choice) ? offerForm(choice, at) : json(choice, 'a choice', 'returned')));
      const optional = loaded.about.optional ? contract.readList(yield* query('optional', state, at), 'optional') : [];
      offers.push(optional.length === 0 ? texts : texts.concat(optional.map(optionalJson)));
      entries.push(choices, optional);
    }
    const listed = offers.join('],[');
    // A lost value leaves one of these in the JSON. Most lists have neither, and need no search.
    if (listed.includes('null') || listed.includes('{}')) {
      for (let at = 0; at < entries.length; at += 1) noteLoss(entries[at], `the result of ${at % 2 ? 'optional' : 'choices'}() for player ${at >> 1}`, true);
    }
    if (!call.request.lazy) battles.get(call.request.battle).listed = offers;
    const continues = op === 'choose' && typeof rules.continuesTurn === 'function' && (yield* observe('continuesTurn', state, seat));
    return { hasEnded: false, text: `"choices":[[${listed}]],"end":null${eliminated}${continues ? ',"continues_turn":true' : ''}` };
  }

  /** A stored pack's adapter may ignore `onlyPosition`, and add the chat and the log. @param {string} view */
  function positionIn(view) {
    if (!view.includes('"chatMessages":')) return view;
    const { G, ctx, plugins } = parse(view);
    return stringify({ G, ctx, plugins });
  }

  /** Calls `mayShow` for the state as it is now. @param {unknown} state @param {Record<string, string>} known The views so far. @returns {Steps} */
  function* mayShowNow(state, known) {
    // The boardgame.io adapter keeps its state packed, and filters its log itself. The report's position is the whole one.
    const isPacked = rules.view?.$returnsJson;
    const texts = [];
    try {
      for (const viewer of ['spectator', ...perSeat(call.request).keys(), ...(isPacked ? ['report'] : [])]) {
        if (isPacked) texts.push(positionIn(yield* observe('view', state, viewer, { asJson: true, onlyPosition: true })));
        else texts.push((known[viewer] ??= viewJson(yield* observe(loaded.viewName, state, viewer), viewer)));
      }
    } catch {
      // The request for that viewer reports the failure.
      return false;
    }
    return mayShow(texts, isPacked ? parse(texts.pop()) : state);
  }

  /** The requested views of the state as it is now. @param {unknown} state @returns {Steps} */
  function* views(state) {
    const seen = [];
    /** The JSON of the views so far, by viewer. @type {Record<string, string>} */
    const known = {};
    const { op, battle, lazy, views: viewers } = call.request;
    // The guard needs the views as text, and other nodes get the replies of a forfeit as they are.
    const attaches = native && lazy && op !== 'leave' && !rules.view?.$returnsJson && !viewers.some(isGuarded);
    for (const viewer of viewers) {
      try {
        if (isGuarded(viewer) && isWithheld()) {
          seen.push(`"${viewer}":${HIDDEN_VIEW}`);
          continue;
        }
        if (attaches) {
          const view = loaded.viewName === null ? state : yield* observe(loaded.viewName, state, viewer);
          if (native.attach(view, battle, viewer)) continue;
          known[viewer] = stringifiedView(view, viewer);
        } else if (loaded.viewName === null) known[viewer] = known.all ??= viewJson(state, viewer);
        // The boardgame.io adapter has most of a view as text already.
        else if (rules.view?.$returnsJson) known[viewer] ??= yield* observe('view', state, viewer, { asJson: true });
        else known[viewer] ??= viewJson(yield* observe(loaded.viewName, state, viewer), viewer);
        seen.push(`"${viewer}":${isGuarded(viewer) && !(yield* mayShowNow(state, known)) ? HIDDEN_VIEW : known[viewer]}`);
      } catch (error) {
        viewerFailed(error);
      }
    }
    return `"views":{${joined(seen)}}`;
  }

  /** What is wrong with a state by the author's own word, and what each seat must not learn. @returns {Steps} */
  function* broken(/** @type {unknown} */ state) {
    const wrong = rules.invariant ? contract.readInvariant(yield* observe('invariant', state)) : null;
    const checks = { wrong, hidden: perSeat(call.request), forms: call.schemas.map((schemas) => schemas.flatMap(forms.details)), refusals: perSeat(call.request), uses_globals: call.usesGlobals, unsound: call.unsound ?? contract.firstMistake(), spectator_secret: call.spectatorSecret };
    for (const [seat, schemas] of call.schemas.entries()) {
      if (rules.hidden) checks.hidden[seat] = contract.readList(yield* observe('hidden', state, seat), 'hidden');
      // Called here so that its failure belongs to a step, which can be replayed.
      const suggested = schemas.length > 0 ? yield* suggestions(state, seat) : null;
      if (suggested === null || checks.hidden[seat].length === 0) continue;
      for (const value of forms.probes(schemas, suggested, call.request.seed)) {
        try {
          checks.refusals[seat].push([value, yield* refusalOf(state, seat, parse(stringify(value)))]);
        } catch {
          // Random play finds this failure too, and reports it with the value.
        }
      }
    }
    return `"broken":${json(checks, 'the result of hidden()', 'internal')}`;
  }

  /** Runs an action and everything that it leaves to promises. @param {any} request @returns {Steps} */
  function* act(request) {
    const acted = actions[request.op](request);
    const pending = isPromise(acted) ? track(acted, request.op) : null;
    yield;
    if (pending !== null) resultOf(pending);
    if (!request.legacy) lockDown();
    call.unsound ??= battles.get(request.battle)?.findChange?.() ?? null;
    for (const observation of call.observations) {
      try {
        resultOf(observation);
      } catch (error) {
        viewerFailed(error);
      }
    }
  }

  /** Whether a battle's state is checked for what JSON changes without a trace. The boardgame.io adapter checks a game itself. */
  const guardsState = () => !call.request.legacy && !rules.view?.$returnsJson;

  /** Like `contract.survey`, but far quicker for plain data in the interpreter. @param {unknown} value */
  function surveyOf(value) {
    const links = native?.links(value);
    return links === undefined ? contract.survey(value) : { isPlain: true, links: parse(links), bare: [], dates: [], hidden: [] };
  }

  /**
   * What is stored of a state that is replicated.
   * @param {number} battle
   * @param {boolean} [hasEnded] No result depends on the last one.
   * @returns {Steps} Its `text`, and a `shape` if JSON does not show all of it.
   */
  function* storedState(battle, hasEnded = false) {
    const { saves } = loaded.about;
    const what = saves ? 'the result of save()' : 'the state';
    const saved = saves ? yield* observe('save', stateOf(battle)) : stateOf(battle);
    if (saved === undefined || saved === null) throw new TypeError("save() returned nothing, but `replicate: 'state'` needs the state after every step");
    const text = json(saved, what, 'returned');
    if (hasEnded || call.request.lenient) return { text };
    const found = guardsState() ? surveyOf(saved) : null;
    const isPlain = found?.isPlain ?? contract.isPlainData(saved);
    if (!isPlain) noteLoss(saved, what, saves);
    // The boardgame.io adapter stores a game as boardgame.io's own server does.
    if (call.unsound !== null || rules.view?.$returnsJson || (isPlain && found === null)) return { text };
    const { dates } = found ?? contract.survey(saved);
    const hidden = found?.hidden ?? [];
    if (!saves && hidden.length > 0) call.unsound = contract.hiddenText(what, hidden[0]);
    else if (dates.length + hidden.length > 0) {
      const again = yield* observe('save', yield* observe('load', parse(text), () => {}));
      call.unsound = contract.findUnrevived(again, dates, hidden);
    }
    return { text, shape: found && contract.shapeOf(found, stateOf(battle)) };
  }

  /** Continues a battle from a replicated state. @param {number} battle @param {unknown} saved @param {any} [shape] @returns {Steps} */
  function* restore(battle, saved, shape) {
    const { timedOut } = call.request.op === 'restore' ? {} : battles.get(battle);
    if (shape) contract.removePrototypes(saved, shape.bare);
    // The state may keep `tell` for later steps, but what `load` itself sends is dropped.
    const value = loaded.about.saves ? yield* query('load', saved, tell) : saved;
    contract.checkState(value, 'load');
    battles.set(battle, { value, timedOut, findChange: shape && contract.link(value, shape.links) });
  }

  /** Computes a step that the server stores with its result. @param {any} request @returns {Steps} The answer. */
  function* tentatively(request) {
    let refused = null;
    try {
      if (request.forms) refused = yield* checkValue(request);
    } catch (error) {
      tolerate('validate()', error);
      refused = contract.CANNOT_CHECK;
    }
    if (refused !== null) return wellFormed(`{"refused":${stringify(refused)},${outputJson()}}`);
    call.mutedIn = null;
    yield* act(request);
    const { hasEnded, text } = yield* outcome(stateOf(request.battle));
    const members = wellFormed(`"messages":[${call.messages.map(messageJson).join()}],${text},"log":[]`);
    // A state that is copied is attached to the answer.
    const copy = loaded.about.saves ? undefined : native?.copy(stateOf(request.battle), request.battle, 'state');
    const stored = copy ? { text: 'null', shape: null } : yield* storedState(request.battle, hasEnded);
    if (copy && !hasEnded && guardsState() && native.hasLinks()) stored.shape = contract.shapeOf(surveyOf(stateOf(request.battle)), stateOf(request.battle));
    if (call.unsound !== null) return wellFormed(`{"lost":${stringify(call.unsound)},${outputJson()}}`);
    // `BattleHandle::set_state` looks for the shape at the start of the reply.
    const reply = `{${stored.shape ? `"shape":${stringify(stored.shape)},` : ''}${members}}`;
    const output = wellFormed(outputJson());
    const restored = request.viewers?.length > 0 ? yield* restoreAndLook(request, copy ?? parse(stored.text), stored.shape) : null;
    return `{"result":{"reply":${reply},"state":${stored.text}},"restored":${restored},${output}}`;
  }

  /**
   * Does after a tentative step what the requests `restore` and `look` would do, but omits a view that fails.
   * @param {any} request
   * @param {unknown} saved The state as its JSON has it.
   * @param {unknown} shape
   * @returns {Steps} The answer to `look`.
   */
  function* restoreAndLook({ battle, seats, seed, now, viewers, muted, secret }, saved, shape) {
    call.request = { op: 'restore', battle, seats, views: viewers, lazy: true, muted, secret };
    // Promise jobs that `save` and `load` leave behind finish first, as they do between two calls.
    if (loaded.about.saves) yield;
    environment.reset(seed, now);
    yield* restore(battle, saved, shape);
    if (loaded.about.saves) yield;
    environment.reset(seed, now);
    return wellFormed(`{${yield* views(stateOf(battle))},${outputJson()}}`);
  }

  /**
   * Takes a step as a cluster does with rules that replicate their state, for the author's tools. Some steps are tried
   * once beforehand, to notice a variable outside the state.
   * @param {any} request
   * @returns {Steps}
   */
  function* imitate(request) {
    const { op, battle, seat, seed, now } = request;
    const isValue = op === 'choose' && rules.validate && !battles.get(battle).listed?.[seat].includes(stringify(request.choice));
    /** @returns {Steps} */
    function* step() {
      const own = parse(stringify(request));
      if (isValue) yield* observe('validate', stateOf(battle), seat, unwrapped(own.choice));
      call.mutedIn = null;
      yield* act(own);
      return yield* storedState(battle);
    }
    let trial = null;
    if (request.check && (op === 'choose' || op === 'timeout') && seed.at(-1) < '4') {
      const before = yield* storedState(battle);
      trial = yield* step();
      yield* restore(battle, parse(before.text), before.shape);
      Object.assign(call, { messages: [], observations: [] });
      contract.takeWarnings();
      environment.reset(seed, now);
    }
    const after = yield* step();
    if (call.unsound !== null) contract.warn(call.unsound);
    call.usesGlobals = trial !== null && trial.text !== after.text;
    yield* restore(battle, parse(after.text), after.shape);
  }

  /** The members that end every answer. */
  function outputJson() {
    const caught = environment.caught();
    return `${caught.length === 0 ? '' : `"caught":${stringify(caught)},`}"log":${listJson(environment.lines())},"warnings":${listJson(contract.takeWarnings())}`;
  }
  /** @param {string[]} list */
  const listJson = (list) => (list.length === 0 ? '[]' : stringify(list));

  /** Handles a request about a battle. @param {any} request @returns {Steps} The members of the answer. */
  function* play(request) {
    const { op, lazy } = request;
    if (op !== 'look') yield* (sharesValue() ? imitate : act)(request);
    if (op === 'look' && !battles.has(request.battle)) return [];
    const state = stateOf(request.battle);
    // A checkpoint has only flat strings, and QuickJS finds them unequal to concatenated ones by `==`.
    if (op !== 'look' && loaded.about.saves && !loaded.about.replicates_state && !request.legacy) native?.flatten(state);
    const members = [`"messages":[${call.messages.map(messageJson).join()}]`];
    let needsViews = !lazy || op === 'look' || op === 'load' || call.messages.length > 0 || loaded.about.wire === 'plain';
    if (!lazy || op !== 'look') {
      const { hasEnded, text } = yield* outcome(state);
      if (lazy && call.unsound !== null) throw new TypeError(call.unsound);
      members.push(text);
      needsViews ||= hasEnded;
    }
    if (needsViews) members.push(yield* views(state));
    if (request.state) {
      // With both hooks the state itself never leaves the interpreter, so it may hold anything.
      const isOpaque = loaded.about.saves && loaded.viewName !== null && typeof state?.toJSON !== 'function';
      const shownState = isOpaque ? ((yield* observe('save', state)) ?? null) : state;
      members.push(`"state":${json(shownState, isOpaque ? 'the result of save()' : 'the state', 'internal')}`);
    }
    if (request.check) members.push(yield* broken(state));
    return members;
  }

  /** @param {any} request @returns {Steps} The answer. */
  function* respond(request) {
    if (request.op === 'save') {
      const saved = loaded.about.saves ? yield* observe('save', stateOf(request.battle)) : null;
      const text = contract.json(saved ?? null, 'the result of save()', null);
      const loss = contract.findLoss(saved ?? null, 'the result of save()', tell);
      if (loss !== null) throw new TypeError(loss);
      // The tools compare the battle with one that was never saved instead.
      if (request.lazy && saved) contract.checkCheckpoint(saved, surveyOf(saved), stateOf(request.battle));
      // Not passed through `wellFormed`: `load` must get back exactly this.
      return `{"saved":${text}}`;
    }
    // Not passed through `wellFormed` either: the answer has a state.
    if (request.op === 'serve') return `{"served":${rules.serve(request.call, findSecret)},${wellFormed(outputJson())}}`;
    if (request.op === 'secret') return wellFormed(stringify({ secret: latentSecretOf(request) }));
    if (request.tentative) return yield* tentatively(request);
    let members = [];
    if (request.op === 'restore') {
      yield* restore(request.battle, request.saved, request.shape);
    } else if (request.op === 'team') {
      const result = rules.checkTeam === undefined || rules.checkTeam === null ? null : yield* query('checkTeam', request.team, ruleSetOf(request));
      members = [`"refused":${stringify(contract.readRefusal(result, 'checkTeam'))}`];
    } else if (request.op === 'options') {
      const { $form } = forms.read(stringify({ $form: { type: 'object', properties: request.form } }), 'the rule set has invalid options');
      members = [`"refused":${stringify(forms.check([$form], request.values))}`];
    } else if (request.op === 'validate' || request.op === 'sample') {
      members = [yield* queryForms(request), `"changed":${call.hasChangedState}`];
    } else {
      members = yield* play(request);
    }
    members.push(outputJson());
    return wellFormed(`{${joined(members)}}`);
  }

  /** Replaces unpaired surrogates, which UTF-8 can't hold, with U+FFFD. @param {string} text Made by `JSON.stringify`. */
  function wellFormed(text) {
    if (!text.includes('\\ud')) return text;
    return text.replace(/\\(?:\\|ud[89a-f][0-9a-f]{2})/g, (found) => (found.length === 2 ? found : '\\ufffd'));
  }

  /** @param {any} error */
  const isError = (error) => error instanceof Error || typeof error?.message === 'string';
  /** @param {any} error */
  const messageOf = (error) => (isError(error) ? `${error.name ?? 'Error'}: ${error.message}` : `thrown: ${shown(error)}`);

  /** Runs the call up to its next wait, or to its answer. */
  function advance() {
    try {
      const { done, value } = call.steps.next();
      if (done) call.answer = value;
    } catch (error) {
      const stack = isError(error) ? String(error.stack ?? '') : '';
      call.answer = wellFormed(stringify({ fault: messageOf(error), stack, log: environment.lines() }));
    }
  }

  return {
    /** Takes whatever may be what the bundle exports; gives what there is to know of it. @param {unknown[]} exported */
    load(exported) {
      ({ rules, ...loaded } = contract.readExports(exported));
      return wellFormed(stringify({ ...loaded.about, log: environment.lines(), warnings: contract.takeWarnings() }));
    },

    /** Begins a call. @param {string} text The request. */
    enter(text) {
      const request = parse(text);
      // The server runs the battles of earlier releases in other interpreters.
      if (!request.legacy) lockDown();
      call = { request, steps: respond(request), messages: [], observations: [], mutedIn: null, hasToldEnd: false, schemas: perSeat(request), hasChangedState: false, usesGlobals: false, unsound: null, spectatorSecret: null, answer: null };
      environment.reset(request.seed, request.now);
      environment.mute(request.muted === true);
      contract.takeWarnings();
      advance();
    },

    /** Continues the call. @returns {string | null} The answer, or null if promise jobs have to run first. */
    leave() {
      if (call.answer === null) advance();
      const { answer } = call;
      if (answer !== null) call = null;
      finished.value = undefined;
      return answer;
    },

    /** Frees a battle's state. @param {number} battle */
    forget(battle) {
      battles.delete(battle);
    },
  };
};
