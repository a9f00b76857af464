// What an operator may do. Each action says first what it does to players, and waits for a yes.

import { h, show } from '../web/dom.js'
import { list, prose } from '../web/words.js'
import { ask, byId, Refusal } from './api.js'
import { label, machine, majority } from './cluster.js'
import { nameOf } from './parts.js'
import { app } from './state.js'

/**
 * @typedef {object} Question
 * @property {string} title
 * @property {string[]} means one paragraph each
 * @property {string | null} [warning]
 * @property {string} yes the button's word
 * @property {string} path
 * @property {(text: string, picked: number | null) => object} [body] from the text that was written, and what was picked
 * @property {string} [field] name of the text to write, if one is needed
 * @property {boolean} [mayBeEmpty] whether that text may be empty
 * @property {{name: string, options: [string, number | null][]}} [pick] one of these, the first if nobody picks
 * @property {boolean} [isErasure] it cannot be undone, so the text has to be the button's word; its answer names nobody
 * @property {() => void} [done]
 * @property {(refusal: Refusal, sent: object) => Question | null} [next] the question to ask if the node refuses
 */

/** @param {Question} question */
function confirm({ title, means, warning, yes, path, body = () => ({}), field, mayBeEmpty, pick, isErasure, done, next }) {
  const trouble = h('p', { class: 'trouble', role: 'alert' })
  const text = /** @type {HTMLTextAreaElement} */ (
    h(isErasure ? 'input' : 'textarea', { rows: 3, autocomplete: 'off', required: !mayBeEmpty, maxlength: 2000, id: 'written' })
  )
  const picked = /** @type {HTMLSelectElement} */ (
    h(
      'select',
      { id: 'picked' },
      pick?.options.map(([name], at) => h('option', { value: at }, name)),
    )
  )
  const act = /** @type {HTMLButtonElement} */ (h('button', { class: warning ? 'first danger' : 'first' }, yes))
  const dialog = /** @type {HTMLDialogElement} */ (
    h(
      'dialog',
      { class: 'card', 'aria-labelledby': 'question' },
      h(
        'form',
        { method: 'dialog', onsubmit: event => (event.preventDefault(), send()) },
        h('h2', { id: 'question' }, title),
        means.map(sentence => h('p', null, prose(sentence))),
        warning && h('p', { class: 'warning' }, warning),
        field && [h('label', { for: 'written' }, field), text],
        pick && [h('label', { for: 'picked' }, pick.name), picked],
        trouble,
        h('div', { class: 'buttons' }, h('button', { type: 'button', onclick: () => dialog.close() }, 'Cancel'), act),
      ),
    )
  )
  const send = async () => {
    if (isErasure && text.value.trim().toLowerCase() !== yes.toLowerCase()) return show(trouble, `${field}.`)
    act.disabled = true
    const sent = body(text.value, pick?.options[picked.selectedIndex][1] ?? null)
    try {
      const { message } = await ask(path, { body: sent })
      dialog.close()
      done?.()
      tell(message, !isErasure)
      app.refresh()
    } catch (error) {
      const isRefused = error instanceof Refusal
      const question = isRefused && next?.(error, sent)
      if (question) {
        dialog.close()
        dialog.remove()
        confirm(question)
        return
      }
      show(
        trouble,
        isRefused ? error.message : 'The server did not respond, but the action may have succeeded. Check the result before you retry.',
      )
      act.disabled = false
    }
  }
  dialog.addEventListener('close', () => dialog.remove())
  document.body.append(dialog)
  dialog.showModal()
}

/** @type {ReturnType<typeof setTimeout> | undefined} */
let fading

const told = /** @type {HTMLElement} */ (document.getElementById('told'))

/** Says for some seconds what was done. @param {string} message @param {boolean} mayName whether it may have a player's name */
function tell(message, mayName) {
  show(told, h('p', { class: 'card', 'data-may-name': mayName }, message))
  clearTimeout(fading)
  fading = setTimeout(() => show(told), 8_000)
}

export const closeQuestion = () => document.querySelector('dialog')?.close()

export const forgetTold = () => told.querySelector('[data-may-name]')?.remove()

/** @param {import('./types.js').ClusterNode} node */
export function giveLead(node) {
  confirm({
    title: `Transfer leadership to ${label(node)}?`,
    means: ['Battles pause briefly. No player is disconnected.'],
    yes: 'Transfer leadership',
    path: 'leader',
    body: () => ({ to: node.node }),
  })
}

