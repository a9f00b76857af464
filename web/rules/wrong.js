// What went wrong, with what its author needs to mend it.

import { h } from '../web/dom.js'
import { app, choiceLabel, nameOf } from './state.js'

/** @import { Fault } from './types.js' */

export function wrong() {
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
    scene?.fault && fault(scene.fault),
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
    refused !== null && h('div', { class: 'notice card warn' }, h('p', null, refused)),
  ]
}

/** @param {Fault} fault */
function fault({ message, where, stack, excerpt, step }) {
  const [, line, column] = /:(\d+)(?::(\d+))?$/.exec(where ?? '') ?? []
  const when = step === null ? 'The rules can’t be loaded' : step === 0 ? 'The battle can’t start' : `Step ${step} failed`
  return h(
    'div',
    { id: 'fault', class: 'notice card bad' },
    h('p', { class: 'small' }, when, where && [': ', h('code', null, where)]),
    h('h2', null, message),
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
  )
}

/** A line in which the word at this column is marked. @param {string} text @param {number} column */
function pointed(text, column) {
  if (!(column > 0)) return text
  const rest = text.slice(column - 1)
  const word = /^[\w$]+|^./.exec(rest)?.[0] ?? ''
  return [text.slice(0, column - 1), h('mark', null, word), rest.slice(word.length)]
}
