// Battles that run, those that have just ended, and the reports of all.

import { h } from '../web/dom.js'
import { count, number, span, time } from '../web/words.js'
import { ask } from './api.js'
import { gameColumn, gameFilter, gameQuery, ofChosenGame } from './games.js'
import { choice, nameOf, nothing, player, state, table } from './parts.js'
import { app, since } from './state.js'
import { endReason } from './tell.js'

/** @typedef {import('./types.js').Room} Room */
/** @typedef {import('./types.js').BattleRow} BattleRow */

const PAGE = 50

/** @type {[string, string][]} */
const KINDS = [
  ['#/rooms', 'Running'],
  ['#/ended', 'Recently ended'],
  ['#/battles', 'Reports'],
]

/** @param {string} chosen @param {{game: string}[]} rows */
const top = (chosen, rows) =>
  h('header', { class: 'head' }, h('h1', null, 'Battles'), gameFilter(rows), choice('Battle filter', KINDS, chosen))

const wanted = () => (app.game ? `battles of ${app.game}` : 'battles')

/** @param {string} _ @param {AbortSignal} signal */
export async function running(_, signal) {
  /** @type {{total: number, rooms: Room[]}} */
  const { total, rooms } = await ask(`rooms?state=live&${gameQuery()}`, { signal })
  const inTrouble = rooms.filter(({ players }) =>
    players.some(seat => seat.state === 'lost' || (seat.state === 'gone' && players.length <= 2)),
  )
  const rest = rooms.filter(room => !inTrouble.includes(room))
  return () => [
    top('#/rooms', rooms),
    rooms.length === 0
      ? nothing(`No ${wanted()} are running.`, 'A room opens when players are matched.')
      : [
          h(
            'p',
            { class: 'soft' },
            count(total, 'room'),
            total > rooms.length && `; showing ${rooms.length}`,
            inTrouble.length > 0 && `; ${count(inTrouble.length, 'is waiting', 'are waiting')} for a player`,
            '.',
          ),
          table(
            'Running battles',
            [
              { name: 'Players', kind: 'first', cell: room => h('a', { href: `#/rooms/${room.roomId}` }, versus(room.players)) },
              ...gameColumn(rooms),
              { name: 'State', kind: 'wide', cell: presence },
              { name: 'Duration', kind: 'number', cell: room => span(since(room.startedAt)) },
              { name: 'Inputs', kind: 'number', cell: room => number(room.inputs) },
              { name: 'Coordinator', kind: 'number', cell: room => `node ${room.home}` },
            ],
            [...inTrouble, ...rest],
            room => room.roomId,
          ),
        ],
  ]
}

/** @param {string} _ @param {AbortSignal} signal */
export async function ended(_, signal) {
  /** @type {{total: number, rooms: Room[]}} */
  const { total, rooms } = await ask(`rooms?state=ended&${gameQuery()}`, { signal })
  return () => [
    top('#/ended', rooms),
    rooms.length === 0
      ? nothing(`No ${wanted()} have ended recently.`, 'Older battles are listed under Reports.')
      : [
          total > rooms.length && h('p', { class: 'soft' }, `${number(total)} rooms; showing ${rooms.length}.`),
          table(
            'Recently ended battles',
            [
              { name: 'Players', kind: 'first', cell: room => h('a', { href: `#/rooms/${room.roomId}` }, versus(room.players)) },
              ...gameColumn(rooms),
              { name: 'Result', kind: 'wide', cell: room => outcome(room.players, room.end) },
              { name: 'Started', kind: 'number', cell: room => time(room.startedAt) },
              { name: 'Inputs', kind: 'number', cell: room => number(room.inputs) },
            ],
            rooms,
            room => room.roomId,
          ),
        ],
  ]
}

