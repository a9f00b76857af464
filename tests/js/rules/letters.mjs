// A small game for the tests of clocks, correspondence, webhooks and logins, and a player who has a token.

import assert from 'node:assert/strict'

import { patch } from 'jsondiffpatch'

import { Guest } from '../player.mjs'
import { writeFiles } from '../server.mjs'
import { eventually, until } from '../wait.mjs'

/** In every state, and in no view. */
export const HIDDEN = 'a hidden card'

/**
 * The players take turns to write a word. `win` wins, and a timeout writes `pass`. After `truce`, a forfeit is a draw.
 * @param {number} version
 */
const rules = version => `function pass(state) {
  do state.turn = (state.turn + 1) % state.size
  while (state.gone.includes(state.turn))
}
export default {
  start: players => ({ words: [], notes: [], hidden: '${HIDDEN}', size: players.length, turn: 0, gone: [] }),
  choices: ({ turn }, seat) => (seat === turn ? ['pass', { $form: { type: 'string', maxLength: 40 } }] : []),
  optional: () => [{ draw: true }, { wave: true }, { $form: { type: 'integer', minimum: 1, maximum: 9 } }],
  validate: (state, seat, value) => (value === 7 ? 'Not seven.' : null),
  choose(state, seat, choice, tell) {
    if (choice.wave) tell((seat + 1) % state.size, 'WAVE', { seat })
    if (choice === 9) tell((seat + 1) % state.size, '$news', { name: 'nine' })
    if (choice === 'fail') throw new Error('a planned failure')
    state[typeof choice === 'string' ? 'words' : 'notes'].push(choice)
    if (typeof choice === 'string' && choice !== 'win') pass(state)
  },
  leave(state, seat) {
    state.gone.push(seat)
    if (state.size > 2 && state.turn === seat) pass(state)
  },
  end({ words, notes, gone, turn }) {
    if (gone.length > 0 && words.includes('truce')) return { winner: null, reason: 'truce' }
    if (notes.at(-1)?.draw) return { winner: null, reason: 'agreement' }
    return words.at(-1) === 'win' && { winner: turn, reason: 'said so' }
  },
  view: ({ words, notes }) => ({ version: ${version}, words, notes }),
  save: state => state,
  load: saved => saved,
}`

/** A rule set's file, without its id. @param {string} clocks */
export const byMail = clocks => `correspondence = true\n[clocks]\n${clocks}`

/**
 * Writes the pack, and returns its directory. It always has the rule sets `days` and `live`.
 * @param {{ ruleSets?: Record<string, string>, version?: number, dir?: string, engine?: string }} [options]
 */
export function lettersPack({ ruleSets = {}, version = 1, dir, engine } = {}) {
  const all = Object.entries({ days: byMail('timeout = "lose"'), live: 'default = true\n[clocks]\nturn = "10m"', ...ruleSets })
  const files = Object.fromEntries(all.map(([id, text]) => [`rulesets/${id}.toml`, `id = "${id}"\n${text}\n`]))
  const manifest = { id: 'letters', version: '1.0.0', rules: 'rules.js', engine }
  return writeFiles({ ...files, 'pack.json': JSON.stringify(manifest), 'rules.js': rules(version) }, dir)
}

/** Like `PATIENT`, but it leaves the clocks to the rule sets. */
export const STEADY = { RAFT_ELECTION_MIN_MS: '1500', RAFT_ELECTION_MAX_MS: '2000', NODE_GONE_AFTER_MS: '10000' }

/**
 * Calls a route under `/api/v1`, and returns the body with the status. A request with `json` is a POST.
 * @param {{ url: string }} node
 * @param {string} path
 * @param {{ token?: string, json?: object, method?: string }} [options]
 */
export async function rest(node, path, { token, json, method = json ? 'POST' : 'GET' } = {}) {
  const headers = { ...(json && { 'content-type': 'application/json' }), ...(token && { authorization: `Bearer ${token}` }) }
  const response = await fetch(`${node.url}/api/v1${path}`, { method, headers, body: json && JSON.stringify(json) })
  return { ...(await response.json()), status: response.status }
}

