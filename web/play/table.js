// A battle of any game, from one seat: drawn by the game's look, or else from its views, choices and forms.

/** @import { BattleClient, End } from '../web/client/client.js' */
/** @import { Json } from '../web/game/json.js' */
/** @import { Player } from './game.js' */

import { BattleError } from '../web/client/client.js'
import { h, show } from '../web/dom.js'
import { Forms, split } from '../web/game/form.js'
import { isObject, label, short } from '../web/game/json.js'
import { tree, trees } from '../web/game/tree.js'
import { at } from './dom.js'
import { showEnd } from './end.js'
import { listeners, look } from './game.js'
import { language, named, words } from './words.js'

const MESSAGES_MAX = 200
/** With more choices there is a field to search them. */
const CHOICES_MAX = 40
/** The server's own messages. */
const UNLISTED = ['BATTLE_START', 'TURN_ACTION', 'BATTLE_END']

const forms = new Forms(rewrite)
/** @type {BattleClient<any>} */
let client
/** In the order of their seats. @type {Player[]} */
let players = []
/** Changes whenever a decision is over. */
let turn = 0

const fresh = () => ({
  view: /** @type {Json | undefined} */ (undefined),
  before: /** @type {Json | undefined} */ (undefined),
  offered: /** @type {Json[]} */ ([]),
  /** The ids of those who may choose. */
  asked: /** @type {string[]} */ ([]),
  messages: /** @type {{type: string, data: Json}[]} */ ([]),
  end: /** @type {End | undefined} */ (undefined),
  refusal: '',
  search: '',
  isSending: false,
  isGivingUp: false,
  /** When the opponent must be back. */
  away: 0,
  /** The longest time that the clock has shown. */
  limit: 1,
})
let battle = fresh()
/** The messages that the log shows. */
let logged = battle.messages

/** @param {BattleClient<any>} player @param {Player[]} seated */
export function begin(player, seated) {
  client = player
  players = seated
  battle = fresh()
  listeners.choose = send
  trees.redraw = rewrite
  trees.folds.clear()
  withdraw()
  rewrite()
}

function withdraw() {
  Object.assign(battle, { offered: [], refusal: '', search: '' })
  forms.clear()
  turn += 1
}

/** What the client reports. */
export const on = {
  /** @param {any} state @param {{type: string, data: any}} [message] */
  state(state, message) {
    // The client adds the number of the last message.
    const view = isObject(state) ? Object.fromEntries(Object.entries(state).filter(([key]) => key !== 'sequenceId')) : state
    if (JSON.stringify(view) !== JSON.stringify(battle.view)) Object.assign(battle, { before: battle.view ?? view, view })
    if (!message) dropStaleChoices()
    else if (message.type === 'TURN_ACTION') {
      battle.asked = [message.data?.player].flat()
      if (!battle.asked.includes(client.playerId)) withdraw()
    } else if (!UNLISTED.includes(message.type)) battle.messages = [...battle.messages.slice(1 - MESSAGES_MAX), { type: message.type, data: message.data }]
    // A choice's result arrives before its ack. Drawing it now would show the next turn with the last turn's choices.
    if (!battle.isSending) rewrite()
  },
  /** @param {Json[]} offered */
  choose(offered) {
    battle.offered = offered
    battle.asked = [...battle.asked, client.playerId]
    rewrite()
    const field = /** @type {HTMLElement | null} */ (at('choices').querySelector('.form :is(input, select, textarea)'))
    if (document.activeElement === document.body) field?.focus({ preventScroll: true })
  },
  /** @param {End} how */
  end(how) {
    Object.assign(battle, { end: how, asked: [] })
    withdraw()
    rewrite()
  },
  /** @param {{graceTimeRemaining: number}} event */
  opponentDisconnected: ({ graceTimeRemaining }) => (battle.away = performance.now() + graceTimeRemaining),
  opponentReconnected: () => (battle.away = 0),
}

/** The turn may have passed while the connection was lost. */
async function dropStaleChoices() {
  const { offered } = battle
  if (offered.length === 0) return
  const now = await client.ask('getAvailableSelection').catch(() => offered)
  if (now.length > 0 || battle.offered !== offered) return
  withdraw()
  rewrite()
}

/** @param {Json} choice */
async function send(choice) {
  const mine = battle
  const { offered } = mine
  if (mine.isSending || offered.length === 0) return
  Object.assign(mine, { isSending: true, refusal: '' })
  rewrite()
  try {
    await client.choose(/** @type {any} */ (choice))
    const next = battle.offered
    withdraw()
    if (next !== offered) battle.offered = next
  } catch (error) {
    if (mine.offered.length > 0) mine.refusal = error instanceof BattleError && error.code === 'CHOICE_REFUSED' ? error.details : words().notAllowed
  }
  mine.isSending = false
  rewrite()
}

