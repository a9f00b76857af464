// A user's program: two guests play in a private room while a third watches. Prints what they saw as JSON.

/** @import rules from './rules.mjs' */

import { BattleClient, BattleError, createGuest, isForm } from 'serverv2-client'

/** @param {string} name */
async function connect(name) {
  const url = process.argv[2]
  /** @type {BattleClient<typeof rules>} */
  const client = new BattleClient({ url, ...(await createGuest(url, name)) })
  await client.connect()
  return client
}

const all = [await connect('Ann'), await connect('Bob'), await connect('Cy')]
const [ann, bob, cy] = all
const watching = new Promise(resolve => cy.on('battle', resolve))
const ending = all.map(
  client =>
    new Promise(resolve => {
      client.on('end', ({ winner, reason }) => resolve({ hasBobWon: winner === bob.playerId, reason, word: client.state?.word }))
    }),
)

/** @type {string[]} */
const refusals = []
ann.on('choose', async choices => {
  if (!choices.every(isForm)) throw new Error('expected a form')
  await watching
  for (const word of ['no', 'hello']) {
    try {
      await ann.choose(word)
    } catch (error) {
      if (!(error instanceof BattleError)) throw error
      refusals.push(`${error.code}: ${error.details}`)
    }
  }
})
bob.on('choose', () => bob.choose('echo'))

const { roomCode } = (await ann.createRoom()).config
await bob.joinRoom(roomCode)
await cy.joinRoom(roomCode, { spectator: true })
await bob.setReady()
await ann.startBattle()
console.log(JSON.stringify({ ends: await Promise.all(ending), refusals }))
for (const client of all) client.close()
