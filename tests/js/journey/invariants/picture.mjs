// Invariant 1: each client's picture, built only from what it was sent, equals the server's answer.

import { isDeepStrictEqual } from 'node:util'

import { diff } from 'jsondiffpatch'

import { Finding } from '../finding.mjs'
import { RULE_SETS } from '../packs.mjs'
import { ABSENCE_MS } from '../timing.mjs'

/** @typedef {import('../world.mjs').World} World */
/** @typedef {import('../world.mjs').Tab} Tab */
/** @typedef {{tickets: any[], rooms: any[]}} Truth */

const wrong = (kind, text) => new Finding('picture', kind, text)
const difference = (shown, real) => JSON.stringify(diff(shown, real))?.slice(0, 400)

/**
 * Returns the first difference. It is a fault only if it lasts.
 *
 * @param {World} world
 * @param {Truth} truth
 * @returns {Promise<Finding | undefined>}
 */
export async function wrongPicture(world, truth) {
  const ofTab = async tab => {
    if (tab.isExpelled) return wrong('expelled', `${tab.name} is still connected`)
    if (tab.busy > 0) return wrong('busy', `${tab.name} is still waiting for an answer`)
    return wrongSearch(tab, truth) ?? (await wrongRoom(tab)) ?? (await wrongBattle(tab, truth)) ?? untoldEnd(tab)
  }
  const found = await Promise.all(world.onlineTabs.map(ofTab))
  return found.find(Boolean) ?? wrongPresence(world, truth) ?? unpaired(world, truth)
}

/** @param {Tab} tab @param {Truth} truth */
function wrongSearch(tab, { tickets }) {
  const waiting = tickets.filter(({ playerId, state }) => playerId === tab.player.id && state === 'waiting')
  if (tab.isLegacy) {
    // A legacy client does not know its session's id.
    const searching = tab.world.onlineTabsOf(tab.player).filter(it => it.searching === 'yes').length
    if (searching === waiting.length) return
    return wrong('search', `${tab.player.name} searches in ${searching} tabs, and has ${waiting.length} tickets`)
  }
  const hasTicket = waiting.some(({ sessionId }) => sessionId === tab.session)
  if (tab.searching === 'yes' && !hasTicket) return wrong('search', `${tab.name} shows a search, but is not queued`)
  if (tab.searching === 'no' && hasTicket) return wrong('ticket', `${tab.name} shows no search, but is queued`)
}

/** The parts of a PrivateRoomInfo that the page shows. */
function outline(room, world) {
  if (!room) return null
  const { config, status, battleRoomId, players, spectators, lastBattleResult } = room
  // A `roomUpdate` during a battle would make the page start it again, so none is sent for a change of presence.
  const member = ({ playerId, isReady, connectionStatus }) =>
    status === 'started' ? playerId : { playerId, isReady, connectionStatus }
  const members = { players: players.map(member), spectators: spectators.map(member) }
  // The server replaces an erased winner's id without telling the members, who already know it.
  const isErased = id => id?.startsWith('deleted_player') || (id && world.playerById(id)?.isErased)
  const result = isErased(lastBattleResult?.winner) ? { ...lastBattleResult, winner: 'erased' } : lastBattleResult
  return { config, status, battleRoomId, lastBattleResult: result, ...members }
}

/** @param {Tab} tab */
async function wrongRoom(tab) {
  // Asking would make this tab take the place of a sibling that is away.
  if (tab.isLegacy || (!tab.room && tab.world.hasSibling(tab))) return
  const { status, data: room } = await tab.link.ask('getCurrentPrivateRoom')
  if (status !== 'SUCCESS') return wrong('unanswered', `${tab.name} cannot query its private room`)
  const [shown, real] = [outline(tab.room, tab.world), outline(room, tab.world)]
  if (!isDeepStrictEqual(shown, real)) return wrong('room', `${tab.name}'s private room: ${difference(shown, real)}`)
  for (const { playerId, sessionId, connectionStatus } of room ? [...room.players, ...room.spectators] : []) {
    const player = tab.world.playerById(playerId)
    const { name, isBanned, isErased, absences } = player
    if (player !== tab.player && tab.world.tabs.some(({ session }) => session === sessionId)) {
      return wrong('session-id', `${tab.name} is told the session id of ${name}`)
    }
    const isOnline = await isMemberOnline(tab.world, player, room.id)
    const leftAt = Math.max(...absences.map(({ from }) => from))
    if (isBanned || isErased || (!isOnline && performance.now() > leftAt + ABSENCE_MS)) {
      return wrong('absent-member', `${name} is gone for good, but is still in ${tab.name}'s private room`)
    }
    if (isOnline !== (connectionStatus === 'online')) {
      return wrong('member-presence', `${tab.name}'s private room wrongly lists ${name} as ${connectionStatus}`)
    }
  }
}

