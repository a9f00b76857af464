// Shrinks a failing script by removing steps for as long as the same check fails.

import { CAST, ownerOf } from './cast.mjs'

/** @typedef {import('./script.mjs').Step} Step */

/**
 * @param {Step[]} steps
 * @param {(steps: Step[]) => Promise<Step[] | undefined>} fails returns the steps that it took, if they still fail
 * @param {number} budgetMs
 * @returns {Promise<Step[]>} the shortest failing script that was found in that time
 */
export async function shrink(steps, fails, budgetMs) {
  const deadline = performance.now() + budgetMs
  const tried = new Set()
  let best = steps
  const keepOnly = async wanted => {
    const candidate = best.filter(wanted)
    const key = candidate.join(';')
    if (candidate.length === best.length || tried.has(key) || performance.now() > deadline) return false
    tried.add(key)
    const taken = await fails(candidate)
    if (taken) best = taken
    return taken !== undefined
  }
  // Most of a journey is usually irrelevant: earlier scenes, other players, and slow steps.
  for (const count of [6, 12, 24]) if (await keepOnly((_, at) => at === 0 || at >= best.length - count)) break
  await keepOnly(([action]) => !['kill', 'terminate', 'drain', 'crash', 'restart', 'wait', 'finish'].includes(action))
  for (const name of Object.keys(CAST)) await keepOnly(([, tab = '']) => ownerOf(tab) !== name)
  for (let size = Math.max(1, best.length >> 2); ; size = Math.max(1, size >> 1)) {
    const before = best.length
    for (let end = best.length; end > 0; end = Math.min(end - size, best.length)) {
      await keepOnly((_, at) => at < end - size || at >= end)
    }
    if (size === 1 && best.length === before) return best
  }
}
