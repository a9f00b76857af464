// Invariant 2: each client has been sent only what it is entitled to.
//
// A push may be in flight when its recipient loses the right to it. A right therefore counts from the start of the
// step in which it is gained to the end of the step in which it is lost.

import { Finding } from '../finding.mjs'

/** @typedef {import('../world.mjs').World} World */
/** @typedef {import('../world.mjs').Tab} Tab */
/** @typedef {import('../ledger.mjs').BattleRecord} BattleRecord */
/** @typedef {{watched: Set<string>, roomCodes: Set<string>}} Rights */

export class Entitlements {
  /** @type {WeakMap<Tab, Rights>} */
  #rights = new WeakMap()

  /** Adds the rights that the tabs have now. @param {World} world */
  grant(world) {
    for (const tab of world.tabs) {
      if (!this.#rights.has(tab)) this.#rights.set(tab, { watched: new Set(), roomCodes: new Set() })
      const { watched, roomCodes } = this.#rights.get(tab)
      if (tab.watches) watched.add(tab.watches)
      if (tab.room) roomCodes.add(tab.room.config.roomCode)
    }
  }

  /** Removes the rights that the tabs no longer have. Call it when a step has settled. @param {World} world */
  revoke(world) {
    this.#rights = new WeakMap()
    this.grant(world)
  }

  /**
   * Checks the pushes since the last call, and the states that the tabs show.
   *
   * @param {World} world
   * @throws {Finding}
   */
  check(world) {
    this.grant(world)
    for (const tab of world.tabs) {
      const rights = this.#rights.get(tab)
      for (const { name, arg } of tab.inbox.splice(0)) checkPush(tab, rights, name, arg)
      if (tab.battle?.state.players) checkSecrets(tab, tab.battle.state)
    }
  }
}

const leak = (kind, tab, what) => new Finding('entitlement', kind, `${tab.name} gets ${what}`)

/** @param {Tab} tab @param {Rights} rights @param {string} name @param {any} arg */
function checkPush(tab, rights, name, arg) {
  const { battles } = tab.world.ledger
  const plays = record => record.players.includes(tab.player)
  const maySee = record => plays(record) || rights.watched.has(record.roomId) || rights.roomCodes.has(record.roomCode)
  /** A push that cannot be attributed to a battle passes. */
  const demand = (isAbout, isEntitled) => {
    const candidates = battles.filter(record => record.players.length > 0 && isAbout(record))
    if (candidates.length === 0 || candidates.some(isEntitled)) return
    throw leak('battle', tab, `${arg.type ?? name} of ${candidates.at(-1)}`)
  }
  const has = id => record => record.players.some(player => player.id === id)
  const isRoom = id => record => record.roomId === id
  if (name === 'battleEvent' && arg.data?.players) {
    demand(record => arg.data.players.every(({ id }) => has(id)(record)), maySee)
    checkSecrets(tab, arg.data)
  } else if (name === 'battleEvent') {
    demand(({ battleId }) => battleId !== undefined && battleId === arg.battleId, maySee)
  } else if (name === 'roomClosed') {
    demand(isRoom(arg.roomId), maySee)
  } else if (name === 'matchSuccess') {
    demand(isRoom(arg.data.roomId), record => plays(record) && !record.isPrivate)
  } else if (name === 'battleReconnect') {
    demand(isRoom(arg.roomId), plays)
    checkSecrets(tab, arg.fullBattleState)
  } else if (name === 'opponentDisconnected' || name === 'opponentReconnected') {
    const id = arg.disconnectedPlayerId ?? arg.reconnectedPlayerId
    if (id === tab.player.id) throw leak('battle', tab, `${name} about itself`)
    demand(has(id), plays)
  } else if (name === 'privateRoomEvent') {
    checkRoomEvent(tab, rights, arg)
  }
}

/** @param {Tab} tab @param {Rights} rights */
function checkRoomEvent(tab, { roomCodes }, { type, data }) {
  const isOwn = ({ playerId }) => playerId === tab.player.id
  if (type !== 'roomUpdate') {
    if (roomCodes.size === 0) throw leak('room', tab, `${type} of a private room that it is not in`)
    return
  }
  const members = [...data.players, ...data.spectators]
  if (!members.some(isOwn)) throw leak('room', tab, 'roomUpdate of a private room that it is not in')
  if (members.some(member => member.team && !isOwn(member))) throw leak('secret', tab, "another member's team")
  roomCodes.add(data.config.roomCode)
  if (data.battleRoomId) tab.world.ledger.battle(data.battleRoomId).roomCode = data.config.roomCode
}

/** Nobody may see more of a side than its opponent does. @param {Tab} tab */
function checkSecrets(tab, { players, currentTurn }) {
  const others = players.filter(({ id }) => id !== tab.player.id)
  for (const { name, team } of others) {
    if (team.some(pet => pet.stats)) throw leak('secret', tab, `the stats of ${name}'s pets`)
    const known = team.filter(pet => !pet.isUnknown)
    if (currentTurn === 0 && known.length > 1) throw leak('secret', tab, `a pet of ${name} that has not appeared`)
  }
}
