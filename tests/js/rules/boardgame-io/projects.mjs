// Projects that use the package serverv2-boardgame-io, with links to the tests' packages in place of `npm install`.

import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

import { Battle, Runtime } from '../../../../rules/node.mjs'
import { build } from '../../../../web/boardgame-io/build.js'
import { Client } from '../../npm-client.mjs'
import { run } from '../../programs.mjs'
import { writeFiles } from '../../server.mjs'
import { until } from '../../wait.mjs'

/** @param {string} path Relative to the repository. */
export const pathOf = path => fileURLToPath(new URL(`../../../../${path}`, import.meta.url))
/** @param {string} name */
export const sourceOf = name => readFileSync(new URL(name, import.meta.url), 'utf8')

const ADAPTER = { 'serverv2-boardgame-io': pathOf('web/boardgame-io') }
const USUAL = ['@babel', '@types', 'boardgame.io', 'dotenv', 'esbuild', 'lodash', 'react', 'react-dom', 'socket.io-client']

/** @param {string} dir @param {Record<string, string>} [own] The directories of further or other packages, by name. @param {string[]} [usual] */
export function link(dir, own = ADAPTER, usual = USUAL) {
  mkdirSync(join(dir, 'node_modules'), { recursive: true })
  const others = Object.fromEntries(usual.map(name => [name, pathOf(`tests/js/node_modules/${name}`)]))
  for (const [name, target] of Object.entries({ ...others, ...own })) {
    mkdirSync(dirname(join(dir, 'node_modules', name)), { recursive: true })
    symlinkSync(target, join(dir, 'node_modules', name))
  }
  return dir
}

/**
 * Writes a project whose game is the default export of `source`, and whose options are its export `options`.
 * @param {string} source
 * @param {Record<string, string | Buffer>} [files]
 * @param {Record<string, string>} [packages] As for `link`.
 */
export const project = (source, files = {}, packages = {}) =>
  link(writeFiles({
    'pack.json': JSON.stringify({ id: 'game', version: '1.0.0', rules: 'rules.js' }),
    'build.mjs': readFileSync(pathOf('examples/boardgame-io/build.mjs')),
    'src/game.js': source,
    'src/rules.js': `import { toRules } from 'serverv2-boardgame-io'
      import * as all from './game.js'
      const { default: game, options } = { ...all }
      export default toRules(game, options)`,
    ...files,
  }), { ...ADAPTER, ...packages })

/** Builds a project, and returns its directory. @param {string} dir */
export async function built(dir) {
  assert.ok(await build({ dir }))
  return dir
}

/** Starts a battle, and returns its players by seat. @param {string} url @param {string} [ruleSetId] */
export async function pair(url, ruleSetId) {
  const players = [await Client.create(url), await Client.create(url)]
  for (const player of players) await player.join(undefined, { ruleSetId })
  await until('both views', () => players.every(({ status }) => status.view?.ctx))
  return players.sort((a, b) => a.status.seat - b.status.seat)
}

const PACKAGES = pathOf('tests/js/rules/boardgame-io/packages')

/** Installs the packages that only these tests need, once. Returns a function that gives the directory of one. */
export async function installOthers() {
  const script = 'cmp -s package-lock.json node_modules/.lock || { npm ci --ignore-scripts --legacy-peer-deps --no-audit --no-fund && cp package-lock.json node_modules/.lock; }'
  await run('flock', ['package.json', 'sh', '-c', script], { cwd: PACKAGES, timeout: 600_000 })
  return (/** @type {string} */ name) => join(PACKAGES, 'node_modules', name)
}

/**
 * Starts a battle of a built project in this process. `send` returns the text of a refusal, if any.
 * @param {string} dir
 * @param {number} [seats]
 * @param {object} [ruleSet]
 */
export async function localBattle(dir, seats = 2, ruleSet = {}) {
  const runtime = new Runtime(readFileSync(join(dir, 'rules.js'), 'utf8'))
  const battle = new Battle(runtime, 1, '00'.repeat(16))
  const call = (op, more) => battle.call(op, { seats, views: [...Array(seats).keys(), 'spectator', 'report'], ...more })
  await call('start', { players: Array(seats).fill({}), rule_set: { id: 'any', settings: {}, ...ruleSet } })
  const isPrompt = offer => !offer.$form.properties.$optional
  async function choose(seat, value) {
    const forms = battle.choices[seat]
    const choice = forms.some(isPrompt) && 'action' in value ? value : { $optional: value }
    const { refused } = await runtime.call({ op: 'validate', battle: 1, seed: '00'.repeat(32), now: 0, seats, seat, forms, choice })
    return refused ?? void (await call('choose', { seat, choice }))
  }
  const send = (seat, action, ...args) => choose(seat, { action, args: JSON.stringify(args) })
  return { battle, call, choose, send, awaited: () => battle.choices.flatMap((offers, seat) => (offers.some(isPrompt) ? [seat] : [])) }
}
