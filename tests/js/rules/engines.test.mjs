// Engines that were written without ServerV2 in mind play whole battles through their adapters.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { copyFile, mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { Runtime } from '../../../rules/node.mjs';
import { bundle } from './bundles.mjs';

// As the server has it.
process.env.TZ = 'UTC';

const here = fileURLToPath(new URL('.', import.meta.url));
const CHOICES_MAX = 2000;
const seedOf = (number) => number.toString(16).padStart(32, '0');
const other = (seat) => 1 - seat;

let folder;
before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'serverv2-engines-'));
});
after(() => rm(folder, { recursive: true, force: true }));

async function load(example) {
  return new Runtime(await readFile(await bundle(example, join(folder, example)), 'utf8'));
}

function begin(runtime, teams, seed) {
  const [first, second] = teams;
  return runtime.start([{ id: 'ann', name: 'Ann', team: first }, { id: 'bob', name: 'Bob', team: second }], seedOf(seed));
}

/** Plays to the end, with choices that depend on the seed alone; `look` sees the battle after each. */
async function play(runtime, teams, seed, look = () => {}) {
  let state = seed + 1;
  const draw = (items) => {
    state = (Math.imul(state, 1_103_515_245) + 12_345) & 0x7fff_ffff;
    return items[(state >>> 8) % items.length];
  };
  const battle = await begin(runtime, teams, seed);
  look(battle, battle.messages);
  for (let made = 0; battle.end === null; made += 1) {
    assert.ok(made < CHOICES_MAX, `seed ${seed}: no end after ${made} choices`);
    const seats = [0, 1].filter((seat) => battle.choices[seat].length > 0);
    assert.notEqual(seats.length, 0, `seed ${seed}: nobody may choose, and there is no end`);
    const seat = draw(seats);
    // Giving up is a choice, too, but would end most battles at once.
    const choice = draw(battle.choices[seat].filter(({ type }) => type !== 'surrender'));
    const { messages } = await battle.choose(seat, choice);
    look(battle, messages);
  }
  return battle;
}

/** All that a seat was told and sees, as text. */
const known = (battle, messages, seat) =>
  JSON.stringify([messages.filter(({ to }) => to === 'all' || to === seat), battle.views[seat]]);

test('the adapters are what rules.d.ts asks for', async () => {
  const tsc = join(here, '../node_modules/.bin/tsc');
  await promisify(execFile)(tsc, ['-p', here]).catch(({ stdout }) => assert.fail(stdout));
});

test('the examples bundle a package that has one build for Node and one for browsers', async () => {
  const files = {
    'package.json': JSON.stringify({ exports: { browser: './browser.js', default: './node.js' } }),
    'node.js': "export { randomUUID as id } from 'node:crypto';",
    'browser.js': "export const id = () => (process.env.NODE_ENV === 'production' ? crypto.randomUUID() : '');",
  };
  const rules = `import { id } from 'ids';
    export default { start: () => ({ id: id() }), choices: () => [1], choose() {}, end: () => null };`;
  for (const [example, entry] of [['showdown', 'adapter.js'], ['decisions', 'adapter.js'], ['harbour', 'src/rules.ts']]) {
    const project = join(folder, `${example}-with-package`);
    for (const directory of ['src', 'node_modules/ids']) await mkdir(join(project, directory), { recursive: true });
    for (const [name, text] of Object.entries(files)) await writeFile(join(project, 'node_modules/ids', name), text);
    await symlink(join(here, '../node_modules/esbuild'), join(project, 'node_modules/esbuild'));
    await copyFile(join(here, '../../../examples', example, 'build.mjs'), join(project, 'build.mjs'));
    await writeFile(join(project, entry), rules);
    await promisify(execFile)(process.execPath, [join(project, 'build.mjs')]);
    const { views } = await begin(new Runtime(await readFile(join(project, 'rules.js'), 'utf8')), [null, null], 1);
    assert.equal(views[0].id.length, 36, example);
  }
});

