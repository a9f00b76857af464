// Invariant 3: from any state, a player who only waits and plays is free to queue again within a stated time.
//
// Checking it changes the state, so it is the last step of each journey, and the step `finish` in between. Players who
// are away stay away, and players who have not sent `ready` for a battle that has not started never send it. Everyone
// else chooses when their page asks them to.

import { Finding } from '../finding.mjs'
import { RULE_SETS } from '../packs.mjs'
import { GRACE_MS, OUTAGE_GRACE_MS, pause, READY_MS } from '../timing.mjs'

/** @typedef {import('../world.mjs').World} World */

const POLL_MS = 50

/**
 * Plays until no connected player has a seat. No player may wait longer for the next decision or the end than the
 * ready deadline and both grace periods allow.
 *
 * @param {World} world
 * @param {() => Promise<{rooms: any[]}>} settle checks the other invariants
 * @param {number} patienceMs
 * @throws {Finding}
 */
export async function playToTheEnd(world, settle, patienceMs) {
  const limitMs = READY_MS + 2 * GRACE_MS + (world.hadOutage ? OUTAGE_GRACE_MS : 0) + patienceMs
  /** The last decision that each tab has seen, and since when. */
  const decisions = new Map()
  for (;;) {
    const { rooms } = await settle()
    const seated = world.onlineTabs.filter(tab => tab.isSeated)
    if (seated.length === 0) return
    for (const tab of seated) {
      if (!tab.isSeated) continue
      const { roomId, sequence, isLoading } = tab.battle
      const decision = `${roomId} ${sequence} ${isLoading}`
      const room = rooms.find(room => room.roomId === roomId)
      if (isLoading && room?.state === 'active') {
        await tab.ready()
      } else if (decisions.get(tab)?.decision !== decision) {
        decisions.set(tab, { decision, since: performance.now() })
        if (!isLoading) await tab.choose('use-skill')
      } else if (performance.now() > decisions.get(tab).since + limitMs) {
        const kind = room?.state === 'waiting' ? 'before-start' : 'in-battle'
        throw new Finding('freedom', kind, `${tab.name} is held in ${world.ledger.battle(roomId)} for ${limitMs} ms`)
      }
    }
    await giveUpForgottenBattles(world, rooms)
    await pause(POLL_MS)
  }
}

/** A legacy client that has forgotten its battle would leave every choice to the clock. Its player queues again. */
async function giveUpForgottenBattles(world, rooms) {
  for (const { playerId, state } of rooms.flatMap(({ players }) => players)) {
    const tabs = world.onlineTabsOf(world.playerById(playerId))
    const seats = rooms.filter(({ players }) => players.some(seat => seat.playerId === playerId)).length
    if (state === 'gone' || tabs.filter(tab => tab.isSeated).length >= seats) continue
    for (const tab of tabs.filter(tab => tab.isLegacy && !tab.isSeated)) {
      const { status } = await tab.queue()
      // A player whose team the active pack rejects cannot leave the battle this way, and closes the client.
      await (status === 'ERROR' ? tab.drop() : tab.cancel())
    }
  }
}

/**
 * Every connected player queues. When this has settled, they are paired as far as possible.
 *
 * @param {World} world
 * @param {() => Promise<unknown>} settle
 * @throws {Finding}
 */
export async function queueAgain(world, settle) {
  for (const tab of world.onlineTabs) {
    if (tab.isSeated) continue
    if (tab.room) await tab.ask('leavePrivateRoom', undefined, () => tab.showRoom(null))
    const { status, code, details } = await tab.queue(RULE_SETS.casual)
    // The active pack may reject the team.
    if (status === 'ERROR' && !details.startsWith('TEAM_VALIDATION_FAILED')) {
      throw new Finding('freedom', 'refused', `${tab.name} cannot queue: ${code} ${details}`)
    }
    await settle()
  }
}
