// Projects with the file of a boardgame.io server, and their matches without a node.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'

import { Runtime } from '../../../../rules/node.mjs'
import { buildServers } from '../../../../web/boardgame-io/matches.js'
import { temporary } from '../../programs.mjs'
import { writeFiles } from '../../server.mjs'
import { link, pathOf } from './projects.mjs'

export const SERVER = "import { Server } from 'boardgame.io/server'\nimport game from './game.js'\nServer({ games: [game] }).run(8000)"
/** A game for any version. */
export const GAME = "export default { name: 'count', moves: { wait() {} } }"

/** @param {Record<string, string>} files @param {string} [library] The directory of boardgame.io. */
export const site = (files, library = pathOf('tests/js/node_modules/boardgame.io')) =>
  link(writeFiles({ 'package.json': '{}', 'game.js': GAME, ...files }), { 'boardgame.io': library }, ['@babel', 'esbuild'])

/** Builds a project. Each place in its warnings and its error is relative to it. @param {string} dir @param {object} [options] @param {string} [file] */
export async function buildSite(dir, options = {}, file = 'server.js') {
  const [warnings, local] = [[], text => text.replace(/(\.\.\/)*\/?[^\s`(]*serverv2-js-\w+\//g, '')]
  const observer = { warn: text => warnings.push(local(text)), watch() {} }
  const built = await buildServers([join(dir, file)], temporary(), options, observer).catch(error => Promise.reject(new Error(local(error.message))))
  return { ...built, warnings, sections: built.packs.map(pack => JSON.parse(readFileSync(join(pack, 'pack.json'), 'utf8')).boardgame) }
}

/** Starts a match of a pack. `send` returns the answer, and keeps its state. @param {string} pack @param {number} [numPlayers] @param {unknown} [setupData] */
export async function localMatch(pack, numPlayers = 2, setupData = undefined) {
  const runtime = new Runtime(readFileSync(join(pack, 'rules.js'), 'utf8'))
  const viewers = [...Array(numPlayers).keys(), null]
  const match = { warnings: runtime.about.warnings, printed: [] }
  async function serve(call) {
    const { served, log } = await runtime.call({ op: 'serve', seed: '07'.repeat(32), now: 0, lazy: true, call: { state: match.state, viewers, ...call } })
    match.printed.push(...log)
    match.state = served.state ?? match.state
    return served
  }
  return Object.assign(match, {
    started: await serve({ op: 'start', numPlayers, setupData }),
    start: data => serve({ op: 'start', numPlayers, setupData: data }),
    views: () => serve({ op: 'view' }).then(({ views }) => viewers.map((_, at) => (views.length === 1 ? views[0] : views[at]))),
    send: (seat, type, name, args = [], stateID = match.state._stateID) => serve({ op: 'move', seat, action: { type, name, args: JSON.stringify(args), stateID } }),
  })
}
