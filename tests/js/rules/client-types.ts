// Checked by tsc, never run: the client derives the types of forms, choices and teams from the rules.

import { type BattleClient, isForm, ratings } from '../../../web/client/client.js'

const auction = {
  start: (_players: [{ team: null }, { team: null }]) => ({ bids: [] as number[] }),
  choices: (_state: unknown, _seat: number) => [{ $form: { type: 'integer', minimum: 1 } }, { pass: true }],
  optional: (_state: unknown, _seat: number) => ['wave' as const],
  choose(_state: unknown, _seat: number, _choice: number | { pass: boolean }, _tell: () => void) {},
}

export async function bid(client: BattleClient<typeof auction>) {
  client.on('choose', async choices => {
    for (const choice of choices) await client.choose(isForm(choice) ? (choice.$form.minimum ?? 0) : choice)
    // @ts-expect-error: a form is not a choice.
    await client.choose(choices[0])
    // @ts-expect-error: a bid is a number.
    await client.choose('all in')
  })
  for (const choice of client.status.optional) await client.chooseOptional(choice)
  // @ts-expect-error: a bid is not optional.
  await client.chooseOptional(1)
  await client.correspondence.open((await client.correspondence.accept((await client.correspondence.invite()).invitation)).roomId)
  await client.join()
  await client.setReady()
  await client.startBattle()
}

export async function rate(client: BattleClient) {
  // @ts-expect-error: the built-in game has teams.
  await client.setReady()
  const [{ elo_rating }] = await ratings('', client.playerId)
  return elo_rating + (client.clock?.turn ?? 0) + (await client.createRoom()).players.length
}