/** @param {import('./types.js').ClusterNode} node */
export function drain(node) {
  const overview = /** @type {import('./types.js').Overview} */ (app.overview)
  const leaving = overview.nodes.filter(({ state }) => state === 'draining').map(({ node }) => node)
  const { voters, here, spare } = majority(overview, [node.node, ...leaving])
  const isLast = overview.nodes.length === 1
  const warning = isLast
    ? 'This is the only node. Draining it takes the game offline.'
    : `The cluster will lose quorum and all battles will pause: only ${here} of ${voters} voters will remain.`
  confirm({
    title: `Drain ${label(node)}?`,
    means: [
      isLast
        ? 'Its players are disconnected and its process exits.'
        : 'Each of its players reconnects once, to another node. Then its process exits.',
      `To bring it back, start it on ${machine(node)}.`,
      ...(node.node === app.me?.node && !isLast ? ['This node serves this page. Use another node’s console afterwards.'] : []),
    ],
    warning: node.role !== 'learner' && spare < 0 ? warning : null,
    yes: `Drain node ${node.node}`,
    path: `nodes/${node.node}/drain`,
  })
}

/** @param {string} playerId @param {string} name */
export function kick(playerId, name) {
  confirm({
    title: `Disconnect ${name || playerId}?`,
    means: [
      'All of this player’s connections are closed. Their client does not reconnect automatically.',
      'The player can connect again: their tokens stay valid, and a running battle waits for them as after any lost connection.',
    ],
    field: 'Reason (optional)',
    mayBeEmpty: true,
    yes: 'Disconnect',
    path: `players/${encodeURIComponent(byId(playerId))}/kick`,
    body: reason => ({ reason }),
  })
}

const DAY_S = 86_400

/** @param {string} playerId @param {string} name */
export function ban(playerId, name) {
  confirm({
    title: `Ban ${name || playerId}?`,
    means: [
      'The player is disconnected, forfeits any running battle, and cannot log in or connect until the ban ends.',
      'The reason is sent to their client.',
    ],
    field: 'Reason',
    pick: {
      name: 'Duration',
      options: [
        ['1 day', DAY_S],
        ['1 week', 7 * DAY_S],
        ['30 days', 30 * DAY_S],
        ['until lifted', null],
      ],
    },
    yes: 'Ban',
    path: 'bans/put',
    body: (reason, seconds) => ({ player: byId(playerId), reason, seconds, keepLonger: true }),
    next: ({ code, message }, sent) =>
      code === 'BAN_IS_LONGER'
        ? {
            title: `Shorten the ban on ${name || playerId}?`,
            means: ['The player can play again as soon as the new ban ends.'],
            warning: message,
            yes: 'Shorten the ban',
            path: 'bans/put',
            body: () => ({ ...sent, keepLonger: false }),
          }
        : null,
  })
}

/** @param {string} playerId @param {string} name */
export function liftBan(playerId, name) {
  confirm({
    title: `Lift the ban on ${name || playerId}?`,
    means: ['The player can play again immediately.'],
    yes: 'Lift the ban',
    path: 'bans/lift',
    body: () => ({ player: byId(playerId) }),
  })
}

/** @param {string} playerId @param {string} name @param {() => void} done */
export function erase(playerId, name, done) {
  confirm({
    title: `Erase ${name || playerId}?`,
    means: [
      'The player is locked out, and forfeits any running battle. Their account, email address, statistics and ratings are deleted.',
      'Their battles stay in the lists of their opponents, without a name or messages. A ban stays in force.',
      'The state of a battle that others play on can keep the name until it ends. `serverv2 erasure finish` aborts such battles.',
      `To keep a copy of their data, first run \`serverv2 player export --id ${playerId}\`.`,
    ],
    warning: 'This cannot be undone.',
    field: 'Type “erase” to confirm',
    isErasure: true,
    yes: 'Erase',
    path: `players/${encodeURIComponent(byId(playerId))}/erase`,
    done,
  })
}

/** @param {import('./types.js').Room} room */
export function closeRoom(room) {
  confirm({
    title: `Close the room of ${list(room.players.map(nameOf))}?`,
    means: [
      'The battle ends immediately, without a winner. Its players can queue again.',
      'Its report will have no moves, so read them first.',
    ],
    yes: 'Close the room',
    path: `rooms/${encodeURIComponent(room.roomId)}/close`,
  })
}

/** @param {{game: string, matchId: string}} match */
export function removeMatch({ game, matchId }) {
  confirm({
    title: `Remove the match ${matchId}?`,
    means: ['Its players’ names, its state and its moves are deleted.'],
    warning: 'This cannot be undone.',
    yes: 'Remove the match',
    path: 'matches/remove',
    body: () => ({ game, matchId }),
  })
}

/**
 * @param {string} whom
 * @param {'all' | {player: string} | {room: string}} to
 */
export function announce(whom, to) {
  confirm({
    title: `Send an announcement to ${whom}`,
    means: ['Clients receive it as an `announcement` event. Players see it only if their client displays that event.'],
    field: 'Text',
    yes: 'Send',
    path: 'announce',
    body: text => ({ to, event: 'announcement', data: { text } }),
  })
}
