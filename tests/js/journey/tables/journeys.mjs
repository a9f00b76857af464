// Table journeys: players on the npm client start scripted battles of two to eight seats in every way, in several games.

import { join } from 'node:path'

import { startReceiver } from '../../backend.mjs'
import { closeClients } from '../../npm-client.mjs'
import { temporary } from '../../programs.mjs'
import { within } from '../../wait.mjs'
import { Finding } from '../finding.mjs'
import { Site } from '../site.mjs'
import { ABSENCE_MS, outlasting, PATIENCE_MS } from '../timing.mjs'
import { ACTIONS } from './actions.mjs'
import { checkAgreement } from './agreement.mjs'
import { Club } from './club.mjs'
import { EXPECTED, generate } from './generate.mjs'
import { MODES, writePacks } from './packs.mjs'

const SETTINGS = { SPECTATOR_DELAY: '0', BOTS: '8', BOTS_AFTER: '1', BATTLE_REPORT_RETENTION: '1y' }

/** @param {boolean} [hasDays] needs a server with fail points @returns {Promise<import('../report.mjs').Journeys>} */
export async function startTables(hasDays = false) {
  const [skipFile, hooks] = [join(temporary(), 'skip'), await startReceiver()]
  const site = await Site.start(writePacks, { ...SETTINGS, ...hooks.env, ...(hasDays && { FAILPOINTS: `skip=return(${skipFile})` }) })

  async function travel(steps, { patienceMs = 2 * PATIENCE_MS, trace = () => {} } = {}) {
    const [club, taken] = [new Club({ site, hooks, skipFile, patienceMs, trace }), []]
    const take = async step => {
      trace('step', step.join(' '))
      taken.push(step)
      if ((await within('end of the step', ACTIONS[step[0]](club, ...step.slice(1)))) === false) return taken.pop()
      await club.advance()
      const difference = await outlasting(() => checkAgreement(club).catch(error => error), patienceMs)
      if (difference) throw difference
    }
    let finding
    try {
      if (steps[0]?.[0] !== 'replicate') await ACTIONS.replicate(club, MODES[0])
      for (const step of steps) {
        // On a slow host, an absent player would otherwise lose their ticket or their private room.
        const overdue = club.people.filter(it => club.lobbyOf(it) && performance.now() - it.awaySince > ABSENCE_MS / 3)
        for (const next of [...overdue.map(({ name }) => ['back', name]), step]) await take(next)
      }
    } catch (error) {
      finding = error instanceof Finding ? error : new Finding('freedom', taken.at(-1)?.[0], error.message)
    }
    closeClients()
    await club.clear()
    site.assertNoPanic()
    return { finding, taken, battles: club.battles.length, happened: club.happened }
  }

  const stop = () => (hooks.stop(), site.stop())
  return { actions: Object.keys(ACTIONS), expected: hasDays ? [] : EXPECTED, generate: seed => generate(seed, hasDays), travel, stop }
}
