// A view, a message or a choice of a game without a look, in words for players: people as people, and numbers as numbers.

/** @import { Json } from './json.js' */

import { isObject, isTree, SPEAKING } from './json.js'

const ROLE = '(seat|player|winner|loser|dealer|leader|owner|attacker|defender|bidder|opponent|partner|target|victim)'
const WHICH = '((current|active|next|last|first|starting|previous|other|own|my|your|winning|round|trick|target|from|to|by) )?'
/** Verbs after which "by" names an amount. */
const CHANGE = '(raise|increase|decrease|reduce|lower|multipl|divide|advance|move|shift|rotate|turn|step|jump|grow|lead|ahead|behind)'
/** The titles of a seat's number. "Cards per player" and "Raise by" are none. */
const SEAT = new RegExp(`^(${WHICH}${ROLE}( id)?|you|who|whose turn|to move|from|to|against|by|(?!${CHANGE})\\w+ by)$`, 'i')
/** The titles of a list of seats. */
const SEATS = new RegExp(`^(${WHICH}${ROLE}|\\w+ (player|seat))s$`, 'i')
/** The titles of a list with one value for each seat. A list of booleans is taken for one too. */
const BY_SEAT = /(^| )(seats?|players?|scores?|points|coins|gold|money|bids|hands|hand sizes|lives|health|wins|tricks)$/i

/** `hasShown` and `has_shown` read `Has shown`. @param {string} key */
export function titleOf(key) {
  if (!/^[a-z]\w+$/.test(key)) return key
  const spaced = key.replace(/([a-z\d])([A-Z])/g, '$1 $2').replaceAll('_', ' ')
  return key[0].toUpperCase() + spaced.slice(1).replace(/\b[A-Z](?=[a-z])/g, letter => letter.toLowerCase())
}

/** boardgame.io writes a seat as `"0"`. @param {Json} value */
const numberIn = value => (typeof value === 'string' && /^\d+$/.test(value) ? Number(value) : value)

/** The words for the values of one battle. */
export class Plain {
  #words
  /** @type {{ id: string, name: string }[]} */
  #players = []
  /** The titles that would be those of seats, but have had other numbers, as `to` has for a square. @type {Set<string>} */
  #numbers = new Set()
  /** The values that `learn` has read. @type {WeakSet<object>} */
  #seen = new WeakSet()

  /** @param {() => { yes: string, no: string }} words */
  constructor(words) {
    this.#words = words
  }

  /**
   * Notes the players, and which numbers are no seats.
   * @param {{ players: readonly { id: string, name: string }[], view?: unknown, choices: unknown, optional: unknown, messages: readonly { data?: unknown }[] }} status
   */
  learn({ players, view, choices, optional, messages }) {
    this.#players = [...players]
    if (players.length === 0) return
    for (const value of /** @type {Json[]} */ ([view, choices, optional, ...messages.map(({ data }) => data)])) {
      if (!isTree(value) || this.#seen.has(value)) continue
      this.#seen.add(value)
      this.#findNumbers(value)
    }
  }

  /** @param {Json} value */
  #findNumbers(value) {
    if (!isTree(value)) return
    for (const [key, part] of Object.entries(value)) {
      this.#findNumbers(part)
      const number = numberIn(part)
      // Many games write -1 for nobody.
      if (typeof number !== 'number' || number === -1 || this.#players[number] || !SEAT.test(titleOf(key))) continue
      // A move has both.
      for (const title of key === 'from' || key === 'to' ? ['From', 'To'] : [titleOf(key)]) this.#numbers.add(title)
    }
  }

  /**
   * Returns a value with readable keys, and with the players' names for their seats and IDs. Other texts stay as they are.
   * @param {Json} value
   * @param {string} [title] The readable key of the value.
   * @returns {Json}
   */
  value(value, title = '') {
    const players = this.#players
    if (value === null || typeof value === 'boolean') return value === null ? '–' : this.#words()[value ? 'yes' : 'no']
    const seat = numberIn(value)
    if (typeof seat === 'number' && SEAT.test(title) && !this.#numbers.has(title) && players[seat]) return players[seat].name
    if (typeof value === 'string') return players.find(({ id }) => id === value)?.name ?? value
    if (typeof value === 'number') return value
    if (Array.isArray(value)) return this.#list(value, title)
    const shown = (/** @type {string} */ key) =>
      (SPEAKING.includes(key) && typeof value[key] === 'string') || titleOf(key) in value ? key : titleOf(key)
    return Object.fromEntries(Object.entries(value).map(([key, part]) => [shown(key), this.value(part, titleOf(key))]))
  }

  /** @param {Json[]} list @param {string} title @returns {Json} */
  #list(list, title) {
    const names = this.#players.map(({ name }) => name)
    const areSeats = list.every(part => typeof part === 'number' && part in names) && new Set(list).size === list.length
    if (areSeats && SEATS.test(title)) return list.map(seat => names[Number(seat)])
    const parts = list.map(part => this.value(part))
    const isBySeat =
      list.length === names.length && (BY_SEAT.test(title) || (title !== '' && list.every(part => typeof part === 'boolean')))
    if (!isBySeat || new Set(names).size < names.length || parts.every((part, seat) => part === names[seat])) return parts
    if (parts.some(isTree)) return Object.fromEntries(parts.map((part, seat) => [names[seat], part]))
    return parts.map((part, seat) => `${names[seat]}: ${part}`)
  }

  /** The same for a choice, in which `{"pass": true}` reads `Pass`. @param {Json} choice @returns {Json} */
  choice(choice) {
    const flags = isObject(choice) ? Object.keys(choice).filter(key => choice[key] === true) : []
    const shown = this.value(choice)
    return isObject(shown) ? { ...shown, ...Object.fromEntries(flags.map(key => [titleOf(key), true])) } : shown
  }
}
