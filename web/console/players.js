// Players, their connections, and what can be done for or about one.

import { h } from '../web/dom.js'
import { count, number, span, time } from '../web/words.js'
import { announce, ban, erase, kick, liftBan } from './actions.js'
import { ask, byId } from './api.js'
import { gameColumn, gameFilter, gameName, ofChosenGame } from './games.js'
import { button, head, nameOf, nothing, player as link, state, table } from './parts.js'
import { app, mayAct } from './state.js'

/** What is searched for; it stays while other pages are looked at. */
let search = ''
/** @type {ReturnType<typeof setTimeout> | undefined} */
let typing

/** @typedef {{total: number, players: import('./types.js').PlayerRow[]}} Found */

/** Searches for each encoding of a text's accents, which look the same. @param {string} text @param {AbortSignal} signal @returns {Promise<Found>} */
async function find(text, signal) {
  const spellings = [...new Set([text, text.normalize('NFC'), text.normalize('NFD')])]
  /** @type {Found[]} */
  const answers = await Promise.all(spellings.map(it => ask(`players?search=${encodeURIComponent(it)}`, { signal })))
  const rows = answers.flatMap(it => it.players)
  const players = [...new Map(rows.map(row => [row.playerId, row])).values()]
  return { total: answers.reduce((sum, it) => sum + it.total, players.length - rows.length), players }
}

/** @param {string} _ @param {AbortSignal} signal */
export async function players(_, signal) {
  const asked = search.trim()
  /** @type {Found} */
  const { total, players: found } = await (asked ? find(asked, signal) : ask('players', { signal }))
  return () => [
    h(
      'header',
      { class: 'head' },
      h('h1', null, 'Players'),
      h('input', {
        type: 'search',
        value: search,
        maxlength: 300,
        placeholder: 'Search by name or ID',
        'aria-label': 'Search by name or ID',
        oninput: searched,
      }),
    ),
    found.length === 0
      ? asked
        ? nothing(`No player’s name contains “${asked}”.`, 'An ID or an external ID has to be whole.')
        : nothing('No players are connected.')
      : [
          h(
            'p',
            { class: 'soft' },
            asked ? `${count(total, 'player')} found` : `${count(total, 'player')} connected`,
            total > found.length && `; showing ${number(found.length)}`,
            '.',
          ),
          table(
            'Players',
            [
              { name: 'Player', kind: 'first', cell: row => link(row.playerId, row.playerName) },
              { name: 'State', kind: 'bare', cell: row => (row.isOnline ? state('good', 'connected') : state('off', 'disconnected')) },
              { name: 'Battles', kind: 'number', cell: row => row.battles !== null && number(row.battles) },
              { name: 'Won', kind: 'number', cell: row => row.wins !== null && number(row.wins) },
              { name: 'ID', kind: 'wide', cell: row => h('code', { class: 'soft' }, row.playerId) },
            ],
            found,
            row => row.playerId,
          ),
        ],
  ]
}

/** @param {{target: HTMLInputElement}} event */
function searched({ target }) {
  search = target.value
  clearTimeout(typing)
  typing = setTimeout(app.refresh, 250)
}

/** Leaves the page of an erased player, and the search that found them. */
function erased() {
  search = ''
  location.hash = '#/players'
}

/** @param {string[]} all */
const names = all => all.map((name, at) => [at > 0 && ', ', h('bdi', null, nameOf({ playerName: name }))])

const PARTNERS = { name: 'Partners', cell: (/** @type {{partners: string[]}} */ { partners }) => names(partners) }
const RESULTS = { won: 'good', lost: 'off', draw: 'off', open: 'note', abandoned: 'off' }

