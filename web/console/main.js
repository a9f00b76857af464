// The frame of the page: who looks, which page is shown, and a new picture every two seconds.

import { h, show } from '../web/dom.js'
import { sign } from '../web/sign.js'
import { clock, number, prose } from '../web/words.js'
import { announce, closeQuestion, forgetTold } from './actions.js'
import { ask, forgetToken, keepToken, Refusal, takeToken, token } from './api.js'
import { forgetBattle, report, room, stop } from './battle.js'
import { isMissing, label } from './cluster.js'
import { history } from './history.js'
import { matches } from './matches.js'
import { now, troubles } from './now.js'
import { button, nothing } from './parts.js'
import { follow, forgetPast } from './past.js'
import { player, players } from './players.js'
import { queue } from './queue.js'
import { ended, reports, running } from './rooms.js'
import { app, mayAct } from './state.js'

/** @typedef {() => import('../web/dom.js').Child} Draw */
/** @typedef {(id: string, signal: AbortSignal) => Promise<Draw>} View */

const EVERY_MS = 2_000
const EVERY_HIDDEN_MS = 15_000

/** By the parts of the address; the longest that fits counts, and what follows it is the id. @type {[string, View][]} */
const VIEWS = [
  ['battles/of/', report],
  ['battles', reports],
  ['ended', ended],
  ['rooms/', room],
  ['rooms', running],
  ['players/', player],
  ['players', players],
  ['queue', queue],
  ['matches', matches],
  ['history', history],
  ['', now],
]

/** @param {string} id */
const place = id => /** @type {HTMLElement} */ (document.getElementById(id))

/** @type {Draw | null} */
let draw = null
/** @type {AbortController | undefined} */
let asking
/** @type {ReturnType<typeof setTimeout> | undefined} */
let timer