describe('the simulator of Pokémon Showdown', () => {
  let runtime;
  let brought;
  before(async () => {
    runtime = await load('showdown');
    brought = runtime.about.teams[1];
  });

  /** Fails if one side knows of a Pokémon of the other that never was in battle, or its exact HP. */
  function watcher() {
    const seen = new Set();
    let checked = 0;
    const look = (battle, messages) => {
      for (const { to, data } of messages) {
        if (to !== 'all') continue;
        for (const line of data.lines) {
          const [, name] = /^\|(?:switch|drag|replace)\|(p[12]a: [^|]+)/.exec(line) ?? [];
          if (name) seen.add(name);
        }
      }
      for (const seat of [0, 1]) {
        const text = known(battle, messages, seat);
        const own = battle.views[seat].request.side;
        const { id, pokemon } = battle.views[other(seat)].request.side;
        assert.notEqual(own.id, id);
        const lives = text.matchAll(new RegExp(`\\|${id}a: [^|"]+\\|(?:[^|"]*\\|)?\\d+/(\\d+)`, 'g'));
        for (const [line, most] of lives) assert.equal(most, '100', line);
        for (const { condition } of Object.values(battle.views[seat].sides[other(seat)].shown)) {
          assert.match(condition, /\/100\b|^0 fnt$/);
        }
        for (const { ident, details } of pokemon) {
          const name = ident.slice(4);
          if (seen.has(`${id}a: ${name}`)) continue;
          checked += 1;
          assert.ok(!text.includes(`${id}: ${name}`) && !text.includes(`${id}a: ${name}`), `${name} in ${text}`);
          const both = own.pokemon.some((mine) => mine.details === details);
          assert.ok(both || !text.includes(details), `${details} in ${text}`);
        }
      }
    };
    return { look, checked: () => checked };
  }

  test('plays drawn teams to a winner, and nobody learns what the other has not shown', async () => {
    for (const seed of [1, 2, 3, 4]) {
      const { look, checked } = watcher();
      const { end, messages } = await play(runtime, [null, null], seed, look);
      assert.ok(end.winner === 0 || end.winner === 1);
      const won = `|win|${['Ann', 'Bob'][end.winner]}`;
      assert.ok(messages.some(({ to, data }) => to === 'all' && data.lines.includes(won)), `${won} was told to all`);
      assert.ok(checked() > 10, 'there was something to hide');
    }
  });

  test('equal seeds give equal messages', async () => {
    const first = await play(runtime, [null, null], 5);
    const again = await play(runtime, [null, null], 5);
    const another = await play(runtime, [null, null], 6);
    assert.deepEqual(again.messages, first.messages);
    assert.notDeepEqual(another.messages, first.messages);
  });

  test('each side is told the exact HP of its own team, and of no other', async () => {
    const { messages } = await begin(runtime, [null, null], 7);
    const { lines } = messages.find(({ type }) => type === 'lines').data;
    for (const seat of [0, 1]) {
      const exact = messages.filter(({ to, type }) => to === seat && type === 'exact');
      assert.equal(exact.length, 1);
      const [[at, line]] = Object.entries(exact[0].data.lines);
      assert.match(lines[at], new RegExp(`^\\|switch\\|p${seat + 1}a: .*\\|100/100$`));
      assert.match(line, new RegExp(`^\\|switch\\|p${seat + 1}a: .*\\|(\\d+)/\\1$`));
      assert.notEqual(line, lines[at]);
    }
  });

  test('players bring teams of their own and begin with whom they like', async () => {
    const battle = await begin(runtime, [brought, brought], 8);
    assert.deepEqual(battle.choices[0], ['team 1', 'team 2', 'team 3', 'team 4', 'team 5', 'team 6']);
    await battle.choose(0, 'team 3');
    assert.deepEqual(battle.choices[0], []);
    await battle.choose(1, 'team 2');
    assert.equal(battle.views[0].request.side.pokemon[0].ident, 'p1: Garchomp');
    const { end } = await play(runtime, [brought, null], 9);
    assert.notEqual(end.winner, null);
  });

  test('who is held back by a hidden ability finds out by trying, and chooses again', async () => {
    const battle = await begin(runtime, [brought, brought], 10);
    // Magnezone, whose ability holds steel, against Skarmory.
    await battle.choose(0, 'team 1');
    await battle.choose(1, 'team 2');
    assert.ok(battle.choices[1].includes('switch 3'));
    const { messages } = await battle.choose(1, 'switch 3');
    assert.deepEqual(messages.map(({ to }) => to), [1]);
    assert.match(messages[0].data.lines[0], /Unavailable choice.*trapped/);
    assert.ok(battle.choices[1].length > 0 && battle.choices[1].every((choice) => choice.startsWith('move ')));
    assert.notDeepEqual(battle.choices[0], []);
  });

  test('who runs out of time gets a choice of the engine, and who leaves loses', async () => {
    const battle = await begin(runtime, [null, null], 11);
    await battle.call('timeout', { seat: 0 });
    assert.deepEqual(battle.choices[0], []);
    await battle.call('timeout', { seat: 1 });
    assert.equal(battle.views[0].turn, 2);
    await battle.call('leave', { seat: 0 });
    assert.equal(battle.end.winner, 1);
  });

  test('a battle that is saved and loaded at every turn comes out the same', async () => {
    const usual = await begin(runtime, [null, null], 12);
    const restored = await begin(runtime, [null, null], 12);
    const request = { battle: restored.id, seed: seedOf(0), now: 0 };
    let loads = 0;
    for (let made = 0; usual.end === null; made += 1) {
      const { saved } = await runtime.call({ ...request, op: 'save' });
      if (saved !== null) await runtime.call({ ...request, op: 'load', saved });
      if (saved !== null) loads += 1;
      const seat = usual.choices[0].length > 0 ? 0 : 1;
      const choice = usual.choices[seat][made % usual.choices[seat].length];
      assert.deepEqual(await restored.choose(seat, choice), await usual.choose(seat, choice));
    }
    assert.ok(loads > 5);
    const paths = usual.messages.flatMap(({ changes }) => changes?.[0] ?? []).map(({ path }) => path.at(-1));
    assert.ok(paths.includes('turn') && paths.includes('condition'));
  });

  test('a team that the format forbids is refused, with the reason', async () => {
    const refusal = async (team) => (await runtime.call({ op: 'team', team, seed: seedOf(0), now: 0 })).refused;
    assert.equal(await refusal(null), null);
    assert.equal(await refusal(brought), null);
    assert.match(await refusal(brought.replace('Garchomp', 'Mewtwo')), /Mewtwo is tagged Uber/);
    assert.match(await refusal(['Garchomp']), /packed form/);
  });
});

