import { toLook } from 'serverv2-boardgame-io/look'

import { Board } from './Board.jsx'

export const title = 'Four in a row'
export const about = 'Take turns to drop a disc. The first line of four wins.'
// The board brings its own styles and its own buttons.
export const theme = false
export const offersOptional = true
// A board that is too large for the window is scaled down.
export const fit = true

export default toLook(Board)