/** Other members see only an alias of a session, so each of the player's tabs is asked for its room. */
async function isMemberOnline(world, player, roomId) {
  const tabs = world.onlineTabsOf(player).filter(({ room }) => room)
  const answers = await Promise.all(tabs.map(({ link }) => link.ask('getCurrentPrivateRoom')))
  return answers.some(({ data }) => data?.id === roomId)
}

/** @param {Tab} tab @param {Truth} truth */
async function wrongBattle(tab, { rooms }) {
  const { status, data } = (await tab.link?.ask('getState')) ?? { status: 'LOST' }
  if (status === 'LOST') return wrong('unanswered', `${tab.name} has lost its connection`)
  const { battle, name, player } = tab
  const isLive = roomId => rooms.some(room => room.roomId === roomId)
  if (status === 'ERROR' || data.status === 'Ended') {
    if (battle) return wrong('ended', `${name} shows a running battle, but getState says ${data?.status ?? 'none'}`)
    const mustWatch = isLive(tab.watches) && !tab.mayHaveExpired
    if (mustWatch || tab.room?.status === 'started') return wrong('not-watching', `${name} does not get its battle`)
    return
  }
  const { sequenceId = -1, ...state } = data
  // The battle may have started after the operator's routes were read. The step must not settle before the ledger has it.
  const isListed = rooms.some(({ players }) => players.every(({ playerId }) => state.players.some(({ id }) => id === playerId)))
  if (!isListed) return wrong('unlisted', `${name} has a battle that the operator does not see`)
  const isSeated = state.players.some(({ id }) => id === player.id)
  if (!battle && tab.isLegacy && player.absences.length > 0 && !hasSurrendered(tab, rooms)) return
  if (!battle) return wrong(isSeated ? 'seat' : 'gallery', `${name} is in the lobby, but getState has a running battle`)
  if (battle.isSeated !== isSeated) return wrong('role', `${name} confuses playing and watching`)
  if (battle.isLoading) return
  if (battle.isOver) return wrong('false-end', `${name} got BATTLE_END, but its battle is running`)
  if (battle.sequence !== sequenceId || !isDeepStrictEqual(battle.state, state)) {
    const numbers = `shows message ${battle.sequence}, the server is at ${sequenceId}`
    return wrong(isSeated ? 'state' : 'watched-state', `${name} ${numbers}: ${difference(battle.state, state)}`)
  }
  if (!isSeated || tab.isLegacy) return
  const seats = rooms.find(({ roomId }) => roomId === battle.roomId)?.players
  const opponent = seats?.find(({ playerId }) => playerId !== player.id)
  if (!opponent) return wrong('room-id', `${name} has the id of a battle that is not running`)
  if ((opponent.state === 'lost') !== Boolean(battle.isOpponentAway)) {
    return wrong('banner', `${name}'s opponent is ${opponent.state}, but the page says the opposite`)
  }
}

/** Distinguishes a battle that a legacy client has left from one that it has forgotten. */
function hasSurrendered({ world, player }, rooms) {
  return rooms.some(({ roomId }) => world.ledger.battle(roomId).surrendered.has(player))
}

/** @param {Tab} tab */
function untoldEnd({ name, owed }) {
  if (!owed?.size) return
  return wrong('untold-end', `${name} is back within the grace period, but gets no ${[...owed].join(' or ')}`)
}

/** The server must notice who is away. @param {World} world @param {Truth} truth */
function wrongPresence(world, { tickets, rooms }) {
  const present = [
    ...tickets.filter(({ state }) => state === 'waiting'),
    ...rooms.flatMap(({ players }) => players).filter(({ state }) => state === 'here'),
  ]
  for (const { playerId, sessionId } of present) {
    const player = world.playerById(playerId)
    const tabs = world.onlineTabsOf(player)
    if (tabs.some(tab => tab.isLegacy || sessionId === undefined || tab.session === sessionId)) continue
    return wrong('presence', `${player?.name ?? playerId} is away, but counts as present in a queue or a battle`)
  }
}

/** A search must end when there is an opponent. @param {World} world @param {Truth} truth */
function unpaired(world, { tickets, rooms }) {
  const isInBattle = id => rooms.some(({ players }) => players.some(({ playerId }) => playerId === id))
  const isFree = ({ playerId, ruleSetId, sessionId }) => {
    const tab = world.tabs.find(({ session }) => session === sessionId)
    return !isInBattle(playerId) || (ruleSetId === RULE_SETS.casual && tab?.isSeated === false)
  }
  const free = tickets.filter(ticket => ticket.state === 'waiting' && isFree(ticket))
  for (const one of free) {
    const other = free.find(({ playerId, ruleSetId }) => playerId !== one.playerId && ruleSetId === one.ruleSetId)
    if (!other) continue
    const names = [one, other].map(({ playerId }) => world.playerById(playerId).name)
    return wrong('unpaired', `${names.join(' and ')} are not paired: ${one.why}`)
  }
}
