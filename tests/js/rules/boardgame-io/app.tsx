// A studio's own React app. Its types are checked, and it is played.

import { StrictMode } from 'react'
import { createRoot } from 'react-dom/client'
import { toRules } from 'serverv2-boardgame-io'
import { useBattle, useBoardProps } from 'serverv2-boardgame-io/react'
import { BattleClient, createGuest } from 'serverv2-client'

import { Board, game } from './tally'

const rules = toRules(game)

function App({ client }: { client: BattleClient<typeof rules> }) {
  const { view, result } = useBattle(client)
  const props = useBoardProps(client)
  // @ts-expect-error: the view has the game's type.
  void view?.G?.missing
  // @ts-expect-error: so have the props.
  void props?.G.missing
  return (
    <>
      {props && <Board {...props} />}
      <output>{result ? `Over at ${view?.G.count}` : props?.refusal}</output>
    </>
  )
}

export async function start(url: string) {
  const client = new BattleClient<typeof rules>({ url, ...(await createGuest(url)) })
  createRoot(document.body.appendChild(document.createElement('div'))).render(<StrictMode><App client={client} /></StrictMode>)
  await client.connect()
  await client.join()
}
