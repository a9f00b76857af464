// Deploys and plays the example game of the recipes in docs/deploy.md.

import assert from 'node:assert/strict'

import { match, twoPlayers } from '../player.mjs'
import { run } from '../programs.mjs'
import { until } from '../wait.mjs'
import { replace, section } from './manual.mjs'

const GAME = 'words'

/**
 * Runs the `serverv2 deploy` of a section, with another URL.
 * @param {string} heading
 * @param {string} url
 * @param {string} secret
 * @param {...string} flags
 */
export async function deployExample(heading, url, secret, ...flags) {
  const args = replace(/^serverv2 (deploy .*)/m.exec(section(heading))[1], 'http://127.0.0.1:8102', url).split(' ')
  const options = { cwd: new URL('../../..', import.meta.url), env: { DEPLOY_SECRET: secret } }
  assert.match((await run(process.env.SERVERV2_BIN, [...args, ...flags], options)).stdout, new RegExp(`^${GAME}: new`))
}

/** Finds the game on the play page, and plays a battle to its end. @param {...string} urls For each player, or one for both. */
export async function playExample(...urls) {
  for (const url of urls) await until('the game on the play page', async () => (await fetch(`${url}/play/api/game?game=${GAME}`)).ok)
  const players = await twoPlayers(urls, { teams: [null, null], resends: true })
  try {
    for (const player of players) player.team = { game: GAME, team: null }
    await match(players)
    // Both bid one coin, and the buyer passes.
    await Promise.all(players.map(player => player.ready().then(() => player.play(Infinity, ([offer]) => (offer.$form ? 1 : offer)))))
    for (const { end, state } of players) assert.deepEqual([end.reason, state.coins], ['level', [17, 18]])
  } finally {
    for (const player of players) player.close()
  }
}