const seatOf = (/** @type {string | null | undefined} */ id) => players.findIndex(player => player.id === id)

/** @param {Json[]} choices */
function buttons(choices) {
  const found = choices.map(choice => ({ choice, text: label(choice) })).filter(({ text }) => text.toLowerCase().includes(battle.search))
  const oninput = (/** @type {any} */ { target }) => {
    battle.search = target.value.toLowerCase()
    rewrite()
  }
  return [
    choices.length > CHOICES_MAX && h('input', { key: `search ${turn}`, type: 'search', class: 'entry', placeholder: words().search(choices.length), 'aria-label': words().search(choices.length), oninput }),
    choices.length > 0 && h('div', { key: 'offers', class: 'offers' }, found.slice(0, CHOICES_MAX).map(({ choice, text }) => h('button', { type: 'button', 'aria-disabled': String(battle.isSending), onclick: () => send(choice) }, short(text, 140)))),
  ]
}

function surrenderButton() {
  const ask = (/** @type {boolean} */ isGivingUp) => {
    battle.isGivingUp = isGivingUp
    rewrite()
  }
  const onclick = () => (battle.isGivingUp ? client.surrender().catch(() => {}) : ask(true))
  // Removing the button blurs it in the middle of a redraw.
  const onblur = () => setTimeout(ask, 0, false)
  return h('div', { key: 'others', class: 'others' }, h('button', { type: 'button', class: 'danger quiet', onclick, onblur }, battle.isGivingUp ? words().really : words().surrender))
}

/** Draws everything again. */
export function rewrite() {
  if (at('battle').dataset.kind !== 'table') return
  const say = words()
  const { view, before, messages, end, refusal, asked } = battle
  const own = seatOf(client.playerId)
  const seat = own === 0 || own === 1 ? own : 'spectator'
  const offers = split(battle.offered)
  const drawn = look?.error ? undefined : look
  const names = players.map(({ name }) => name)
  if (view !== undefined) {
    const result = end ? { winner: seatOf(end.winner) < 0 ? null : seatOf(end.winner), reason: end.reason } : null
    look?.draw({ view, seat, names, ...offers, messages, end: result, language: language(), turn })
  }
  at('look').hidden = view === undefined || !drawn
  at('view').hidden = view === undefined || Boolean(drawn)
  // Without the log.
  at('battle').classList.toggle('alone', Boolean(drawn) || messages.length === 0)
  // Plain views and messages refer to players by seat.
  const note = (/** @type {number} */ place) => [place === own && say.you, !drawn && say.seat(place)].filter(Boolean).join(' · ')
  show(at('versus'), players.map(({ id, name }, place) => h('span', { class: `${asked.includes(id) ? 'asked' : ''} ${drawn ? '' : 'plain'}` }, h('b', null, name), note(place) !== '' && h('small', { class: 'soft' }, note(place)))))
  show(at('view'), look?.error && h('p', { class: 'soft' }, say.lookFailed(look.error)), !drawn && view !== undefined && tree('view', view, before))
  show(at('log'), messages.map(({ type, data }) => h('p', null, h('b', null, named(type)), ' ', data !== null && data !== undefined && JSON.stringify(data) !== '{}' && short(label(data), 300))))
  if (logged !== messages) at('log').scrollTop = at('log').scrollHeight
  logged = messages
  show(at('refusal'), refusal)
  if (end) return showEnd(end, client.playerId, players, named(end.reason.toLowerCase()))
  const isOurs = !drawn || drawn.about?.offersChoices === false
  show(at('choices'), isOurs && [forms.draw(offers.forms, send, say), buttons(offers.choices)], seat !== 'spectator' && surrenderButton())
  tick()
}

/** Shows the clock and whose turn it is; called several times in a second. */
export function tick() {
  if (battle.end) return
  const say = words()
  const rival = players.find(({ id }) => id !== client.playerId)?.name ?? ''
  const isAsked = battle.offered.length > 0
  const prompt = isAsked ? say.yourTurn : seatOf(client.playerId) < 0 ? say.watching : say.wait(rival)
  const back = Math.ceil((battle.away - performance.now()) / 1000)
  show(at('prompt'), prompt)
  show(at('said'), back > 0 ? say.away(rival, back) : prompt)
  const { turn: forTurn = Number.POSITIVE_INFINITY, total = Number.POSITIVE_INFINITY } = client.clock ?? {}
  const left = Math.ceil(Math.min(forTurn, total))
  const clock = at('clock')
  clock.hidden = !isAsked || !Number.isFinite(left)
  if (clock.hidden) return
  battle.limit = Math.max(battle.limit, left)
  clock.textContent = String(left)
  clock.title = say.seconds(left)
  clock.setAttribute('aria-label', clock.title)
  clock.style.setProperty('--part', String(left / battle.limit))
  clock.classList.toggle('soon', left <= 10)
}
