// The ways in which the player asks for a battle.

/** @import { BattleClient } from '../web/client/client.js' */
/** @import { Action } from './actions.js' */
/** @import { Game } from './game.js' */

import { isBot, randomId } from '../web/client/util.js'
import { codeOf, declineRematch, fail, guest, leave, openGame, request, start } from './actions.js'
import { ruleSetOf, teamOf } from './lobby.js'
import { joining } from './pack.js'
import { advance, isPractice, playInRoom, wantBattle } from './room.js'
import { shownRuleSet } from './stage.js'
import { dispatch, page } from './store.js'
import { chosenOptions, chosenSize, seatsOf } from './terms.js'

/** Looks for an opponent in the mode of the battle that is shown. @type {Action} */
export const findAnother = (client, game) =>
  findOpponent(
    client,
    game,
    game.ruleSets.find(({ id }) => id === shownRuleSet()),
  )

/** @param {BattleClient<any>} client @param {Game} game */
export async function findOpponent(client, game, ruleSet = ruleSetOf(game)) {
  await leave(client)
  const asked = joining(game, guest.stored?.name ?? '', teamOf(game), ruleSet)
  if (!ruleSet.isCorrespondence) return await client.join(...asked)
  const { roomId } = await client.correspondence.request(...asked)
  if (roomId) await openGame(roomId)
}

/** @type {Action} */
export async function inviteFriend(client, game) {
  const ruleSet = ruleSetOf(game)
  if (!ruleSet.isCorrespondence) return await openRoom()(client, game)
  const [team, options] = joining(game, guest.stored?.name ?? '', teamOf(game), ruleSet)
  await client.correspondence.invite(team, { ...options, seats: chosenSize(game, ruleSet), options: chosenOptions(game, ruleSet) })
}

/** @type {Action} */
export async function acceptInvitation(client, game) {
  const { roomId } = await client.correspondence.accept(page.state.address.invitation ?? '', { team: teamOf(game) })
  dispatch({ type: 'address', address: { invitation: undefined } })
  if (roomId) await openGame(roomId)
}

/** Opens a private room for friends, or for a battle of this size with bots in the other seats. @param {number} [size] @returns {Action} */
const openRoom = size => async (client, game) => {
  await leave(client)
  if (client.status.battle && !client.status.result) return
  const access = size ? { password: randomId() } : { autoStart: true }
  const room = await client.createRoom({
    ...access,
    game: game.id,
    ruleSetId: ruleSetOf(game).id,
    options: chosenOptions(game, ruleSetOf(game)),
  })
  if (size) wantBattle(room, size)
  await advance(client, game)
}

/** @type {Action} */
export const playBots = (client, game) => openRoom(Math.max(seatsOf(ruleSetOf(game)).min, 2))(client, game)

/** @type {Action} */
export const playAlone = (client, game) => (ruleSetOf(game).isCorrespondence ? findOpponent : openRoom(1))(client, game)

/**
 * Offers or accepts a rematch.
 * @param {{ roomId: string, ruleSetId?: string | null, isCorrespondence: boolean }} battle
 * @returns {Action}
 */
export const rematch =
  ({ roomId: rematchOf, ruleSetId, isCorrespondence }) =>
  async (client, game) => {
    const [team, options] = joining(
      game,
      guest.stored?.name ?? '',
      teamOf(game),
      game.ruleSets.find(it => it.id === ruleSetId) ?? ruleSetOf(game),
    )
    if (!isCorrespondence) {
      await leave(client)
      return await client.join(team, { ...options, rematchOf })
    }
    const { roomId } = await client.correspondence.request(team, { rematchOf })
    if (roomId) await openGame(roomId)
  }

/** Handles "Play again". The result stays on the screen until the opponent answers. */
export function playAgain() {
  const { battle, room, players, isCorrespondence } = page.state.status
  if (room && !isCorrespondence) return start((client, game) => playInRoom(client, game, isPractice(room) ? players.length : undefined))
  if (players.some(({ id }) => isBot(id))) return start(openRoom(players.length))
  if (players.length === 1) return start(playAlone)
  dispatch({ type: 'notice' })
  if (battle?.id) request(rematch({ roomId: battle.id, ruleSetId: shownRuleSet(), isCorrespondence }), fail, { staysOpen: true })
}

/** Withdraws the player's offer of a rematch of the battle that is shown. */
export function withdrawRematch() {
  const { battle, correspondence } = page.state.status
  const ticket = correspondence?.tickets.find(({ rematchOf }) => rematchOf === battle?.id)
  request(client => (ticket ? client.correspondence.cancel(ticket.ticketId) : client.cancel()), fail, { staysOpen: true })
}

/** Handles "Decline" below the result. */
export function refuseRematch() {
  const { battle, room, isCorrespondence } = page.state.status
  if (room && !isCorrespondence) start(leave)
  else declineRematch(battle?.id)
}

/** @type {Action} */
export async function takeSeat(client, game) {
  // Another spectator may have been faster.
  await client.switchToPlayer(teamOf(game)).catch(error => {
    if (!['PLAYER_LIMIT_REACHED', 'INVALID_STATE'].includes(codeOf(error))) throw error
  })
  if (client.room) wantBattle(client.room)
  await advance(client, game)
}
