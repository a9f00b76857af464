// Shows each battle with the game that it started with: in the arena of the built-in game, or at the table.

/** @import { BattleClient, End } from '../web/client/client.js' */
/** @import { Game, Player } from './game.js' */

import * as arena from './battle.js'
import { at } from './dom.js'
import { fetchGame, usesArena, wear } from './game.js'
import { profile } from './storage.js'
import * as table from './table.js'

const EVENTS = /** @type {const} */ (['state', 'choose', 'end', 'opponentDisconnected', 'opponentReconnected'])

/** @type {typeof arena | typeof table | undefined} */
let shown

export const tick = () => shown?.tick()
export const rewrite = () => shown?.rewrite()

/**
 * Shows the battles of this client from now on.
 * @param {BattleClient} client
 * @param {{game: () => Promise<Game>, began: () => void, ended: (how: End) => void}} page
 */
export function stage(client, page) {
  /** Events wait here, in order, until the battle's game is known. */
  let queue = Promise.resolve()
  const later = (/** @type {() => void | Promise<void>} */ work) => {
    queue = queue.then(work).catch(console.error)
  }
  /** @type {Player | undefined} */
  let opponent
  client.on('matchSuccess', ({ data }) => (opponent = data?.opponent))

  /** The players as the socket tells them, for when the node that served this page is gone. */
  const players = async () => {
    const members = client.room?.players.map(({ playerId, playerName }) => ({ id: playerId, name: playerName })) ?? []
    const known = [...members, opponent, { id: client.playerId, name: /** @type {HTMLInputElement} */ (at('name')).value }]
    const seated = (await client.clocks().catch(() => [])).map(({ playerId }) => ({ id: playerId, name: known.find(player => player?.id === playerId)?.name ?? '?' }))
    return seated.length > 0 ? seated : members
  }

  // The client may not know the id just after a reload.
  client.on('battle', ({ id = profile.get('battle'), role }) => {
    if (id) profile.set('battle', id)
    later(async () => {
      const own = id === undefined ? undefined : await fetchGame(id)
      const game = own ?? (await page.game())
      const seated = own?.battles[0].players ?? (await players())
      wear(game)
      shown = usesArena(game) ? arena : table
      Object.assign(at('battle').dataset, { kind: shown === arena ? 'arena' : 'table', role })
      at('log').replaceChildren()
      at('choices').replaceChildren()
      at('refusal').replaceChildren()
      at('battle').classList.remove('alone')
      at('end').hidden = true
      at('news').hidden = false
      shown.begin(client, seated)
      page.began()
    })
  })
  for (const name of EVENTS) client.on(name, (/** @type {any[]} */ ...args) => later(() => void /** @type {any} */ (shown)?.on[name](...args)))
  client.on('end', how => {
    profile.set('battle', '')
    later(() => page.ended(how))
  })
}
