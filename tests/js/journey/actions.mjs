// The steps of a journey. A step that makes no sense in the current state does nothing, so that every part of a
// script is a script too. The first step of a tab opens it.

import { Finding } from './finding.mjs'
import { RULE_SETS } from './packs.mjs'
import { pause } from './timing.mjs'

/** @typedef {import('./world.mjs').World} World */
/** @typedef {import('./world.mjs').Tab} Tab */
/** @typedef {(world: World, ...args: string[]) => Promise<unknown>} Action returns false if it did nothing */

/**
 * An action of a tab, which needs a connection and a condition.
 *
 * @param {(tab: Tab) => unknown} applies
 * @param {(tab: Tab, ...args: string[]) => Promise<unknown>} act
 * @returns {Action}
 */
const when =
  (applies, act) =>
  async (world, name, ...args) => {
    const tab = await world.open(name)
    return tab.isOnline && Boolean(applies(tab)) && (await act(tab, ...args))
  }

const isFree = tab => !tab.isSeated
const isPlaying = tab => tab.isSeated && !tab.battle.isLoading
const mayEnterRoom = tab => !tab.isLegacy && !tab.isSeated && !tab.room
const isInRoom = tab => tab.room
const nodeOf = text => (text === undefined ? undefined : Number(text))
/** A request of a private room's member. */
const inRoom = (event, payload) => when(isInRoom, (tab, ...args) => tab.ask(event, payload(tab, ...args)))
const target = (tab, name) => ({ targetPlayerId: tab.world.player(name)?.id ?? tab.player.id })
/** The newest running battle of a player. */
const battleOf = (world, name) =>
  world.ledger.battles.findLast(it => !it.end && it.players.includes(world.player(name)))

/** @param {string} event */
const joinRoom = event =>
  when(mayEnterRoom, async (tab, member) => {
    const roomCode = tab.world.tab(member)?.room?.config.roomCode
    if (!roomCode) return false
    const { status } = await tab.ask(event, { roomCode: roomCode.toLowerCase() })
    if (status !== 'SUCCESS') return
    if (tab.player.kickedFrom?.has(roomCode)) {
      throw new Finding('entitlement', 'kicked', `${tab.name} was kicked from a room, and joins it again`)
    }
    await tab.visit(roomCode)
  })

/** @type {Record<string, Action>} */
const CONNECTION = {
  open: async (world, name) => !world.tab(name) && (await world.open(name)),
  close: async (world, name) => (world.tab(name) ? world.tab(name).close() : false),
  drop: when(Boolean, async tab => tab.drop()),
  back: async (world, name, node) =>
    world.tab(name)?.isOnline === false && (await world.tab(name).reconnect(nodeOf(node))),
  /** Reconnects before the server has noticed the loss of the previous connection. */
  roam: when(Boolean, (tab, node) => tab.reconnect(nodeOf(node))),
  reload: async (world, name, node) => (await world.open(name)).load(nodeOf(node)),
  /** Lets the server's timers run. */
  wait: (_, seconds) => pause(1_000 * Number(seconds)),
}

/** @type {Record<string, Action>} */
const BATTLE = {
  queue: when(isFree, (tab, rules = 'casual') => tab.queue(RULE_SETS[rules])),
  cancel: when(isFree, tab => tab.cancel()),
  ready: when(
    tab => tab.battle?.isLoading,
    tab => tab.ready(),
  ),
  attack: when(isPlaying, tab => tab.choose('use-skill')),
  switch: when(isPlaying, tab => tab.choose('switch-pet')),
  surrender: when(
    tab => tab.isSeated,
    tab => tab.surrender(),
  ),
  watch: when(
    tab => !tab.isLegacy && !tab.battle,
    async (tab, name) => battleOf(tab.world, name) !== undefined && tab.watch(battleOf(tab.world, name).roomId),
  ),
  unwatch: when(
    tab => tab.battle && !tab.isSeated,
    tab => tab.stopWatching(),
  ),
}

