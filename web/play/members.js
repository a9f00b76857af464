// The screen of a private room: who sits where, whom the next battle waits for, and what the player can do.

/** @import { PrivateRoom, PrivateRoomMember } from '../web/client/protocol.js' */

import { isBot } from '../web/client/util.js'
import { h, show } from '../web/dom.js'
import { linkTo } from './address.js'
import { confirmedButton } from './confirm.js'
import { at, copied, reveal } from './dom.js'
import { askingRivalOf, canPlay, canStart, isAway, isPractice, isTable, playerIn, removableIn, sidesOf, wantsBattle } from './room.js'
import { tab } from './storage.js'
import { words } from './words.js'

/** @typedef {{ kick: (playerId: string) => void, readmit: (playerId: string) => void, chooseSeat: (seat: number) => void }} Handlers */

/** How many removed friends the page remembers. */
const REMOVED_MAX = 8

/** The friends whom this tab has seen removed from a room. Any member may become its host. @param {PrivateRoom} room @returns {{ playerId: string, playerName: string }[]} */
const removedFrom = room => JSON.parse(tab.get('removed') ?? '{}')[room.id] ?? []

/** Remembers a removed member; without one, forgets that ID. @param {PrivateRoom} room @param {string} playerId @param {PrivateRoomMember} [member] */
export function noteRemoved(room, playerId, member) {
  // The server keeps out only a person who was connected.
  const added = member && !isAway(member) && !isBot(playerId) ? [{ playerId, playerName: member.playerName }] : []
  const all = [...added, ...removedFrom(room).filter(it => it.playerId !== playerId)]
  tab.set('removed', JSON.stringify({ [room.id]: all.slice(0, REMOVED_MAX) }))
}

/** Says what the next battle waits for. @param {PrivateRoom} room @param {string} me */
function stateOf(room, me) {
  const say = words()
  const { players, config, lastBattleResult } = room
  const others = players.filter(({ playerId }) => playerId !== me)
  const [absent, asking, host] = [others.find(isAway), askingRivalOf(room, me), playerIn(room, config.hostPlayerId)]
  if (isTable(room) && room.status === 'started') return say.roomBusy
  if (!playerIn(room, me)) return players.length < config.maxPlayers ? say.waitForBattle : say.seatsTaken(config.maxPlayers)
  if (isPractice(room)) return wantsBattle(room, me) ? say.waitForBattle : say.pressAgain
  if (absent) return say.isAway(absent.playerName)
  if (!isTable(room) && others.length === 0) return lastBattleResult ? say.resendLink : say.sendLink
  if (!wantsBattle(room, me)) return sidesOf(room) ? say.chooseSide : asking ? say.wantsRematch(asking.playerName) : say.pressAgain
  if (!isTable(room)) return say.wait(others[0].playerName)
  const late = others.find(it => !canPlay(it)) ?? (canStart(room) && host?.playerId !== me ? host : undefined)
  const next = late ? say.wait(late.playerName) : players.length < config.maxPlayers ? say.sendLinks : say.waitForBattle
  return `${say.seated(players.length, config.maxPlayers)} ${next}`
}

/** @param {string} text @param {string} label @param {() => void} onclick */
const button = (text, label, onclick) => h('button', { key: text, type: 'button', class: 'quiet', 'aria-label': label, onclick }, text)

/** Draws a player's name and state, and the button that removes them. @param {PrivateRoom} room @param {PrivateRoomMember} player @param {string} me @param {Handlers} on */
function describe(room, player, me, { kick }) {
  const say = words()
  const { playerId, playerName } = player
  const isWaiting = room.status === 'waiting'
  const mayKick = isWaiting && ((isTable(room) && room.config.hostPlayerId === me) || removableIn(room, me).includes(player))
  const showsReady = isWaiting && (sidesOf(room) || room.lastBattleResult) && canPlay(player)
  const state = isAway(player) ? say.absent : showsReady && say.isReady
  const label = { 'aria-label': say.kick(playerName) }
  // A bot can be added again.
  const remove = isBot(playerId)
    ? button('×', say.kick(playerName), () => kick(playerId))
    : confirmedButton(`remove ${playerId}`, '×', say.reallyKick(playerName), () => kick(playerId), label)
  return [
    h(playerId === me ? 'b' : 'span', { translate: 'no' }, playerName),
    state && h('small', { class: 'soft' }, state),
    mayKick && playerId !== me && remove,
  ]
}

/** @param {PrivateRoom} room @param {number} seat @param {string} me @param {Handlers} on */
function seatRow(room, seat, me, on) {
  const say = words()
  const player = room.players.find(it => it.seat === seat)
  const isOpen = !player?.isReady || isBot(player.playerId) || room.config.hostPlayerId === me
  const mayTake = isOpen && room.status === 'waiting' && playerIn(room, me) && player?.playerId !== me
  return h(
    'li',
    { key: seat },
    player ? describe(room, player, me, on) : h('span', { class: 'soft' }, say.freeSeat),
    mayTake && button(player ? say.swap : say.sitHere, player ? say.swapWith(player.playerName) : say.sitHere, () => on.chooseSeat(seat)),
  )
}

/** @param {PrivateRoom} room @param {string} me @param {boolean} hasBots @param {Handlers} on */
export function drawRoom(room, me, hasBots, on) {
  const say = words()
  const { players, spectators, config } = room
  const [sides, own, isWaiting] = [sidesOf(room), playerIn(room, me), room.status === 'waiting']
  const isManaged = isTable(room) && config.hostPlayerId === me && isWaiting
  const hasFreeSeat = players.length < config.maxPlayers
  const seated = [...players].sort((one, other) => (one.seat ?? 0) - (other.seat ?? 0))
  const isBack = (/** @type {string} */ id) => [...players, ...spectators].some(({ playerId }) => playerId === id)
  const removed = config.hostPlayerId === me ? removedFrom(room).filter(it => !isBack(it.playerId)) : []
  show(at('room-state'), stateOf(room, me))
  at('link').setAttribute('value', linkTo('room', config.roomCode))
  show(at('copy'), copied === linkTo('room', config.roomCode) ? say.copied : say.copy)
  show(
    at('sides'),
    sides?.map((seats, side) => {
      const rows = seats.map(seat => seatRow(room, seat, me, on))
      return h('section', { 'aria-label': say.side(side + 1) }, h('h2', null, say.side(side + 1)), h('ul', null, rows))
    }),
  )
  show(
    at('members'),
    !sides && seated.map(player => h('li', { key: player.playerId }, describe(room, player, me, on))),
    spectators.map(({ playerName }) => h('li', { class: 'soft' }, say.watcher(playerName))),
    removed.map(({ playerId, playerName }) =>
      h(
        'li',
        { key: `removed ${playerId}`, class: 'soft' },
        say.wasRemoved(playerName),
        button(say.readmit, say.readmitOf(playerName), () => on.readmit(playerId)),
      ),
    ),
  )
  show(at('begin'), say.startWith(players.length))
  show(at('ready'), sides ? say.ready : say.again)
  reveal({
    share: !isPractice(room),
    begin: isManaged && !sides && wantsBattle(room, me) && canStart(room),
    'add-bot': hasBots && isManaged && hasFreeSeat,
    sit: isWaiting && !own && hasFreeSeat,
    ready: isWaiting && own && !wantsBattle(room, me),
    unready: isWaiting && sides && own?.isReady,
  })
}
