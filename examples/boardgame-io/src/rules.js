import { toRules } from 'serverv2-boardgame-io'

import { FourInARow } from './Game.js'

export default toRules(FourInARow, {
  // List the texts or objects that a player must not see, such as the names of the cards in other hands.
  // `serverv2 rules test` and the page /rules/ then search their views for them.
  hidden: ({ G, ctx, playerID }) => [],
})
