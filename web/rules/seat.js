// One player: whether he is asked, what he may choose, what he was told and what he sees.

import { h } from '../web/dom.js'
import { count } from '../web/words.js'
import { isTree, label, same, short } from '../web/game/json.js'
import { allSeats, app, ranked, asOptional, comparison, forms, movesAt, nameOf, offersAt, optionalForms, shownStep } from './state.js'
import { row, tree } from '../web/game/tree.js'

/** @import { Child } from '../web/dom.js' */
/** @import { Json, Seat } from './types.js' */

/** With more choices there is a field to look for one. */
const FILTER_FROM = 13
const CHOICES_MAX = 100
/** Messages are shown of so many steps. */
const TELLING_MAX = 30
/** A longer message is a tree. */
const MESSAGE_CHARS = 120

/** The seat for which the digits choose: the first that is asked. @returns {Seat | undefined} */
export const asked = () => allSeats().find(seat => movesAt(seat) > 0)

/** What this player may choose, and is looked for. @param {Seat} seat */
export function offered(seat) {
  const { choices } = offersAt(seat)
  const wanted = (app.filters[seat] ?? '').toLowerCase().split(/\s+/)
  return choices
    .map(choice => ({ choice, text: label(choice) }))
    .filter(({ text }) => wanted.every(part => text.toLowerCase().includes(part)))
}

/**
 * @param {Seat} seat
 * @param {{choose: (seat: Seat, choice: Json) => void, timeout: (seat: Seat) => void}} act
 */
export function player(seat, act) {
  const moment = app.moments[shownStep()]
  const isAsked = movesAt(seat) > 0
  return h(
    'section',
    { key: `seat-${seat}`, class: `seat seat-${seat} card ${isAsked ? 'asked' : ''}`, 'aria-labelledby': `name-${seat}` },
    h(
      'header',
      null,
      h('h2', { id: `name-${seat}` }, nameOf(seat)),
      h('span', { class: 'soft small' }, `player ${seat}`),
      h('span', { class: 'stand' }, stand(seat)),
      isAsked &&
        app.at === null &&
        h(
          'button',
          { type: 'button', class: 'quiet', title: 'Continue as if this player had run out of time', onclick: () => act.timeout(seat) },
          'Time out',
        ),
    ),
    h(
      'div',
      { class: 'choices', role: 'group', 'aria-label': `Choices of ${nameOf(seat)}` },
      moment && [choices(seat, act.choose), optionalChoices(seat, act.choose)],
    ),
    h('div', { class: 'told', tabindex: 0, role: 'region', 'aria-label': `Messages to ${nameOf(seat)}` }, messages(seat)),
    moment
      ? h(
          'div',
          { class: 'view', role: 'region', 'aria-label': `View of ${nameOf(seat)}` },
          tree(`seat-${seat}`, moment.seats[seat].view, before(seat, moment.seats[seat].view)),
        )
      : h('div'),
  )
}

/** What the player saw before; at the start nothing is marked. @param {Seat} seat @param {Json} view */
function before(seat, view) {
  const { moment } = comparison()
  return moment ? moment.seats[seat].view : view
}

/** @param {Seat} seat */
function stand(seat) {
  const moment = app.moments[shownStep()]
  if (!moment) return ''
  const { end } = moment
  if (end) {
    const { winners, places } = ranked(end)
    if (winners.length === 0 && !end.winners) return end.reason === 'undecided' ? '' : 'draw'
    return winners.includes(seat) ? 'has won' : places.length > 2 ? `has place ${places[seat]}` : 'has lost'
  }
  return movesAt(seat) > 0 ? 'is choosing' : 'is waiting'
}

