// A project with a server file, for one version of boardgame.io: its packs, its own server, and its stock clients.

import { createRequire } from 'node:module'
import { join } from 'node:path'

import { buildSync } from 'esbuild'

import { freePorts, launch, run, temporary } from '../programs.mjs'
import { installOthers, link, pathOf, sourceOf } from '../rules/boardgame-io/projects.mjs'
import { PATIENT, UNLIMITED, writeFiles } from '../server.mjs'
import { until } from '../wait.mjs'

/**
 * @typedef {{ matchID: string, playerID?: string, credentials?: string, numPlayers?: number }} Seat
 * @typedef {{ status: number, type?: string, origin: string | null, body: any }} Answer
 * @typedef {any} Client A stock client. `heard` has the events of its socket.
 */

export const ORIGIN = 'https://site.example'

/** Calls the lobby. A body of text is a form. @param {string} url @param {object | string} [body] @returns {Promise<Answer>} */
export async function request(url, body, headers = {}) {
  const isForm = typeof body === 'string'
  const type = isForm ? 'application/x-www-form-urlencoded' : 'application/json'
  const post = { method: 'POST', body: isForm ? body : JSON.stringify(body), headers: { 'content-type': type, ...headers } }
  const answer = await fetch(url, body === undefined ? { headers } : post)
  const [text, answered] = [await answer.text(), answer.headers.get('content-type')?.split(';')[0]]
  const origin = answer.headers.get('access-control-allow-origin') || null
  return { status: answer.status, type: answered, origin, body: answered === 'application/json' ? JSON.parse(text) : text }
}

/** Waits until a client has had its first `sync`. @param {Client} client */
export const synced = client => until('a sync', () => client.getState()).then(() => client)

export class Site {
  /** @type {Client[]} */
  #clients = []

  /** @param {number} [minor] @param {Record<string, string>} [sources] By the name of the game that each exports. */
  static async create(minor = 50, sources = { Market: './games.js', Talk: './games.js' }) {
    const library = minor === 50 ? pathOf('tests/js/node_modules/boardgame.io') : (await installOthers())(`boardgame.io-0.${minor}`)
    const imports = Object.entries(sources).map(([name, path]) => `import { ${name} } from '${path}'\n`).join('')
    const options = `{ games: [${Object.keys(sources)}], origins: ['${ORIGIN}', /localhost:\\d+/] }`
    const files = {
      'package.json': '{}',
      'market.js': sourceOf('market.js'),
      'games.js': sourceOf('../../boardgame/games.js'),
      'hands.js': sourceOf('../../boardgame/hands.js'),
      'four.js': sourceOf('../../../../examples/boardgame-io/src/Game.js'),
      'server.js': `import { Server } from 'boardgame.io/server'\n${imports}Server(${options}).run(8000)`,
    }
    const dir = link(writeFiles(files), { 'boardgame.io': library }, ['@babel', 'esbuild'])
    const stdin = { contents: `${imports}export const { games, origins } = ${options}`, resolveDir: dir }
    buildSync({ stdin, outfile: join(dir, 'dist/games.cjs'), bundle: true, format: 'cjs', packages: 'external' })
    return new Site(minor, dir)
  }

  /** @param {number} minor @param {string} dir */
  constructor(minor, dir) {
    this.minor = minor
    this.dir = dir
    this.need = createRequire(`${dir}/`)
    this.games = Object.fromEntries(this.need('./dist/games.cjs').games.map(game => [game.name ?? 'default', game]))
  }

  /** Builds the packs, and returns the settings of nodes that serve them. @param {...string} flags */
  async settings(...flags) {
    const out = temporary()
    await run(process.execPath, [pathOf('web/boardgame-io/server.js'), 'server.js', '--out', out, ...flags], { cwd: this.dir })
    return { ...PATIENT, ...UNLIMITED, RATE_LIMIT_MATCHES: '0', PACKS_DIR: out }
  }

  /** Starts boardgame.io's own server. @param {...string} store The arguments of original.cjs. */
  async startOriginal(...store) {
    const [port] = await freePorts(1)
    const command = [process.execPath, pathOf('tests/js/boardgame/original.cjs'), String(port), ...store]
    const server = launch(command, { cwd: this.dir, env: { NODE_ENV: 'production' } })
    if ((await server.line('READY')) === undefined) throw new Error(`boardgame.io's server did not start:\n${server.tail}`)
    return Object.assign(server, { url: `http://127.0.0.1:${port}` })
  }

  /** Starts a client. @param {string} server @param {string} name @param {Seat} seat @returns {Client} */
  client(server, name, seat, socketOpts = {}) {
    const multiplayer = this.need('boardgame.io/multiplayer').SocketIO({ server, socketOpts: { forceNew: true, ...socketOpts } })
    const client = this.need('boardgame.io/client').Client({ game: { ...this.games[name] }, multiplayer, debug: false, gameID: seat.matchID, ...seat })
    client.start()
    this.#clients.push(client)
    return client
  }

  /** Like `client`, with `heard`. @param {Parameters<Site['client']>} args @returns {Client} */
  tapped(...args) {
    const client = Object.assign(this.client(...args), { heard: { sync: [], update: [], matchData: [], chat: [] } })
    // A client changes some of what it receives.
    for (const [event, list] of Object.entries(client.heard)) client.transport.socket.on(event, (_, data) => list.push(structuredClone(data)))
    return client
  }

  /** Creates a match, and joins each seat. @param {string} server @param {string} name @returns {Promise<Seat[]>} */
  async seats(server, name, names = ['Ann', 'Bob']) {
    const { body } = await request(`${server}/games/${name}/create`, { numPlayers: names.length })
    const [matchID, seats] = [body.matchID ?? body.gameID, []]
    for (const [seat, playerName] of names.entries()) {
      const joined = await request(`${server}/games/${name}/${matchID}/join`, { playerID: seat, playerName })
      if (joined.status !== 200) throw new Error(`no seat: ${JSON.stringify([body, joined])}`)
      seats.push({ matchID, playerID: String(seat), credentials: joined.body.playerCredentials, numPlayers: names.length })
    }
    return seats
  }

  /** Stops these clients, or all. @param {Client[]} [clients] */
  stop(clients = this.#clients) {
    for (const client of clients) if (client.transport.socket) client.stop()
    this.#clients = this.#clients.filter(client => client.transport.socket)
  }
}
