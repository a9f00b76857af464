// The terms of a private battle: the options that its host sets, and the size of a correspondence invitation.

/** @import { PrivateRoom } from '../web/client/protocol.js' */
/** @import { Json } from '../web/game/json.js' */
/** @import { Game, RuleSet } from './game.js' */

import { h, show } from '../web/dom.js'
import { Forms } from '../web/game/form.js'
import { label } from '../web/game/json.js'
import { Plain, titleOf } from '../web/game/plain.js'
import { at } from './dom.js'
import { tab } from './storage.js'
import { redraw } from './store.js'
import { words } from './words.js'

/** @typedef {Record<string, any>} Values */

const forms = new Forms(redraw)
/** The rule set and room that the form was drawn for. */
let drawnFor = ''

/** @param {RuleSet | undefined} ruleSet */
export const seatsOf = ruleSet => ruleSet?.seats ?? { min: 2, max: 2 }

/** The sizes that a correspondence invitation may have. @param {RuleSet} ruleSet */
function sizesOf(ruleSet) {
  const { min, max } = seatsOf(ruleSet)
  return ruleSet.isCorrespondence ? Array.from({ length: max + 1 }, (_, size) => size).slice(Math.max(min, 2)) : []
}

/** The size of the player's next invitation, unless it is the smallest. @param {Game} game @param {RuleSet} ruleSet */
export const chosenSize = (game, ruleSet) =>
  sizesOf(ruleSet)
    .slice(1)
    .find(size => size === Number(tab.get(`size.${game.name}`)))

/** Another version of the game may have other options. @param {Game} game @param {RuleSet} ruleSet */
const keyOf = ({ digest }, { id }) => `options ${digest} ${id}`

/** The options of the player's next private battle, if they have set any. @param {Game} game @param {RuleSet} ruleSet @returns {Values | undefined} */
export const chosenOptions = (game, ruleSet) => JSON.parse(tab.get(keyOf(game, ruleSet)) ?? 'null') ?? undefined

/** Describes each option with its value, or else its default. @param {RuleSet} ruleSet @param {Values | null} [values] */
export function describeOptions({ options = {} }, values) {
  const parts = Object.entries(options).map(
    ([name, schema]) => `${schema.title ?? titleOf(name)}: ${label(new Plain(words).value(values?.[name] ?? schema.default))}`,
  )
  return parts.join(' · ')
}

/** Draws a form that is sent on each change. @param {RuleSet} ruleSet @param {Values | undefined} values @param {(values: Json) => void} send */
function optionsForm({ options = {} }, values, send) {
  const fields = Object.entries(options).map(([name, schema]) => [
    name,
    { title: titleOf(name), ...schema, default: values?.[name] ?? schema.default },
  ])
  const schema = { type: /** @type {const} */ ('object'), properties: Object.fromEntries(fields), required: Object.keys(options) }
  const submit = () => /** @type {HTMLElement | null} */ (at('terms').querySelector('.form > .first'))?.click()
  const onclick = (/** @type {any} */ { target }) => target.closest('button[type=button]') && submit()
  return fields.length > 0 && h('div', { onchange: submit, onclick }, forms.draw([schema], send, words()))
}

/** @param {Game} game @param {RuleSet} ruleSet */
function sizeField(game, ruleSet) {
  const sizes = sizesOf(ruleSet).map(size => h('option', { value: size, selected: size === chosenSize(game, ruleSet) }, size))
  const onchange = (/** @type {any} */ { target }) => tab.set(`size.${game.name}`, target.value)
  return sizes.length > 1 && h('label', { class: 'field' }, h('span', null, words().players), h('select', { id: 'size', onchange }, sizes))
}

/**
 * Draws the terms of the player's room, or of the next one that they open. Only its host can change them.
 * @param {{ game: Game, ruleSet: RuleSet, room?: PrivateRoom }} shown
 * @param {string | undefined} me
 * @param {(options: Values) => void} configure
 */
export function drawTerms({ game, ruleSet, room }, me, configure) {
  const values = room ? room.config.options : chosenOptions(game, ruleSet)
  if (room && room.config.hostPlayerId !== me) return show(at('terms'), h('p', { class: 'soft' }, describeOptions(ruleSet, values)))
  const key = `${keyOf(game, ruleSet)} ${room?.id}`
  if (key !== drawnFor) forms.clear()
  drawnFor = key
  const send = (/** @type {Json} */ options) => {
    tab.set(keyOf(game, ruleSet), JSON.stringify(options))
    if (room) configure(/** @type {Values} */ (options))
  }
  const fields = [!room && sizeField(game, ruleSet), optionsForm(ruleSet, values, send)]
  show(at('terms'), fields.some(Boolean) && h('details', { key, open: Boolean(room) }, h('summary', null, words().terms), fields))
}