let sessions = 0

/** A player with a token, on the extended protocol. */
export class Writer extends Guest {
  /** The view of the open battle, patched with each delta. */
  view

  /**
   * Connects a new session.
   * @param {{ url: string }} node
   * @param {{ playerId: string, auth: { accessToken: string } }} [account] By default, a new guest.
   * @param {Record<string, string>} [more] Further parameters of the handshake.
   * @returns {Promise<Writer>}
   */
  static async at(node, account, more = {}) {
    account ??= await eventually('a guest', async () => (await rest(node, '/auth/create-guest', { json: { token: true } })).data)
    const query = { playerId: account.playerId, sessionId: `session-${(sessions += 1)}`, extended: 'true', ...more }
    const token = account.auth.accessToken
    return Object.assign(await Writer.create(node.url, { query, auth: { token }, reconnection: false }), { account, token })
  }

  /** @param {string} name @param {any} argument */
  notice(name, argument) {
    super.notice(name)
    if (name === 'battleDetails') this.view = {}
    if (name === 'battleReconnect') this.view = structuredClone(argument.fullBattleState)
    if (name === 'battleEvent' && argument.stateDelta) this.view = patch(this.view, structuredClone(argument.stateDelta))
  }

  /** Opens a running correspondence battle, and returns its view. @param {string} roomId */
  async open(roomId) {
    const from = this.events.length
    await this.ok('openBattle', { roomId })
    await this.until('the open battle', () => this.heard('battleDetails', from).some(it => it.roomId === roomId) && this.view.words)
    return this.view
  }

  /** @param {unknown} choice */
  choose(choice) {
    return this.ok('submitPlayerSelection', choice)
  }

  /** Opens a battle, writes a word, and leaves. @param {string} roomId @param {string} word */
  async write(roomId, word) {
    await this.open(roomId)
    await this.choose(word)
    await this.ok('closeBattle')
  }

  /** Waits until the view has these words. @param {...string} words */
  sees(...words) {
    return this.until(`the words ${words}`, () => this.view?.words?.join() === words.join())
  }

  /** Waits until a battle's row in the list meets a condition, and returns it. @param {string} roomId */
  listed(roomId, wanted = (/** @type {any} */ row) => row) {
    let row
    return until(() => `another row than ${JSON.stringify(row)}`, async () => {
      row = (await this.ok('getCorrespondence')).battles.find(it => it.roomId === roomId)
      return row && wanted(row) && row
    })
  }

  /** Waits for the end of a correspondence battle, and returns its winner and reason. @param {string} roomId */
  async result(roomId) {
    const { result } = await this.listed(roomId, row => row.result)
    return [result.winnerId, result.reason]
  }
}

/** Connects a new player to each of these nodes. @param {...{ url: string }} nodes */
export const writers = (...nodes) => Promise.all(nodes.map(node => Writer.at(node)))

/** Starts a correspondence battle in which the host moves first, and returns its id. @param {Writer} host @param {Writer} friend */
export async function invite(host, friend, ruleSetId = 'days') {
  const { invitation } = await host.ok('requestCorrespondence', { ruleSetId, invite: true })
  const { roomId } = await friend.ok('requestCorrespondence', { invitation })
  assert.ok(roomId)
  return roomId
}

/** Starts a live battle in which the first player moves first, and returns its id. @param {Writer[]} pair */
export async function meet(pair, ruleSetId = 'live') {
  const from = pair.map(player => player.events.length)
  for (const player of pair) await player.ok('joinMatchmaking', { ruleSetId, team: null })
  const [match] = await Promise.all(pair.map((player, at) => player.hears('matchSuccess', from[at])))
  await Promise.all(pair.map(player => player.ok('ready')))
  await Promise.all(pair.map((player, at) => player.hears('TURN_ACTION', from[at])))
  return match.data.roomId
}

/** Waits until a battle is in no node's memory. @param {import('../server.mjs').Node} node @param {string} roomId */
export const unloaded = (node, roomId) => until('an idle battle', async () => !(await node.cli('room', 'list', '--json')).includes(roomId))
