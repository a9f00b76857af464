// The steps of the battle, any of which can be looked at, and what the rules wrote to the console.

import { h } from '../web/dom.js'
import { short } from '../web/game/json.js'
import { app, choiceLabel, nameOf, shownStep } from './state.js'

/** @import { Step } from './types.js' */

/** Of a longer battle the steps around the shown one are there. */
const STEPS_MAX = 200
const LINES_MAX = 200

/** What happened, in a line. @param {Step | undefined} step */
export function tellStep(step) {
  if (!step || step.kind === 'start' || step.seat === null) return 'Start'
  return `${nameOf(step.seat)}: ${step.kind === 'timeout' ? 'timeout' : choiceLabel(step.choice ?? null)}`
}

/** @param {(step: number) => void} look */
export function timeline(look) {
  const { steps } = /** @type {import('./types.js').Scene} */ (app.scene)
  const shown = shownStep()
  const from = Math.max(0, Math.min(shown - STEPS_MAX / 2, steps.length - STEPS_MAX))
  return h(
    'ol',
    { id: 'steps', start: from },
    steps.slice(from, from + STEPS_MAX).map((step, index) => {
      const at = from + index
      const text = tellStep(step)
      const attributes = {
        type: 'button',
        class: `seat-${step.seat ?? 'none'} ${at > shown ? 'later' : ''}`,
        'aria-current': at === shown && 'step',
        title: `Step ${at}: ${text}`,
        onclick: () => look(at),
      }
      return h('li', null, h('button', attributes, h('span', { class: 'step' }, at), ' ', short(text, 32)))
    }),
  )
}

/** What the rules wrote up to the shown step, the newest first. The last step may have failed behind it. */
export function printed() {
  const shown = shownStep()
  const { steps = [], fault } = app.scene ?? {}
  const logs = steps.slice(0, shown + 1).map(({ log }, number) => ({ number, log }))
  if (fault && app.at === null) logs.push({ number: fault.step ?? 0, log: fault.log })
  const lines = logs.flatMap(({ number, log }) => log.map(text => ({ number, text })))
  return lines
    .slice(-LINES_MAX)
    .reverse()
    .map(({ number, text }) =>
      h(
        'div',
        { class: number === shown ? '' : 'past' },
        h('span', { class: 'step', title: `Step ${number}` }, number),
        h('span', null, text),
      ),
    )
}
