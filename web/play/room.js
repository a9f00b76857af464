// A private room: who is in it, and the steps to its next battle.

/** @import { BattleClient } from '../web/client/client.js' */
/** @import { PrivateRoom } from '../web/client/protocol.js' */
/** @import { Game } from './game.js' */

import { hasCode } from '../web/client/error.js'
import { h, show } from '../web/dom.js'
import { linkTo } from './address.js'
import { at } from './dom.js'
import { usesCreatures } from './game.js'
import { teamOf } from './lobby.js'
import { drawTeam, schemaOf } from './pack.js'
import { profile } from './storage.js'
import { words } from './words.js'

/** Whether a request for the room's next battle is under way. */
let isAdvancing = false

/** @param {PrivateRoom} room */
const nextBattleOf = room => `${room.id} ${room.lastBattleResult?.battleRoomId}`

/** Notes that the player wants this room's next battle. @param {PrivateRoom} room */
export const wantBattle = room => profile.set('ready', nextBattleOf(room))

/** Only a press of the button accepts a rematch, on any of the player's devices. @param {PrivateRoom} room @param {string | undefined} me */
export const wantsBattle = (room, me) =>
  !room.lastBattleResult || profile.get('ready') === nextBattleOf(room) || room.players.some(it => it.playerId === me && it.isReady)

/** Returns the opponent who has asked for the room's next battle before this player. @param {PrivateRoom | undefined} room @param {string} me */
export const askingRivalOf = (room, me) =>
  room?.status === 'waiting' && !wantsBattle(room, me) && room.players.some(({ playerId }) => playerId === me)
    ? room.players.find(({ playerId, isReady }) => playerId !== me && isReady)
    : undefined

/** @param {PrivateRoom} room */
export const reserveForBot = room => profile.set('botRoom', room.id)

/** @param {PrivateRoom} room */
export const isBotRoom = room => profile.get('botRoom') === room.id

/** @param {PrivateRoom['players'][number]} member */
const isAway = member => member.connectionStatus === 'offline'

/**
 * Gets ready. The host starts the battle once the other player is ready and there.
 * @param {BattleClient<any>} client
 * @param {Game} game
 */
export async function advance(client, game) {
  const { room } = client
  if (room?.status !== 'waiting' || client.fighting || isAdvancing || !wantsBattle(room, client.playerId)) return
  const me = room.players.find(({ playerId }) => playerId === client.playerId)
  if (!me) return
  const rival = room.players.find(player => player !== me)
  isAdvancing = true
  try {
    if (room.config.hostPlayerId !== me.playerId) {
      if (!me.isReady) await client.setReady(teamOf(game))
    } else if (rival?.isReady && !isAway(rival)) await client.startBattle(teamOf(game))
    else if (isBotRoom(room))
      await client.addBot(
        /** @type {any} */ (
          usesCreatures(game) ? schemaOf(drawTeam()) : (game.teams[Math.floor(Math.random() * game.teams.length)] ?? undefined)
        ),
      )
    else if (rival && room.lastBattleResult && !me.isReady && game.hasRematches) await client.setHostReady(teamOf(game))
  } catch (error) {
    // The other player may just have left.
    if (!hasCode(error, 'INVALID_STATE')) throw error
  } finally {
    isAdvancing = false
  }
  if (client.room !== room) await advance(client, game)
}

/** @param {PrivateRoom | undefined} room @param {string | undefined} me */
export function drawRoom(room, me) {
  at('sit-too').hidden = true
  if (!room) return show(at('rematch'))
  const say = words()
  const { players, spectators } = room
  const rival = players.find(({ playerId }) => playerId !== me)
  const isPlayer = players.some(({ playerId }) => playerId === me)
  const hasFreeSeat = players.length < 2
  const state = () => {
    if (!isPlayer) return hasFreeSeat ? say.waitForBattle : say.seatsTaken
    if (isBotRoom(room)) return wantsBattle(room, me) ? say.waitForBattle : say.pressAgain
    if (!rival) return room.lastBattleResult ? say.resendLink : say.sendLink
    if (isAway(rival)) return say.isAway(rival.playerName)
    if (wantsBattle(room, me)) return say.wait(rival.playerName)
    return rival.isReady ? say.wantsRematch(rival.playerName) : say.pressAgain
  }
  show(at('room-state'), state())
  at('share').hidden = isBotRoom(room)
  at('link').setAttribute('value', linkTo('room', room.config.roomCode))
  show(
    at('members'),
    players.map(player => h('li', { class: isAway(player) && 'soft' }, player.playerName)),
    spectators.map(({ playerName }) => h('li', { class: 'soft' }, say.watcher(playerName))),
  )
  at('sit').hidden = at('sit-too').hidden = isPlayer || !hasFreeSeat
  at('ready').hidden = !isPlayer || wantsBattle(room, me)
  // Below the result.
  show(
    at('rematch'),
    !isBotRoom(room) &&
      (!isPlayer ? !hasFreeSeat && say.watchNext : !rival ? say.rivalLeft : rival.isReady && say.wantsRematch(rival.playerName)),
  )
}