/** @param {Seat} seat @param {(seat: Seat, choice: Json) => void} choose @returns {Child} */
function choices(seat, choose) {
  const step = shownStep()
  const { choices: all, forms: schemas } = offersAt(seat)
  const fields = forms[seat].draw(schemas, value => choose(seat, value))
  if (all.length === 0) return fields
  const found = offered(seat)
  const hasKeys = asked() === seat
  const next = app.at === null ? undefined : app.scene?.steps[step + 1]
  const isTaken = (/** @type {Json} */ choice) => next?.kind === 'choose' && next.seat === seat && same(next.choice ?? null, choice)
  return [
    fields,
    all.length >= FILTER_FROM && filter(seat, all.length, found.length, choose),
    h(
      'div',
      { class: 'offers' },
      found.slice(0, CHOICES_MAX).map(({ choice, text }, at) => {
        const digit = hasKeys && at < 10 ? String((at + 1) % 10) : null
        return h(
          'button',
          {
            type: 'button',
            class: isTaken(choice) ? 'taken' : '',
            title: isTaken(choice) ? 'Chosen at this step' : JSON.stringify(choice),
            'aria-keyshortcuts': digit,
            onclick: () => choose(seat, choice),
          },
          digit !== null && h('kbd', { 'aria-hidden': true }, digit),
          short(text, 140),
        )
      }),
      found.length > CHOICES_MAX && h('span', { class: 'soft small' }, `and ${found.length - CHOICES_MAX} more`),
      found.length === 0 && h('span', { class: 'soft small' }, 'No matching choices.'),
    ),
  ]
}

/** The choices that a player need not make. @param {Seat} seat @param {(seat: Seat, choice: Json) => void} choose */
function optionalChoices(seat, choose) {
  const { optional, optionalForms: schemas } = offersAt(seat)
  const send = (/** @type {Json} */ value) => choose(seat, asOptional(value))
  const listed = optional
    .slice(0, CHOICES_MAX)
    .map(choice => h('button', { type: 'button', title: JSON.stringify(choice), onclick: () => send(choice) }, short(label(choice), 140)))
  const title = h('p', { class: 'soft small' }, 'Optional')
  return (
    listed.length + schemas.length > 0 &&
    h('div', { key: 'optional', class: 'optional' }, title, optionalForms[seat].draw(schemas, send), h('div', { class: 'offers' }, listed))
  )
}

/** @param {Seat} seat @param {number} all @param {number} found @param {(seat: Seat, choice: Json) => void} choose */
function filter(seat, all, found, choose) {
  /** @param {{target: HTMLInputElement}} event */
  const oninput = ({ target }) => {
    app.filters[seat] = target.value
    app.redraw()
  }
  /** @param {KeyboardEvent} event */
  const onkeydown = event => {
    const [first] = offered(seat)
    if (event.key !== 'Enter' || !first) return
    event.preventDefault()
    choose(seat, first.choice)
  }
  return h(
    'label',
    { key: `filter-${app.turn}`, class: 'filter' },
    h('input', {
      type: 'search',
      placeholder: `Search ${all} choices`,
      'aria-label': `Search the choices of ${nameOf(seat)}`,
      'aria-keyshortcuts': '/',
      autocomplete: 'off',
      oninput,
      onkeydown,
    }),
    h('span', { class: 'soft small', role: 'status' }, found < all && count(found, 'choice')),
  )
}

/** What this viewer was told: the newest step first, and in each step what came first. @param {Seat | 'spectator'} seat */
export function messages(seat) {
  const shown = shownStep()
  const steps = (app.scene?.steps ?? [])
    .slice(0, shown + 1)
    .map(({ messages }, number) => ({ number, told: messages.filter(({ to }) => to === 'all' || to === seat) }))
  const telling = steps.filter(({ told }) => told.length > 0).reverse()
  if (telling.length === 0) return h('p', { class: 'soft small' }, 'No messages yet')
  return [
    telling.slice(0, TELLING_MAX).map(({ number, told }) =>
      h(
        'div',
        { key: number, class: `telling ${number === shown ? '' : 'past'}` },
        h('span', { class: 'step', title: `Step ${number}` }, number),
        h(
          'div',
          null,
          told.map(({ type, data }, at) => message(type, data, `told-${seat}.${number}.${at}`)),
        ),
      ),
    ),
    telling.length > TELLING_MAX && h('p', { class: 'soft small' }, 'Earlier messages are not shown.'),
  ]
}

/** @param {string} type @param {Json} data @param {string} path */
function message(type, data, path) {
  const text = isTree(data) && Object.keys(data).length === 0 ? '' : label(data)
  return text.length > MESSAGE_CHARS
    ? row(type, data, data, path)
    : h('div', { class: 'row' }, h('span', { class: 'key' }, type), ' ', text)
}
