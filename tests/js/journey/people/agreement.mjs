// The invariant of the journeys with browsers: what a person sees agrees with the server, and offers a way forward.

import { Finding } from '../finding.mjs'
import { TITLE } from './game.mjs'

/** @typedef {import('./scene.mjs').Person} Person */
/** @typedef {{roomId: string, names: string[], round: number, bids: (number | null)[]}} Battle A player who has left has no name. */
/** @typedef {{battles: Battle[], queued: string[]}} Truth */

/** Reads the running battles and the queue. @param {import('../site.mjs').Site} site @returns {Promise<Truth>} */
export async function truthOf(site) {
  const [{ rooms }, { tickets }] = await Promise.all(['/v1/rooms?state=live', '/v1/queue'].map(path => site.operate(path)))
  const read = async ({ roomId, players }) => {
    const state = (await site.operate(`/v1/rooms/${roomId}`))?.stateNow
    return { roomId, names: players.map((it, seat) => (state?.left?.includes(seat) ? '' : it.playerName)), ...state }
  }
  return { battles: await Promise.all(rooms.map(read)), queued: tickets.map(it => it.playerName) }
}

/** Identifies the question that a person has to answer, if any. @param {Truth} truth @param {string} name */
export function promptOf({ battles }, name) {
  const battle = battles.find(({ names }) => names.includes(name))
  return battle?.bids?.[battle.names.indexOf(name)] === null ? `${battle.roomId} ${battle.round}` : undefined
}

/**
 * Lists where a person's screen is wrong.
 * @param {Person} person
 * @param {Truth} truth
 * @returns {Promise<Finding[]>}
 */
export async function disagreements(person, truth) {
  const { name, device, expected } = person
  const screen = await device.screen()
  const battles = truth.battles.filter(({ names }) => names.includes(name))
  const [battle] = battles
  const isPage = 'context' in device
  const older = await Promise.all(device.tabs.slice(0, -1).map(tab => device.screen(tab)))
  const checks = {
    error: [device.errors.length === 0, device.errors[0]],
    stuck: [screen.buttons.length > 0, 'has no button'],
    title: [!isPage || screen.title === TITLE, `sees the title ${screen.title}`],
    bots: [!/Ratings[\s\S]*\bbot\b/.test(screen.text), 'sees a bot in the ratings'],
    replaced: [older.every(({ text }) => text.includes('other tab')), 'has an older tab that does not say so'],
    sight: [!screen.unseen?.length, `cannot see ${screen.unseen}`],
    twice: [battles.length <= 1, 'is in several battles'],
  }
  if (expected.reason) checks.reason = [screen.text.includes(expected.reason), 'is not told why the server has disconnected them']
  else {
    checks.seat = [Boolean(battle) === (screen.name === 'battle'), battle ? 'does not see their battle' : 'sees a battle that is over']
    checks.queue = [truth.queued.includes(name) === (screen.name === 'looking' || screen.buttons.includes('Cancel')), 'disagrees with the queue']
    checks.announcement = [screen.text.includes(expected.announcement ?? ''), 'does not see the announcement']
    checks.link = [!expected.isVisiting || screen.name !== 'lobby' || /invites you|you can watch|no longer valid| – \S+\s+(.+\n+)?.+ · /.test(screen.text), 'is not told what has become of a link']
    checks.invitation = [!expected.link || screen.name !== 'lobby', 'is not in the room of a valid invitation']
  }
  if (battle?.bids && screen.name === 'battle') {
    const prompt = promptOf(truth, name)
    const { typed } = expected
    checks.board = [screen.board === `${battle.round} ${battle.bids.map(bid => bid !== null)}`, `sees the board as "${screen.board}"`]
    checks.canvas = [!isPage || !screen.board || screen.canvas === battle.round, `sees round ${screen.canvas} on the canvas`]
    checks.turn = [screen.isAsked === (prompt !== undefined), 'is wrong about whose turn it is']
    checks.clocks = [screen.clocks === battle.names.filter(Boolean).length, `sees ${screen.clocks} clocks`]
    checks.typed = [!typed || typed.prompt !== prompt || screen.typed === typed.text, 'has lost a half-typed bid']
    const isBotAsked = battle.names.some((it, seat) => /\bbot\b/.test(it) && battle.bids[seat] === null)
    checks.bot = [!isBotAsked, 'waits for a bot']
  }
  const failed = Object.entries(checks).filter(([, [holds]]) => !holds)
  return failed.map(([kind, [, text]]) => new Finding('picture', kind, `${name} ${text}: ${JSON.stringify(screen.text.replaceAll(/\s+/g, ' ').slice(0, 200))}`))
}