/** @returns {{path: string, view: View, id: string}} */
function where() {
  const path = location.hash.startsWith('#/') ? location.hash.slice(2) : ''
  const [prefix, view] = VIEWS.find(([prefix]) => path.startsWith(prefix)) ?? ['', now]
  return { path, view, id: path.slice(prefix.length).replace(/^\//, '') }
}

/** Asks for everything that shows now, draws it, and comes again. */
async function look() {
  clearTimeout(timer)
  asking?.abort()
  const { signal } = (asking = new AbortController())
  if (!token()) return login()
  const { view, id } = where()
  try {
    // Whoever answers after a silence may be another node, or a newer program.
    if (!app.me || app.lost) app.me = await ask('me', { signal })
    /** @type {import('./types.js').Overview} */
    const overview = await ask('overview', { signal })
    const isStale = app.lost !== null || `${overview.erasures}` !== `${app.overview?.erasures}`
    if (isStale) forget()
    const viewing = view(id, signal).catch(error => {
      // An open question names the player whose page this was.
      if (isStale && error.status === 404) closeQuestion()
      return refused(error)
    })
    const [next] = await Promise.all([viewing, follow(signal)])
    app.overview = overview
    app.lost = null
    draw = next
  } catch (error) {
    if (signal.aborted) return
    if (error instanceof Refusal && error.status === 401) return login(error.message)
    app.lost ??= { since: new Date(), why: '' }
    app.lost.why = error instanceof Error ? error.message : String(error)
  }
  paint()
  timer = setTimeout(look, document.hidden ? EVERY_HIDDEN_MS : EVERY_MS)
}

/** Drops all that is kept of earlier answers, which may name an erased player. */
function forget() {
  forgetPast()
  forgetBattle()
  forgetTold()
}

/** A page that is refused says so, and the rest goes on. @param {unknown} error @returns {Draw} */
function refused(error) {
  if (!(error instanceof Refusal) || error.status === 401) throw error
  return () => nothing(error.status === 404 ? 'Not found. It may no longer exist.' : 'The server could not load this page.', error.message)
}

function paint() {
  const { path } = where()
  show(place('bar'), app.overview && bar(path))
  show(place('lost'), app.lost && lost())
  place('main').classList.toggle('old', app.lost !== null)
  show(place('main'), draw?.())
  signTab()
}

/** @param {string} path */
function bar(path) {
  const { queue, rooms, players, matches: stored } = /** @type {import('./types.js').Overview} */ (app.overview)
  /** @type {[string, string, number | null, RegExp][]} */
  const links = [
    ['#/', 'Overview', null, /^$/],
    ['#/queue', 'Queue', queue.size, /^queue/],
    ['#/rooms', 'Battles', rooms.active + rooms.waiting, /^(rooms|ended|battles)/],
    ['#/players', 'Players', players.connected, /^players/],
    ['#/history', 'History', null, /^history/],
  ]
  if (stored > 0 || path.startsWith('matches')) links.splice(3, 0, ['#/matches', 'Matches', stored ?? 0, /^matches/])
  return [
    h(
      'nav',
      { class: 'tabs', 'aria-label': 'Pages' },
      links.map(([href, word, many, of]) =>
        h(
          'a',
          { href, 'aria-current': of.test(path) && 'page' },
          word,
          many !== null && h('span', { class: 'soft many' }, ` ${number(many)}`),
        ),
      ),
    ),
    h(
      'span',
      { class: 'who' },
      mayAct() && button('Announce…', () => announce('all players', 'all'), 'quiet'),
      app.me &&
        h(
          'span',
          {
            class: 'soft name',
            title: `Version ${app.me.version}${app.me.until ? `, token valid until ${clock(new Date(app.me.until))}` : ''}`,
          },
          `${app.me.cluster}, ${app.me.role === 'viewer' ? 'read-only' : app.me.name}`,
        ),
      button('Log out', logOut, 'quiet'),
    ),
  ]
}

/** The node that serves this page is silent. */
function lost() {
  const { since, why } = /** @type {NonNullable<typeof app.lost>} */ (app.lost)
  const { me, overview } = app
  const others = overview?.nodes.filter(node => node.node !== me?.node && node.console && !isMissing(node, overview)) ?? []
  return h(
    'div',
    { class: 'finding card bad' },
    h(
      'div',
      null,
      h('h1', null, me ? `Node ${me.node}, which serves this page, is not responding` : 'The server is not responding'),
      h('p', null, `Since ${clock(since)}: ${why}. `, overview && 'The data below is from its last response.'),
    ),
    h(
      'ul',
      null,
      h(
        'li',
        null,
        others.length
          ? [
              'Open the console on ',
              others.map((node, at) => [at > 0 && ' or ', h('a', { href: node.console, onclick: hand }, label(node))]),
              '.',
            ]
          : prose('Run `serverv2 console` on another node, and open the URL that it prints.'),
      ),
      h('li', null, 'This page resumes automatically when the node responds.'),
      !overview &&
        h(
          'li',
          null,
          button('Enter another token', () => login(), 'quiet'),
        ),
    ),
  )
}

/** Takes the token along to another node, unless it would travel there in the open. @param {{currentTarget: HTMLAnchorElement}} event */
function hand({ currentTarget }) {
  if (location.protocol === 'https:' && currentTarget.protocol !== 'https:') return
  currentTarget.hash = `token=${token()}`
}

/** Revokes the token, and forgets it even if that fails. */
async function logOut() {
  const revoking = ask('logout', { body: {} })
  login()
  await revoking.catch(error => {
    if (token() || error.status === 401) return
    login(`The token may still be valid (${error.message}). Revoke it with "serverv2 console --revoke-name NAME".`)
  })
}

/** @param {string} [why] */
function login(why) {
  clearTimeout(timer)
  asking?.abort()
  forgetToken()
  Object.assign(app, { me: null, overview: null, game: '', lost: null })
  draw = null
  forget()
  show(place('bar'))
  show(place('lost'))
  /** @param {{target: HTMLFormElement, preventDefault: () => void}} event */
  const onsubmit = event => {
    event.preventDefault()
    const text = String(new FormData(event.target).get('token')).trim()
    // People paste the whole address, too, and the punctuation around it.
    keepToken((/[#&]token=([^&\s]+)/.exec(text)?.[1] ?? text).replace(/^["'`<(]+|["'`>).,]+$/g, ''))
    look()
  }
  show(
    place('main'),
    h(
      'form',
      { class: 'login card', onsubmit },
      h('h1', null, 'Console'),
      why && h('p', { class: 'trouble', role: 'alert' }, why),
      h('p', null, prose('Run `serverv2 console` on a node. Open the URL that it prints, or paste it here.')),
      h('label', { for: 'token' }, 'URL or console token'),
      h('input', { id: 'token', name: 'token', type: 'password', autocomplete: 'off', required: true }),
      h('button', { class: 'first' }, 'Open'),
    ),
  )
  document.title = 'Console'
}

/** Says how things are in the browser's tab. */
function signTab() {
  const found = app.lost || !app.overview ? [] : troubles(app.overview).filter(({ tone }) => tone !== 'note')
  const tone = app.lost || found.some(({ tone }) => tone === 'bad') ? 'bad' : found.length ? 'warn' : 'good'
  const what = app.lost ? 'No response' : found[0]?.what
  sign(`${what ? `${what} – ` : ''}${app.me?.cluster ?? 'Console'}`, tone)
}

addEventListener('hashchange', () => {
  takeToken()
  stop()
  scrollTo(0, 0)
  place('main').focus({ preventScroll: true })
  look()
})
addEventListener('visibilitychange', () => !document.hidden && look())

app.redraw = paint
app.refresh = look
takeToken()
look()