describe('an engine that awaits decisions', () => {
  let runtime;
  let teams;
  before(async () => {
    runtime = await load('decisions');
    teams = runtime.about.teams;
  });

  test('plays to a winner, and nobody learns what the other has not shown', async () => {
    let checked = 0;
    const look = (battle, messages) => {
      for (const seat of [0, 1]) {
        const text = known(battle, messages, seat);
        const seen = battle.views[seat].players[other(seat)].team;
        battle.views[other(seat)].players[other(seat)].team.forEach(({ name, stats }, at) => {
          assert.ok(stats && !seen[at].stats, 'values are shown to their owner alone');
          if (!seen[at].isUnknown) return;
          checked += 1;
          assert.ok(!text.includes(name), `${name} in ${text}`);
        });
      }
    };
    for (let seed = 0; seed < 20; seed += 1) {
      const { end, messages } = await play(runtime, teams, seed, look);
      assert.ok(end.winner === 0 || end.winner === 1);
      assert.equal(end.reason, 'all_pet_fainted');
      const data = { winner: ['ann', 'bob'][end.winner], reason: end.reason };
      assert.deepEqual(messages.at(-1), { to: 'all', type: 'BATTLE_END', data });
    }
    assert.ok(checked > 100, 'there was something to hide');
  });

  test('equal seeds give equal messages', async () => {
    const first = await play(runtime, teams, 1);
    const again = await play(runtime, teams, 1);
    const another = await play(runtime, teams, 2);
    assert.deepEqual(again.messages, first.messages);
    assert.notDeepEqual(another.messages, first.messages);
  });

  test('what the engine swallows reaches whoever called', async () => {
    const battle = await begin(runtime, teams, 3);
    await battle.choose(0, { type: 'use-skill', player: 'ann', skill: 'never offered' });
    await assert.rejects(battle.choose(1, battle.choices[1][0]), /TypeError/);
  });

  test('who leaves loses, though the engine waits for the other', async () => {
    const battle = await begin(runtime, teams, 4);
    await battle.choose(0, battle.choices[0][0]);
    const { messages } = await battle.call('leave', { seat: 0 });
    assert.deepEqual(battle.end, { winner: 1, reason: 'surrender' });
    assert.deepEqual(messages, [{ to: 'all', type: 'BATTLE_END', data: { winner: 'bob', reason: 'surrender' } }]);
  });
});
