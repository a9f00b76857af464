import { toRules } from 'serverv2-boardgame-io'

import { FourInARow } from './Game.js'

export default toRules(FourInARow)
