// Projects that use the package serverv2-boardgame-io, with links to the tests' packages in place of `npm install`.

import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

import { build } from '../../../../web/boardgame-io/build.js'
import { Client } from '../../npm-client.mjs'
import { writeFiles } from '../../server.mjs'
import { until } from '../../wait.mjs'

/** @param {string} path Relative to the repository. */
export const pathOf = path => fileURLToPath(new URL(`../../../../${path}`, import.meta.url))
/** @param {string} name */
export const sourceOf = name => readFileSync(new URL(name, import.meta.url), 'utf8')

/** @param {string} dir @param {Record<string, string>} [own] The directories of our own packages, by name. */
export function link(dir, own = { 'serverv2-boardgame-io': pathOf('web/boardgame-io') }) {
  mkdirSync(join(dir, 'node_modules'), { recursive: true })
  const others = ['@types', 'boardgame.io', 'esbuild', 'lodash', 'react', 'react-dom', 'socket.io-client'].map(name => [name, pathOf(`tests/js/node_modules/${name}`)])
  for (const [name, target] of [...others, ...Object.entries(own)]) symlinkSync(target, join(dir, 'node_modules', name))
  return dir
}

/**
 * Writes a project whose game is the default export of `source`, and whose options are its export `options`.
 * @param {string} source
 * @param {Record<string, string | Buffer>} [files]
 */
export const project = (source, files = {}) =>
  link(writeFiles({
    'pack.json': JSON.stringify({ id: 'game', version: '1.0.0', rules: 'rules.js' }),
    'build.mjs': readFileSync(pathOf('examples/boardgame-io/build.mjs')),
    'src/game.js': source,
    'src/rules.js': `import { toRules } from 'serverv2-boardgame-io'
      import * as all from './game.js'
      const { default: game, options } = { ...all }
      export default toRules(game, options)`,
    ...files,
  }))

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