/** @param {string} page counted from 0 @param {AbortSignal} signal */
export async function reports(page, signal) {
  const offset = (Number(page) || 0) * PAGE
  /** @type {{total: number, battles: BattleRow[]}} */
  const { total, battles } = await ask(`battles?offset=${offset}&limit=${PAGE}`, { signal })
  const shown = ofChosenGame(battles)
  return () => [
    top('#/battles', battles),
    battles.length === 0
      ? nothing('No reports.', 'Each battle produces a report, unless reports are disabled.')
      : [
          shown.length === 0
            ? nothing(`This page has no ${wanted()}.`)
            : table(
                'Battle reports',
                [
                  {
                    name: 'Players',
                    kind: 'first',
                    cell: battle => h('a', { href: `#/battles/of/${battle.battleId}` }, versus(battle.players)),
                  },
                  ...gameColumn(battles),
                  {
                    name: 'Result',
                    kind: 'wide',
                    cell: battle => (battle.endedAt ? outcome(battle.players, battle) : state('good', 'running')),
                  },
                  { name: 'Started', kind: 'number', cell: battle => time(battle.startedAt) },
                  { name: 'Duration', kind: 'number', cell: battle => battle.seconds !== null && span(battle.seconds * 1000) },
                ],
                shown,
                battle => battle.battleId,
              ),
          pages(offset, total),
        ],
  ]
}

/** @param {number} offset @param {number} total */
function pages(offset, total) {
  const page = offset / PAGE
  return h(
    'nav',
    { class: 'pages', 'aria-label': 'Pages' },
    page > 0 && h('a', { href: `#/battles/${page - 1}` }, '← Newer'),
    h('span', { class: 'soft' }, `${number(offset + 1)} to ${number(Math.min(offset + PAGE, total))} of ${number(total)}`),
    offset + PAGE < total && h('a', { href: `#/battles/${page + 1}` }, 'Older →'),
  )
}

/** @param {{playerId: string, playerName: string}[]} players */
export const versus = players =>
  players.map((it, at) => [at > 0 && h('span', { class: 'soft' }, at + 1 < players.length ? ', ' : ' and '), h('bdi', null, nameOf(it))])

/** Who is there. @param {Room} room */
export function presence(room) {
  const away = room.players.filter(seat => seat.state !== 'here')
  if (away.length === 0) return h('span', { class: 'soft' }, room.state === 'waiting' ? 'About to start' : 'All players connected')
  return away.map((seat, at) => [
    at > 0 && ', ',
    state(
      // Being away from a correspondence battle is normal.
      seat.state === 'away' ? 'off' : 'warn',
      h('bdi', null, nameOf(seat)),
      seat.state === 'gone' ? ' has left' : seat.state === 'away' ? ' is away' : ' is disconnected',
      seat.state === 'lost' && seat.graceMs !== null && `, ${span(seat.graceMs)} left to reconnect`,
    ),
  ])
}

/** @type {Record<string, string>} */
const STATUSES = { no_show: 'never came', left: 'left', timed_out: 'ran out of time', banned: 'was banned' }

/** @param {{playerId: string, playerName: string}[]} players @param {import('./types.js').End | null} end */
export function outcome(players, end) {
  const { winner, reason, places, seats = [] } = end ?? {}
  const names = players.map(nameOf)
  const absent = seats.map(({ status }, seat) => STATUSES[status] && `\u2068${names[seat]}\u2069 ${STATUSES[status]}`)
  const namesBan = reason === 'banned' && seats.some(({ status }) => status === 'banned')
  const why = [reason && !namesBan && endReason(reason), ...absent].filter(Boolean).join('; ')
  const name = names[players.findIndex(player => player.playerId === winner)]
  const ranked = places?.map((it, seat) => ({ ...it, name: names[seat] })).sort((one, other) => one.place - other.place)
  if (ranked)
    return [
      ranked.map((it, at) => [at > 0 && ', ', `${it.place}. `, h('bdi', null, it.name || it.playerId), ` (${it.result})`]),
      why && h('span', { class: 'soft' }, `; ${why}`),
    ]
  return winner
    ? [h('bdi', null, name ?? winner), ' won', why && h('span', { class: 'soft' }, `, ${why}`)]
    : ['No winner', why && h('span', { class: 'soft' }, `, ${why}`)]
}

/** Links to the players. @param {{playerId: string, playerName: string}[]} players */
export const links = players =>
  players.map(({ playerId, playerName }, at) => [
    at > 0 && h('span', { class: 'soft' }, at + 1 < players.length ? ', ' : ' and '),
    player(playerId, playerName),
  ])
