// What went wrong, with what its author needs to mend it.

import { h } from '../web/dom.js'
import { app, choiceLabel, nameOf } from './state.js'

/** @import { Fault } from './types.js' */

/** @param {(step: number) => void} look Shows a step. */
export function wrong(look) {
  const { scene, lost, refused } = app
  const stopped = scene?.stopped
  return [
    lost !== null &&
      h(
        'div',
        { class: 'notice card warn' },
        h('h2', null, 'The server is not responding'),
        h('p', null, `${lost} This page resumes automatically when the server responds.`),
      ),
    refused !== null && h('div', { class: 'notice card warn' }, h('p', null, refused)),
    scene?.fault && h('div', { id: 'fault', class: 'notice card bad' }, explained(failure(scene.fault), scene.fault)),
    scene?.problems.map(found => problem(found, look)),
    stopped &&
      h(
        'div',
        { class: 'notice card warn' },
        h('h2', null, 'The new rules no longer offer a choice'),
        h(
          'p',
          null,
          `Step ${stopped.step} was ${nameOf(stopped.seat)}: `,
          h('b', null, stopped.choice === null ? 'timeout' : choiceLabel(stopped.choice)),
          '. The replay stopped before that step.',
        ),
        h('p', { class: 'soft' }, stopped.why),
      ),
  ]
}

/** @param {Fault} fault */
const failure = ({ step }) => (step === null ? 'The rules can’t be loaded' : step === 0 ? 'The battle can’t start' : `Step ${step} failed`)

/** Something that `rules test` would report. @param {Fault} found @param {(step: number) => void} look */
function problem(found, look) {
  const { step } = found
  const when = step === null ? '' : step === 0 ? ' at the start' : ` at step ${step}`
  return h(
    'div',
    { class: 'problem notice card bad' },
    explained(`“rules test” would fail${when}`, found),
    step !== null && h('button', { type: 'button', class: 'quiet', onclick: () => look(step) }, 'Show that step'),
  )
}

/** An error with its place in the source. @param {string} when @param {Pick<Fault, 'message'> & Partial<Fault>} fault */
export function explained(when, { message, details = [], where, stack = [], excerpt }) {
  const [, line, column] = /:(\d+)(?::(\d+))?$/.exec(where ?? '') ?? []
  return [
    h('p', { class: 'small' }, when, where && [': ', h('code', null, where)]),
    h('h2', null, message),
    details.length > 0 && h('pre', { class: 'details' }, details.join('\n')),
    excerpt &&
      h(
        'pre',
        { class: 'excerpt' },
        excerpt.map(({ line: number, text }) =>
          h(
            'div',
            { class: number === Number(line) ? 'here' : '' },
            h('span', { class: 'step' }, number),
            number === Number(line) ? pointed(text, Number(column)) : text || ' ',
          ),
        ),
      ),
    stack.length > 1 && h('details', null, h('summary', null, 'Stack trace'), h('pre', null, stack.join('\n'))),
  ]
}

/** A line in which the word at this column is marked. @param {string} text @param {number} column */
function pointed(text, column) {
  if (!(column > 0)) return text
  const rest = text.slice(column - 1)
  const word = /^[\w$]+|^./.exec(rest)?.[0] ?? ''
  return [text.slice(0, column - 1), h('mark', null, word), rest.slice(word.length)]
}