/** @param {string} id @param {AbortSignal} signal */
export async function player(id, signal) {
  /** @type {import('./types.js').Player} */
  const found = await ask(`players/${encodeURIComponent(byId(id))}`, { signal })
  const { playerId, playerName, sessions, stats, blocked, ban: banned, externalId, correspondence = [] } = found
  const running = ofChosenGame(correspondence.filter(battle => battle.msLeft !== null))
  const [ratings, battles] = [ofChosenGame(found.ratings), ofChosenGame(found.battles)]
  const rows = [...found.ratings, ...found.battles, ...correspondence]
  return () => [
    head('#/players', 'Players', h('bdi', null, playerName || playerId), gameFilter(rows)),
    h(
      'ul',
      { class: 'facts' },
      h('li', null, whereabouts(found)),
      h('li', null, found.isRegistered ? 'Registered' : externalId ? 'External login' : 'Guest'),
      externalId && h('li', null, 'External ID ', h('bdi', null, h('code', null, externalId))),
      stats &&
        h(
          'li',
          null,
          `${count(stats.battles, 'battle')}: ${number(stats.wins)} won, ${number(stats.losses)} lost, ${number(stats.draws)} drawn`,
        ),
      banned &&
        h(
          'li',
          null,
          state('bad', 'Banned'),
          ` by ${banned.by}`,
          banned.until && [' until ', time(banned.until)],
          banned.reason && [': ', h('bdi', null, banned.reason)],
        ),
      blocked.length > 0 &&
        h(
          'li',
          null,
          'Has blocked ',
          blocked.map((other, at) => [at > 0 && ', ', link(other.playerId, other.playerName)]),
        ),
      h('li', null, h('code', null, playerId)),
    ),
    mayAct() &&
      h(
        'p',
        { class: 'buttons' },
        sessions.length > 0 && [
          button('Announce to player…', () => announce(playerName || playerId, { player: playerId })),
          button('Disconnect…', () => kick(playerId, playerName), 'danger'),
        ],
        banned ? button('Lift the ban…', () => liftBan(playerId, playerName)) : button('Ban…', () => ban(playerId, playerName), 'danger'),
        button('Erase…', () => erase(playerId, playerName, erased), 'danger'),
      ),
    h('h2', null, 'Sessions'),
    sessions.length === 0
      ? nothing('No active sessions.')
      : table(
          'Sessions',
          [
            { name: 'Since', kind: 'first', cell: session => time(session.since) },
            { name: 'Node', kind: 'number', cell: session => session.node },
            { name: 'IP address', cell: session => session.address },
            { name: 'Authentication', cell: session => (session.isProven ? 'token' : h('span', { class: 'soft' }, 'ID only')) },
            { name: 'Session', kind: 'wide', cell: session => h('code', { class: 'soft' }, session.sessionId) },
          ],
          sessions,
          session => session.sessionId,
        ),
    ratings.length > 0 && [
      h('h2', null, 'Ratings'),
      table(
        'Ratings',
        [
          { name: 'Rule set', kind: 'first', cell: rated => rated.ruleSetId },
          ...gameColumn(rows),
          { name: 'Rating', kind: 'number', cell: rated => number(rated.rating) },
          { name: 'Rank', kind: 'number', cell: rated => number(rated.rank) },
          { name: 'Battles', kind: 'number', cell: rated => number(rated.battles) },
          { name: 'Won', kind: 'number', cell: rated => number(rated.wins) },
        ],
        ratings,
        rated => `${rated.game}/${rated.ruleSetId}`,
      ),
    ],
    running.length > 0 && [
      h('h2', null, 'Correspondence battles'),
      table(
        'Correspondence battles',
        [
          {
            name: 'Other players',
            kind: 'first',
            cell: ({ roomId, players, opponentName }) => {
              const others = players?.filter(({ id }) => id !== playerId).map(({ name }) => name) ?? [opponentName]
              return h('a', { href: `#/rooms/${roomId}` }, others.length ? names(others) : 'none')
            },
          },
          ...gameColumn(rows),
          { name: 'Turn', kind: 'bare', cell: battle => (battle.isYourTurn ? state('note', 'has to move') : state('off', 'waits')) },
          { name: 'Time left', kind: 'number', cell: battle => span(battle.msLeft ?? 0) },
          { name: 'Rule set', kind: 'wide', cell: battle => battle.ruleSetId },
        ],
        running,
        battle => battle.roomId,
      ),
    ],
    h('h2', null, 'Recent battles'),
    battles.length === 0
      ? nothing(app.game ? `None of ${app.game}.` : 'None yet.')
      : table(
          'Recent battles',
          [
            {
              name: 'Opponents',
              kind: 'first',
              cell: ({ battleId, opponents }) => h('a', { href: `#/battles/of/${battleId}` }, opponents.length ? names(opponents) : 'none'),
            },
            ...gameColumn(rows),
            ...(battles.some(({ partners }) => partners.length > 0) ? [PARTNERS] : []),
            {
              name: 'Result',
              kind: 'bare',
              cell: battle => state(RESULTS[battle.result], battle.result === 'open' ? 'running' : battle.result),
            },
            { name: 'Started', kind: 'number', cell: battle => time(battle.startedAt) },
          ],
          battles,
          battle => battle.battleId,
        ),
  ]
}

/** @param {import('./types.js').Player} player */
function whereabouts({ roomId, ticket, sessions }) {
  if (roomId) return state('good', h('a', { href: `#/rooms/${roomId}` }, 'In a battle'))
  if (ticket) {
    const game = gameName(ticket)
    return state('note', h('a', { href: '#/queue' }, 'In the queue', game && ` of ${game}`, ` for ${span(ticket.waitedMs)}`))
  }
  return sessions.length ? state('good', 'Connected') : state('off', 'Disconnected')
}
