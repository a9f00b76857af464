// Runs one journey: takes each step, waits until it has settled, and checks the invariants.

import { ACTIONS } from './actions.mjs'
import { Finding } from './finding.mjs'
import { generate } from './generate.mjs'
import { Entitlements } from './invariants/entitlement.mjs'
import { playToTheEnd, queueAgain } from './invariants/freedom.mjs'
import { wrongPicture } from './invariants/picture.mjs'
import { Ratings } from './invariants/ratings.mjs'
import { writePacks } from './packs.mjs'
import { Site } from './site.mjs'
import { GRACE_MS, outlasting, PATIENCE_MS } from './timing.mjs'
import { World } from './world.mjs'

/** @typedef {import('./script.mjs').Step} Step */
/**
 * @typedef {object} Outcome
 * @property {Finding} [finding]
 * @property {Step[]} taken the steps that did something, up to the finding
 * @property {boolean} isPastLastStep whether the journey got as far as its final check of invariant 3
 * @property {number} battles
 * @property {string[]} [happened] each start, ban and so on, as `group: kind`
 */

/** Starts the journeys of the existing game's two client generations. @returns {Promise<import('./report.mjs').Journeys>} */
export async function startClients() {
  const site = await Site.start(writePacks, { DISCONNECT_GRACE_PERIOD_TTL: String(GRACE_MS / 1_000) })
  return { actions: [...Object.keys(ACTIONS), 'finish'], generate, travel: (steps, options) => travel(site, steps, options), stop: () => site.stop() }
}

/**
 * @param {Site} site
 * @param {Step[]} steps
 * @param {{patienceMs?: number, hasFinalCheck?: boolean, trace?: World['trace']}} [options]
 * @returns {Promise<Outcome>}
 */
async function travel(site, steps, { patienceMs = PATIENCE_MS, hasFinalCheck = true, trace = () => {} } = {}) {
  const world = new World(site, trace)
  const settle = settler(world, patienceMs)
  const finish = () => playToTheEnd(world, settle, patienceMs)
  const taken = []
  let finding
  let isPastLastStep = false
  try {
    // A script without a pack must not depend on the previous journey.
    if (steps[0]?.[0] !== 'activate') await ACTIONS.activate(world, 'builtin-calm')
    for (const step of steps) {
      const [action, ...args] = step
      const connections = () => world.players.reduce((sum, player) => sum + player.connections, 0)
      const before = connections()
      trace('step', step.join(' '))
      world.beginStep()
      taken.push(step)
      const result = action === 'finish' ? await finish() : await ACTIONS[action](world, ...args)
      if (result === false && connections() === before) taken.pop()
      else await settle()
    }
    isPastLastStep = true
    if (hasFinalCheck) {
      trace('step', 'everyone plays to the end and queues again')
      await finish()
      await queueAgain(world, settle)
    }
  } catch (error) {
    if (!(error instanceof Finding)) throw error
    finding = error
  } finally {
    trace('step', 'the journey is over')
    await world.clear()
  }
  site.assertNoPanic()
  const battles = world.ledger.battles.filter(({ players }) => players.length > 0).length
  return { finding, taken, isPastLastStep, battles }
}

/**
 * Returns a function that waits until the clients and the server agree. It throws a finding if they do not in time.
 *
 * @param {World} world
 * @param {number} patienceMs
 */
function settler(world, patienceMs) {
  const [entitlements, ratings] = [new Entitlements(), new Ratings()]
  return async () => {
    let truth
    const problem = async () => {
      for (const tab of world.tabs) if (tab.isReconnecting) await tab.reconnect()
      entitlements.grant(world)
      truth = await world.ledger.observe(world)
      const wrong = await wrongPicture(world, truth)
      if (world.failure) throw world.failure
      entitlements.check(world)
      ratings.judge(world)
      return wrong ?? (await ratings.difference(world))
    }
    const finding = await outlasting(problem, patienceMs)
    if (finding) throw finding
    entitlements.revoke(world)
    return truth
  }
}
