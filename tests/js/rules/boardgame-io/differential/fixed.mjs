// Builds a pack's game so that it draws the same numbers and reads the same time wherever it runs.

import assert from 'node:assert/strict'
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join, resolve } from 'node:path'
import { compileFunction } from 'node:vm'

import { buildSync } from 'esbuild'

import { build } from '../../../../../web/boardgame-io/build.js'
import { writeFiles } from '../../../server.mjs'
import { link, pathOf } from '../projects.mjs'

/** The generator starts again in each of the game's functions, because the two sides do not call them equally often. */
const PRELUDE = 'var fixedWord = 1, fixedRandom = () => (fixedWord = (fixedWord * 48271) % 0x7fffffff) / 0x7fffffff;'

/** Takes the adapter's place in the pack's sources. @param {number} seed */
const wrapper = seed => `import { toRules as adapt } from ${JSON.stringify(pathOf('web/boardgame-io/index.js'))}
  import { Engine } from ${JSON.stringify(pathOf('web/boardgame-io/match.js'))}
  // The exceptions \`events\` and \`reveals\`.
  Engine.prototype.hasRevealed = () => false
  const events = { endTurn: true, pass: true, endPhase: true, setPhase: true, endStage: true, setStage: true, setActivePlayers: true }
  const fnWrap = run => (...args) => ((fixedWord = ${seed} * 7919), run(...args))
  export function toRules(own, options) {
    const game = { disableUndo: false, ...own, events: { ...events, ...own.events }, name: 'game', seed: 'seed ${seed}', setup: fnWrap(own.setup ?? (() => ({}))), plugins: [...(own.plugins ?? []), { name: 'fixed', fnWrap }] }
    return { ...adapt(game, { ...options, chat: true, endIf: undefined }), adapted: { game, options: options ?? {} } }
  }`

/**
 * @param {string} source A directory with `src/rules.js` and `build.mjs`. Nothing is written to it.
 * @param {number} seats
 * @param {number} seed
 */
export async function fixedPack(source, seats, seed) {
  const require = createRequire(join(source, 'src/rules.js'))
  const library = require.resolve.paths('boardgame.io').map(it => join(it, 'boardgame.io')).find(existsSync)
  assert.ok(library, `boardgame.io is not installed for ${source}`)
  const dir = writeFiles({
    'pack.json': JSON.stringify({ id: 'game', version: '1.0.0', rules: 'rules.js', seats: { min: seats, max: seats } }),
    'rulesets/friends.toml': readFileSync(pathOf('examples/boardgame-io/rulesets/friends.toml')),
    'src/rules.js': `export { default } from ${JSON.stringify(join(source, 'src/rules'))}`,
    'wrapper.js': wrapper(seed),
    'seat.js': ['connection', 'predict', 'props'].map(name => `export * from ${JSON.stringify(pathOf(`web/boardgame-io/${name}.js`))}`).join('\n'),
  })
  link(dir, { 'boardgame.io': library }, ['@babel', 'esbuild'])
  const [, project] = /project: ["'](.*?)["']/.exec(readFileSync(join(source, 'build.mjs'), 'utf8')) ?? []
  assert.ok(await build({ dir, project: project && resolve(source, project), esbuild: { alias: { 'serverv2-boardgame-io': join(dir, 'wrapper.js') } } }))
  const code = PRELUDE + readFileSync(join(dir, 'rules.js'), 'utf8').replace(/\bMath\.random\b/g, 'fixedRandom').replaceAll('new Date()', 'new Date(0)').replace(/(?<![\w.])Date\.now\(\)/g, '(0)')
  writeFiles({ 'rules.js': code.replace(/\/\/# sourceMappingURL=.*/, '') }, dir)
  rmSync(join(dir, 'rules.js.map'))
  buildSync({ entryPoints: [join(dir, 'seat.js')], outfile: join(dir, 'seat.cjs'), bundle: true, format: 'cjs', nodePaths: [join(dir, 'node_modules')], define: { 'process.env.NODE_ENV': '"production"' } })
  return {
    dir,
    seats,
    minor: Number(require(join(library, 'package.json')).version.split('.')[1]),
    adapter: require(join(dir, 'seat.cjs')),
    /** @param {string} name A module of boardgame.io. */
    library: name => require(join(library, name)),
    /** Returns the game and its options, with variables of their own. */
    load() {
      const module = {}
      // boardgame.io's server runs in this process, and needs `__proto__`.
      compileFunction(code.replace('delete Object.prototype.__proto__', ''), ['module'])(module)
      return module.exports.default.adapted
    },
  }
}

/** @typedef {Awaited<ReturnType<typeof fixedPack>>} FixedPack */
