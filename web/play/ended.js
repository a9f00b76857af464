// Completes an ended battle with its result record and its final board, so that it looks the same to a player who has
// seen the end, who has left before it, and who has reloaded the page since.

/** @import { Battle, BattleClient } from '../web/client/client.js' */
/** @import { BattleResult } from '../web/client/protocol.js' */
/** @import { Player, Status } from '../web/client/status.js' */
/** @import { Link } from './link.js' */

import { NONE } from '../web/client/status.js'
import { pause } from '../web/client/util.js'
import { endOf, withLeavers } from './end.js'
import { askLink, askReport } from './server.js'

/** The waits before each request for a report, which the server completes a moment after the end. */
const REPORT_WAITS_MS = [0, 500, 1_500, 4_000]
/** How long the page waits for the record before it shows an end without it. */
const PATIENCE_MS = 1_500
const RETRY_MS = 300
/** As many as the client keeps. */
const MESSAGES_MAX = 200

/**
 * @typedef {object} Ended
 * @property {BattleClient<any>} client
 * @property {Partial<Status<any>> & { battle: Battle, players: Player[] }} shown Replaces those fields of the client's status.
 * @property {boolean} lacksBoard
 * @property {boolean} [isRecalled] Whether the client knows nothing of this battle.
 * @property {boolean} [isFetching]
 */

/** @type {Ended | undefined} */
let ended

/** `changed` is called when more is known of the battle. */
export const ending = { changed: () => {} }

/** @param {Ended} it @param {BattleResult} record */
const addRecord = (it, record) => Object.assign(it.shown, { result: endOf(record), players: withLeavers(it.shown.players, record) })

/** Without their other fields, messages are not animated again. @param {readonly any[]} messages @returns {any[]} */
const asHistory = messages => messages.map(({ type, sequenceId, data }) => ({ type, sequenceId, data }))

/** Whether the client has dropped earlier messages, which it does not count as lost. @param {Status<any>['messages']} messages */
const isCut = messages => messages.length >= MESSAGES_MAX && messages[0].type !== 'BATTLE_START'

/** @param {Ended} it @param {string} reportId */
async function addBoard(it, reportId) {
  for (const wait of REPORT_WAITS_MS) {
    await pause(wait)
    if (it !== ended) return
    const { final_state: view = {}, battle_messages: all = [] } = (await askReport(reportId, it.client.token)) ?? {}
    if (JSON.stringify(view) === '{}') continue
    const messages = asHistory(all.slice(-MESSAGES_MAX))
    Object.assign(it.shown, { view, messages, lostMessages: all.length - messages.length })
    return ending.changed()
  }
}

/** @param {Ended} it @param {Link['battle']} battle */
function addLink(it, battle) {
  // The server names no players to one who has left the battle and reloaded the page.
  if (battle && it.shown.players.length === 0) {
    const seat = battle.players.findIndex(({ id }) => id === it.client.playerId)
    Object.assign(it.shown, { players: battle.players, seat: seat < 0 ? undefined : seat })
  }
  if (!battle?.result) return
  addRecord(it, battle.result)
  if (it.lacksBoard && battle.reportId) addBoard(it, battle.reportId)
  it.lacksBoard = false
}

/** @param {Ended} it */
const isComplete = it => Boolean(it.shown.result?.record) && !it.lacksBoard && it.shown.players.length > 0

/** Asks for what is still missing, such as the result of a battle that has gone on without the player. */
export async function refreshEnded() {
  const it = ended
  if (!it?.shown.battle.id || it.isFetching || isComplete(it)) return
  const { players } = it.shown
  it.isFetching = true
  addLink(it, (await askLink('battle', it.shown.battle.id))?.battle)
  it.isFetching = false
  if (isComplete(it) || it.shown.players !== players) ending.changed()
}

/** A spectator learns of the end just before its record is stored. @param {Ended} it */
async function awaitRecord(it) {
  const until = performance.now() + PATIENCE_MS
  while (!it.shown.result?.record && performance.now() < until) {
    await Promise.race([refreshEnded(), pause(PATIENCE_MS)])
    if (!it.shown.result?.record) await pause(RETRY_MS)
  }
}

/**
 * Shows a battle that the player was in, or has watched, before the page was loaded.
 * @param {BattleClient<any>} client
 * @param {NonNullable<Link['battle']>} battle
 * @param {Pick<Status<any>, 'view' | 'messages' | 'lostMessages'>} [board] The one that the page has kept, until a report replaces it.
 */
export function recall(client, battle, board) {
  const role = battle.players.some(({ id }) => id === client.playerId) ? 'player' : 'spectator'
  const shown = {
    battle: /** @type {Battle} */ ({ id: battle.id, role }),
    players: NONE,
    result: { winner: null, reason: 'left' },
    ...(board && {
      view: board.view,
      messages: asHistory(board.messages),
      lostMessages: board.lostMessages + Number(isCut(board.messages)),
    }),
  }
  addLink((ended = { client, shown, lacksBoard: true, isRecalled: true }), battle)
}

/** Resolves to the status that the page shows. Calls must not overlap. @param {BattleClient<any>} client @param {Status<any>} status @returns {Promise<Status<any>>} */
export async function withEnded(client, status) {
  const { battle, result, players, messages, isCorrespondence } = status
  const isKnown = ended?.client === client && (battle ? result && battle === ended.shown.battle : ended.isRecalled)
  if (!isKnown) ended = undefined
  if (!ended && battle && result) {
    const hasLeft = result.reason === 'left'
    const hasSeenEnd = result.record || isCorrespondence || messages.some(({ type }) => type === 'BATTLE_END')
    const lacksBoard = hasLeft || !(hasSeenEnd || result.winner === null)
    const it = (ended = { client, shown: { battle, players, result, ...(lacksBoard && { view: undefined, messages: NONE }) }, lacksBoard })
    if (result.record && !hasLeft) addRecord(it, result.record)
    else if (!hasLeft && battle.id && status.connection === 'online') await awaitRecord(it)
    if (players.length === 0) refreshEnded()
  }
  // The room says when its battle is over.
  if (status.room?.lastBattleResult?.battleRoomId === ended?.shown.battle.id) refreshEnded()
  return ended ? { ...status, ...ended.shown } : status
}
