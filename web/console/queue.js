// Who waits for an opponent, how long already, and why.

import { h } from '../web/dom.js'
import { count, number, span } from '../web/words.js'
import { ask } from './api.js'
import { gameColumn, gameFilter, gameQuery } from './games.js'
import { nothing, player, state, table } from './parts.js'
import { app } from './state.js'

/** A ticket as old as this fills its bar. */
const LONG_MS = 60_000

/** @param {string} _ @param {AbortSignal} signal */
export async function queue(_, signal) {
  /** @type {{total: number, tickets: import('./types.js').Ticket[]}} */
  const { total, tickets } = await ask(`queue?${gameQuery()}`, { signal })
  return () => [
    h('header', { class: 'head' }, h('h1', null, 'Queue'), gameFilter(tickets)),
    tickets.length === 0
      ? nothing(
          app.game ? `The queue of ${app.game} is empty.` : 'The queue is empty.',
          'Players who are looking for an opponent appear here until they are matched.',
        )
      : [
          h(
            'p',
            { class: 'soft' },
            `${count(total, 'player is waiting', 'players are waiting')}${total > tickets.length ? `; showing the ${number(tickets.length)} who have waited longest` : ''}.`,
          ),
          table(
            'Queue',
            [
              { name: 'Wait time', kind: 'first', cell: ticket => [h('b', null, span(ticket.waitedMs)), age(ticket.waitedMs)] },
              { name: 'Player', cell: ticket => player(ticket.playerId, ticket.playerName) },
              ...gameColumn(tickets),
              { name: 'Rule set', cell: ticket => ticket.ruleSetId ?? h('span', { class: 'soft' }, '–') },
              { name: 'Rating', kind: 'number', cell: ticket => ticket.rating !== null && number(ticket.rating) },
              { name: 'Reason', kind: 'wide', cell: ticket => state(ticket.state === 'suspended' ? 'warn' : 'off', ticket.why) },
              { name: 'Node', kind: 'number', cell: ticket => ticket.node ?? h('span', { class: 'soft' }, '–') },
            ],
            tickets,
            ticket => ticket.sessionId,
          ),
        ],
  ]
}

/** @param {number} waitedMs */
const age = waitedMs =>
  h(
    'span',
    { class: `meter ${waitedMs >= LONG_MS ? 'warn' : ''}`, 'aria-hidden': true },
    h('span', { style: `width:${Math.min(100, (100 * waitedMs) / LONG_MS).toFixed(0)}%` }),
  )
