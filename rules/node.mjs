// Plays battles by a studio's rules in Node, with the same host file as the server's own interpreter: for tests and
// benches that compare the two. Run it with TZ=UTC, as the server does.
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import vm from 'node:vm';

const file = (name) => readFileSync(new URL(`src/js/${name}`, import.meta.url), 'utf8');

/** From which seed a call draws: every input of a battle has its own. Rust has the same in `rules/src/rng.rs`. */
export function seedOf(battleSeed, input, recordFormat = 2) {
  const number = Buffer.alloc(4);
  number.writeUInt32LE(input);
  const hash = createHash('sha256');
  hash.update(`serverv2 rules stream ${recordFormat}`).update(Buffer.from(battleSeed, 'hex')).update(number);
  return hash.digest('hex').slice(0, 32 * recordFormat);
}

/** A bundle that is loaded, by its text. */
export class Runtime {
  #host;
  #context;
  #next = 1;

  /**
   * `isIsolated: false` loads it into this process's globals, as a Node server would. That replaces `Date`, `console` and
   * `Math.random` for the whole process. Otherwise it gets plain globals of its own: contextified ones are much slower.
   */
  constructor(source, name = 'rules.js', { isIsolated = true } = {}) {
    this.#context = isIsolated ? vm.createContext(vm.constants?.DONT_CONTEXTIFY) : undefined;
    if (!isIsolated) delete globalThis.crypto;
    this.#run(file('globals.js'), 'globals.js');
    const environment = this.#run(file('environment.js'), 'environment.js');
    const contract = this.#run(file('contract.js'), 'contract.js')(environment);
    const [forms, spectators] = ['forms.js', 'spectators.js'].map((it) => this.#run(file(it), it));
    const lockDown = isIsolated ? this.#run(file('lockdown.js'), 'lockdown.js') : () => {};
    this.#host = this.#run(file('host.js'), 'host.js')(environment, contract, forms, spectators, lockDown);
    this.#run('var module = { exports: {} }, exports = module.exports;', 'start');
    this.#run(source, name);
    const exported = "[module.exports, globalThis.rules, typeof rules === 'undefined' ? undefined : rules]";
    this.about = JSON.parse(this.#host.load(this.#run(exported, 'exports')));
  }

  #run(source, filename) {
    return this.#context ? vm.runInContext(source, this.#context, { filename }) : vm.runInThisContext(source, { filename });
  }

  /** One call; `request` is as `host.js` reads it. Throws what the rules threw. */
  async call(request) {
    this.#host.enter(JSON.stringify({ views: [], ...request }));
    let text = null;
    while (text === null) {
      await new Promise((done) => {
        setImmediate(done);
      });
      text = this.#host.leave();
    }
    const answer = JSON.parse(text);
    if (answer.fault !== undefined) {
      throw Object.assign(new Error(answer.fault), { stack: answer.stack, log: answer.log });
    }
    return answer;
  }

  /** Frees a battle's state. @param {number} battle */
  forget(battle) {
    this.#host.forget(battle);
  }

  /** Begins a battle. */
  async start(players, seed = '00'.repeat(16)) {
    const battle = new Battle(this, this.#next, seed);
    this.#next += 1;
    await battle.call('start', { players });
    return battle;
  }
}

/** A battle of two, with what it came to after its last input. */
export class Battle {
  #input = 0;
  /** All messages so far. */
  messages = [];

  constructor(runtime, id, seed) {
    Object.assign(this, { runtime, id, seed });
  }

  async call(op, more = {}) {
    this.#input += 1;
    const call = { op, battle: this.id, seed: seedOf(this.seed, this.#input), now: 0, views: [0, 1], ...more };
    const answer = await this.runtime.call(call);
    this.messages.push(...answer.messages);
    Object.assign(this, { choices: answer.choices, views: answer.views, end: answer.end });
    return answer;
  }

  choose(seat, choice) {
    return this.call('choose', { seat, choice });
  }
}
