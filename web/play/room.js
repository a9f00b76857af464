// The steps to a private room's next battle. The server holds all that is known about the room.

/** @import { BattleClient } from '../web/client/client.js' */
/** @import { PrivateRoom, PrivateRoomMember } from '../web/client/protocol.js' */
/** @import { Game } from './game.js' */

import { hasCode } from '../web/client/error.js'
import { isBot } from '../web/client/util.js'
import { usesCreatures } from './game.js'
import { teamOf } from './lobby.js'
import { drawTeam, schemaOf } from './pack.js'

/** Whether a request for the room's next battle is under way. */
let isAdvancing = false
/**
 * The battle that the player has last pressed a button for, and with how many players its host wants to start. A press
 * can take several requests, and outlasts a change of the options.
 * @type {{ battle: string, size?: number } | undefined}
 */
let pressed

/** @param {PrivateRoom} room */
const nextBattleOf = room => `${room.id} ${room.lastBattleResult?.battleRoomId}`

/** @param {PrivateRoom} room */
const pressFor = room => (pressed?.battle === nextBattleOf(room) ? pressed : undefined)

/** Notes that the player wants this room's next battle. @param {PrivateRoom} room @param {number} [size] */
export const wantBattle = (room, size) => void (pressed = { battle: nextBattleOf(room), size })

/** @param {PrivateRoom} room @param {string | undefined} id */
export const playerIn = (room, id) => room.players.find(({ playerId }) => playerId === id)

/** @param {PrivateRoomMember} member */
export const isAway = member => member.connectionStatus === 'offline'

/** Whether the room is for playing alone or against bots. Its password keeps everyone else out. @param {PrivateRoom} room */
export const isPractice = ({ config, players }) =>
  config.isPrivate && players.every(({ playerId }) => playerId === config.hostPlayerId || isBot(playerId))

/** Whether the room is for friends, and not for exactly two. @param {PrivateRoom} room */
export const isTable = room => room.config.minPlayers !== undefined && !isPractice(room)

/** The sides among which the players choose their seats, if they do. @param {PrivateRoom} room */
export const sidesOf = room => (Number(room.config.sides?.length) > 1 && !isPractice(room) ? room.config.sides : undefined)

/** Whether the player is ready, or the page gets ready for them. A rematch and a choice of sides need a press. @param {PrivateRoom} room @param {string | undefined} me */
export const wantsBattle = (room, me) =>
  Boolean(playerIn(room, me)?.isReady || (!sidesOf(room) && (pressFor(room) || !(room.lastBattleResult || isPractice(room)))))

/** Returns the person who has asked for a rematch in the room before this player. @param {PrivateRoom | undefined} room @param {string | undefined} me */
export const askingRivalOf = (room, me) =>
  room?.status === 'waiting' && room.lastBattleResult && playerIn(room, me) && !wantsBattle(room, me)
    ? room.players.find(({ playerId, isReady }) => isReady && !isBot(playerId))
    : undefined

/** @param {PrivateRoom} room */
const hasEnoughPeople = ({ config, players }) =>
  players.filter(it => !isAway(it) && !isBot(it.playerId)).length >= Math.max(config.minPlayers ?? config.maxPlayers, 2)

/** Returns the absent players whom this player may remove without being the host. @param {PrivateRoom | undefined} room @param {string | undefined} me */
export const removableIn = (room, me) =>
  room?.config.autoStart && playerIn(room, me) && (room.lastBattleResult || room.status === 'started' || hasEnoughPeople(room))
    ? room.players.filter(it => isAway(it) && it.playerId !== me && !isBot(it.playerId))
    : []

/** A bot from the last battle need not be ready. @param {PrivateRoomMember} player */
export const canPlay = player => !isAway(player) && (player.isReady || isBot(player.playerId))

/** Whether the host could start the room's battle now. @param {PrivateRoom} room */
export const canStart = ({ config, players }) =>
  players.length >= (config.minPlayers ?? config.maxPlayers) && players.every(it => it.playerId === config.hostPlayerId || canPlay(it))

/** With how many players the host's page starts a battle by itself. The server starts it only in a room with `autoStart`. @param {PrivateRoom} room */
const startSizeOf = ({ config, lastBattleResult }) =>
  config.autoStart ? Number.POSITIVE_INFINITY : lastBattleResult ? 2 : config.maxPlayers

/** @param {BattleClient<any>} client @param {Game} game */
export function addBot(client, game) {
  const team = usesCreatures(game) ? schemaOf(drawTeam()) : game.teams[Math.floor(Math.random() * game.teams.length)]
  return client.addBot(/** @type {any} */ (team ?? undefined))
}

/** @param {BattleClient<any>} client @param {Game} game */
async function getReady(client, game) {
  if (client.room?.config.hostPlayerId !== client.playerId) await client.setReady(teamOf(game))
  else await client.setHostReady(teamOf(game))
}

/** Takes the next step to the battle that the player wants. @param {BattleClient<any>} client @param {Game} game */
export async function advance(client, game) {
  const { room, playerId, fighting } = client
  const me = room && playerIn(room, playerId)
  if (room?.status !== 'waiting' || !me || isAdvancing || !wantsBattle(room, playerId)) return
  const isHost = room.config.hostPlayerId === playerId
  const isDue = room.players.length >= (pressFor(room)?.size ?? startSizeOf(room)) && canStart(room)
  isAdvancing = true
  try {
    if (fighting) {
      // A friend who arrives must not interrupt the host's move in a correspondence battle.
      if (isHost && me.isReady && client.status.isCorrespondence) await client.clearReady()
    } else if (isDue && isHost) await client.startBattle(teamOf(game))
    else if (isPractice(room)) await addBot(client, game)
    else if (!me.isReady) await getReady(client, game)
  } catch (error) {
    // Another player may just have left.
    if (!hasCode(error, 'INVALID_STATE')) {
      pressed = undefined
      throw error
    }
  } finally {
    isAdvancing = false
  }
  if (client.room !== room || client.fighting !== fighting) await advance(client, game)
}

/** Asks for the room's next battle. @param {BattleClient<any>} client @param {Game} game @param {number} [size] As for `wantBattle`. */
export async function playInRoom(client, game, size) {
  if (!client.room) return
  wantBattle(client.room, size)
  await (sidesOf(client.room) ? getReady : advance)(client, game)
}

/** Starts with those who are there. After a change of the options, they first get ready again. @param {BattleClient<any>} client @param {Game} game */
export const startEarly = (client, game) => playInRoom(client, game, client.room?.players.length)
