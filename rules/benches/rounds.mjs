// Plays the battles of `rounds.rs` in Node: node rounds.mjs EXAMPLE SETS FOLDER
//
// Prints as JSON which file has the rules, how the battles went, and what they cost.
import { readFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { bundle } from '../../tests/js/rules/bundles.mjs';
import { Runtime, seedOf } from '../node.mjs';

const BATTLES = 24;

const [example, sets, folder] = process.argv.slice(2);
const isReady = example === 'harbour';
const file = isReady ? fileURLToPath(new URL('../../examples/harbour/rules.js', import.meta.url)) : await bundle(example, folder);
const runtime = new Runtime(await readFile(file, 'utf8'), file, { isIsolated: false });

/** A battle whose choices depend on its number alone. */
class Battle {
  #input = 0;
  #drawn;
  #seed;

  constructor(number) {
    this.number = number;
    this.#drawn = number;
    this.#seed = Buffer.alloc(16, number).toString('hex');
  }

  ask(op, more) {
    return runtime.call({ op, battle: this.number, seed: seedOf(this.#seed, this.#input), now: 0, lazy: true, ...more });
  }

  async start() {
    const { teams } = runtime.about;
    const players = ['a', 'b'].map((id, seat) => ({ id, name: id, team: teams[(this.number + seat) % teams.length] }));
    this.#input = 1;
    this.answer = await this.ask('start', { players });
  }

  /** One choice, and what both players see of it, as the server asks for it. */
  async step() {
    const { choices } = this.answer;
    const seat = choices[0].length > 0 ? 0 : 1;
    this.#drawn = (Math.imul(this.#drawn, 1_103_515_245) + 12_345) & 0x7fff_ffff;
    const choice = choices[seat][(this.#drawn >>> 8) % choices[seat].length];
    this.#input += 1;
    this.answer = await this.ask('choose', { seat, choice });
    for (const viewer of [0, 1]) await this.ask('look', { views: [viewer] });
  }
}

/** Plays so many battles side by side, again and again. */
async function play() {
  // How often who won, and nobody.
  const course = { choices: 0, wins: [0, 0, 0] };
  for (let set = 0; set < sets; set += 1) {
    let open = Array.from({ length: BATTLES }, (_, at) => new Battle(set * BATTLES + at));
    for (const battle of open) await battle.start();
    while (open.length > 0) {
      for (const battle of open) await battle.step();
      course.choices += open.length;
      for (const battle of open.filter(({ answer }) => answer.end)) {
        course.wins[battle.answer.end.winner ?? 2] += 1;
        runtime.forget(battle.number);
      }
      open = open.filter(({ answer }) => !answer.end);
    }
  }
  return course;
}

// What it has compiled by then counts for a server that runs for days.
await play();
const before = process.cpuUsage();
const course = await play();
const { user, system } = process.cpuUsage(before);
const seconds = (user + system) / 1e6;
process.stdout.write(JSON.stringify({ file, course, seconds, memory: process.resourceUsage().maxRSS * 1024 }));
