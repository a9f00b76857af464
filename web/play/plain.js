// A view, a message or a choice of a game without a look, in words for players.

/** @import { Json } from '../web/game/json.js' */

import { isObject, isTree, SPEAKING } from '../web/game/json.js'
import { words } from './words.js'

/** The keys of a seat's number, and of a list with one value for each seat. A list of booleans is taken for one too. */
const SEAT = /(^| )(seat|winner|loser|player)$/i
const BY_SEAT = /(^| )(seats?|players?|scores?|points|coins|gold|money|bids|hands|hand sizes|lives|health|wins|tricks)$/i

/** `hasShown` and `has_shown` read `Has shown`. @param {string} key */
export function titleOf(key) {
  if (!/^[a-z]\w+$/.test(key)) return key
  const spaced = key.replace(/([a-z\d])([A-Z])/g, '$1 $2').replaceAll('_', ' ')
  return key[0].toUpperCase() + spaced.slice(1).replace(/\b[A-Z](?=[a-z])/g, letter => letter.toLowerCase())
}

/**
 * Returns a value with readable keys, and with the players' names for their seats. Texts stay as they are.
 * @param {Json} value
 * @param {string[]} names
 * @param {string} [key] The readable key of the value.
 * @returns {Json}
 */
export function readable(value, names, key = '') {
  if (value === null || typeof value === 'boolean') return value === null ? '–' : value ? words().yes : words().no
  if (!isTree(value)) return (typeof value === 'number' && SEAT.test(key) && names[value]) || value
  if (isObject(value)) {
    const title = (/** @type {string} */ key) =>
      (SPEAKING.includes(key) && typeof value[key] === 'string') || titleOf(key) in value ? key : titleOf(key)
    return Object.fromEntries(Object.entries(value).map(([key, part]) => [title(key), readable(part, names, titleOf(key))]))
  }
  const parts = value.map(part => readable(part, names))
  const isBySeat = value.length === names.length && (BY_SEAT.test(key) || (key !== '' && value.every(part => typeof part === 'boolean')))
  if (!isBySeat || new Set(names).size < names.length) return parts
  if (parts.some(isTree)) return Object.fromEntries(parts.map((part, seat) => [names[seat], part]))
  return parts.map((part, seat) => `${names[seat]}: ${part}`)
}

/** The same for a choice, in which `{"pass": true}` reads `Pass`. @param {Json} choice @param {string[]} names @returns {Json} */
export function readableChoice(choice, names) {
  const flags = isObject(choice) ? Object.keys(choice).filter(key => choice[key] === true) : []
  const shown = readable(choice, names)
  return isObject(shown) ? { ...shown, ...Object.fromEntries(flags.map(key => [titleOf(key), true])) } : shown
}