/** @type {Record<string, Action>} */
const PRIVATE_ROOM = {
  create: when(mayEnterRoom, async tab => {
    const config = { ruleSetId: RULE_SETS.casual, isPrivate: false, p2pTransport: 'auto' }
    const { data } = await tab.ask('createPrivateRoom', { config })
    if (data) await tab.visit(data.roomCode)
  }),
  join: joinRoom('joinPrivateRoom'),
  spectate: joinRoom('joinPrivateRoomAsSpectator'),
  leave: when(
    tab => tab.room && !tab.isSeated,
    tab => tab.ask('leavePrivateRoom', undefined, () => tab.showRoom(null)),
  ),
  prepare: inRoom('togglePrivateRoomReady', tab => ({ team: tab.player.schema.team })),
  start: inRoom('startPrivateRoomBattle', tab => ({ hostTeam: tab.player.schema.team })),
  sit: inRoom('switchToPlayer', tab => ({ team: tab.player.schema.team })),
  stand: inRoom('switchToSpectator', () => ({})),
  configure: inRoom('updatePrivateRoomConfig', (_, rules = 'casual') => ({ ruleSetId: RULE_SETS[rules] })),
  transfer: inRoom('transferPrivateRoomHost', target),
  kick: when(isInRoom, async (tab, name) => {
    const [player, { roomCode }] = [tab.world.player(name), tab.room.config]
    const { status } = await tab.ask('kickPlayerFromPrivateRoom', target(tab, name))
    if (status === 'SUCCESS') player.kickedFrom = new Set(player.kickedFrom).add(roomCode)
  }),
  readmit: when(isInRoom, async (tab, name) => {
    const [player, { roomCode }] = [tab.world.player(name), tab.room.config]
    const { status } = await tab.ask('kickPlayerFromPrivateRoom', { ...target(tab, name), undo: true })
    if (status === 'SUCCESS') player.kickedFrom?.delete(roomCode)
  }),
}

/**
 * An action of the operator that disconnects a player.
 *
 * @param {(site: World['site'], player: import('./world.mjs').Player) => Promise<unknown>} act
 * @returns {Action}
 */
const expel = act => async (world, name) => {
  const player = world.player(name)
  if (!player) return false
  player.expelledAt = performance.now()
  for (const tab of world.tabs.filter(tab => tab.player === player)) {
    if (tab.isOnline) tab.isExpelled = true
    else tab.close()
  }
  await act(world.site, player)
}

/** @returns {Action} */
const stopNode = how => (world, node) => {
  world.hadOutage = true
  return world.site.stopNode(Number(node), how)
}

/** @type {Record<string, Action>} */
const OPERATOR = {
  ban: expel(async (site, player) => {
    player.isBanned = true
    await site.operate('/v1/bans/put', { player: player.id })
    await site.everyNode(`/v1/players/${player.id}`, ({ ban }) => ban)
  }),
  unban: async (world, name) => {
    const player = world.player(name)
    if (!player?.isBanned) return false
    await world.site.operate('/v1/bans/lift', { player: player.id })
    await world.site.everyNode(`/v1/players/${player.id}`, ({ ban }) => !ban)
    player.isBanned = false
  },
  erase: expel((site, player) => {
    player.isErased = true
    return site.operate(`/v1/players/${player.id}/erase`, {})
  }),
  disconnect: expel((site, { id }) => site.operate(`/v1/players/${id}/kick`, {})),
  abort: async (world, name) => {
    const battle = battleOf(world, name)
    return battle !== undefined && world.site.operate(`/v1/rooms/${battle.roomId}/close`, {})
  },
  activate: async ({ site }, pack) => {
    await site.restartNode()
    await site.activate(pack)
  },
  kill: stopNode('kill'),
  terminate: stopNode('terminate'),
  drain: stopNode('drain'),
  restart: async ({ site }) => site.down !== undefined && site.restartNode(),
}

export const ACTIONS = { ...CONNECTION, ...BATTLE, ...PRIVATE_ROOM, ...OPERATOR }
