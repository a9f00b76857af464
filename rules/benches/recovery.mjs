// The Node side of `rounds/recovery.rs`: node recovery.mjs FOLDER REBUILT
//
// Finds a Showdown battle of 40 turns, measures it, and prints the rules, the battle and the times as JSON.
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { bundle } from '../../tests/js/rules/bundles.mjs';
import { Runtime, seedOf } from '../node.mjs';

const TURNS = 40;
const REPORTED_TURNS = 20;
const RUNS = 3;

/**
 * @typedef {{ seat: number, choice: string, turn: number }} Step `turn` is the one in which the choice is made.
 * @typedef {{ seed: string, steps: Step[] }} Battle
 */

const [folder, rebuilt] = process.argv.slice(2);
const source = await readFile(await bundle('showdown', folder), 'utf8');
const players = ['a', 'b'].map((id) => ({ id, name: id, team: null }));

/** The example sends a turn as one message. An engine whose client animates each event sends one per line. */
const ONE_MESSAGE_PER_LINE = `
const inner = rules.default;
const split = (tell) => (to, type, data) => {
  if (type !== 'lines') return tell(to, type, data);
  for (const line of data.lines) tell(to, type, { lines: [line] });
};
module.exports = { ...inner, choose: (state, seat, choice, tell) => inner.choose(state, seat, choice, split(tell)) };`;

/** @type {Record<string, string>} */
const files = {};
/** @type {Record<string, Runtime>} */
const runtimes = {};
for (const [name, more] of Object.entries({
  plain: 'delete module.exports.changes;',
  views: "delete module.exports.changes; module.exports.views = 'message';",
  changes: '',
})) {
  const text = `${source}\n${ONE_MESSAGE_PER_LINE}\n${more}`;
  files[name] = join(folder, `${name}.js`);
  await writeFile(files[name], text);
  runtimes[name] = new Runtime(text);
}

/** @param {Runtime} runtime @param {string} seed @param {number} input @param {object} request */
const ask = (runtime, seed, input, request) => runtime.call({ battle: 1, seed: seedOf(seed, input), now: 0, lazy: true, ...request });

/** The first battle of random choices that lasts long enough. @returns {Promise<Battle>} */
async function findBattle() {
  for (let number = 0; ; number += 1) {
    const seed = Buffer.alloc(16, number).toString('hex');
    /** @type {Step[]} */
    const steps = [];
    let drawn = number;
    let answer = await ask(runtimes.plain, seed, 1, { op: 'start', players, views: [0] });
    while (!answer.end) {
      const { turn } = answer.views[0];
      if (turn > TURNS) return { seed, steps };
      const seat = answer.choices[0].length > 0 ? 0 : 1;
      drawn = (Math.imul(drawn, 1_103_515_245) + 12_345) & 0x7fff_ffff;
      const choice = answer.choices[seat][(drawn >>> 8) % answer.choices[seat].length];
      steps.push({ seat, choice, turn });
      answer = await ask(runtimes.plain, seed, steps.length + 1, { op: 'choose', seat, choice, views: [0] });
    }
  }
}

const battle = await findBattle();

/** @param {Runtime} runtime @param {unknown[]} views @param {number} turns @param {(call: () => Promise<unknown>) => Promise<unknown>} around */
async function play(runtime, views, turns, around = (call) => call()) {
  await around(() => ask(runtime, battle.seed, 1, { op: 'start', players, views }));
  for (const [at, { seat, choice }] of battle.steps.filter(({ turn }) => turn <= turns).entries()) {
    await around(() => ask(runtime, battle.seed, at + 2, { op: 'choose', seat, choice, views }));
  }
}

/** Milliseconds of CPU of the best run. @param {() => Promise<unknown>} work */
async function cpu(work) {
  let best = Number.POSITIVE_INFINITY;
  for (let run = 0; run <= RUNS; run += 1) {
    const before = process.cpuUsage();
    await work();
    const { user, system } = process.cpuUsage(before);
    best = Math.min(best, (user + system) / 1000);
  }
  return best;
}

/** The longest wait of a live call that arrives just as a call of a replay begins. */
async function longestWait() {
  const { plain } = runtimes;
  await ask(plain, battle.seed, 1, { battle: 2, op: 'start', players });
  let longest = 0;
  for (let done = 0; done < Number(rebuilt); done += 1) {
    await play(plain, [], TURNS, async (call) => {
      const began = performance.now();
      await call();
      await ask(plain, battle.seed, 1, { battle: 2, op: 'look', views: [0] });
      longest = Math.max(longest, performance.now() - began);
    });
  }
  return longest;
}

const { plain, views, changes } = runtimes;
const replay = await cpu(() => play(plain, [], TURNS));
const { saved } = await ask(plain, battle.seed, 1, { op: 'save' });
const times = {
  wait: await longestWait(),
  replay,
  save: await cpu(() => ask(plain, battle.seed, 1, { op: 'save' })),
  load: await cpu(() => ask(plain, battle.seed, 1, { op: 'load', saved })),
  turn_plain: (await cpu(() => play(plain, [0, 1], TURNS))) / TURNS,
  turn_views: (await cpu(() => play(views, [0, 1], TURNS))) / TURNS,
  turn_changes: (await cpu(() => play(changes, [0, 1], TURNS))) / TURNS,
  report_views: await cpu(() => play(views, ['report'], REPORTED_TURNS)),
  report_changes: await cpu(() => play(changes, ['report'], REPORTED_TURNS)),
};
console.log(JSON.stringify({ files, players, battle, times }));
