// A battle of any game, from one seat: drawn by the game's look, or else from its views, choices and forms.

/** @import { BattleClient } from '../web/client/client.js' */
/** @import { Status } from '../web/client/status.js' */
/** @import { Deferred } from '../web/client/util.js' */
/** @import { Json } from '../web/game/json.js' */
/** @import { Offers } from '../web/game/offers.js' */

import { BattleError } from '../web/client/client.js'
import { INITIAL_STATUS } from '../web/client/status.js'
import { deferred } from '../web/client/util.js'
import { h, show } from '../web/dom.js'
import { Forms } from '../web/game/form.js'
import { isObject, label, short } from '../web/game/json.js'
import { isOptional, offersOf } from '../web/game/offers.js'
import { Plain, titleOf } from '../web/game/plain.js'
import { tree, trees } from '../web/game/tree.js'
import { confirmedButton } from './confirm.js'
import { at } from './dom.js'
import { showEnd } from './end.js'
import { listeners, look } from './game.js'
import { removableIn } from './room.js'
import { tab } from './storage.js'
import { awaitedNames, knownClocks, newsOf, standingOf } from './versus.js'
import { language, words } from './words.js'

/** With more choices there is a field to search them. */
const CHOICES_MAX = 40
/** The server's own messages, and those for the game's backend. */
const UNLISTED = ['BATTLE_START', 'TURN_ACTION', 'BATTLE_END', '$news']
/** What a spectator gets in place of a view that shows more than a player's. */
const HIDDEN_VIEW = '{"isHidden":true}'
/** How long the last drawing stays while the player's next choices are on their way. */
const HOLD_MS = 1_000

const forms = new Forms(rewrite)
const optionalForms = new Forms(rewrite)
/** @type {BattleClient<any>} */
let client
/** The status that is drawn, and the latest one. @type {Status<any>[]} */
let [status, latest] = [INITIAL_STATUS, INITIAL_STATUS]
/** @type {ReturnType<typeof setTimeout> | undefined} */
let holdTimer
/** Changes whenever a prompt is over. */
let turn = 0

/** What only this page knows of the battle. */
const fresh = () => ({
  view: /** @type {Json | undefined} */ (undefined),
  /** The view before that one. */
  before: /** @type {Json | undefined} */ (undefined),
  /** The choice that is being sent, and what waits for its result to be drawn. */
  pending: /** @type {{choice: Json, drawn: Deferred<void>} | undefined} */ (undefined),
  refusal: '',
  search: '',
  plain: new Plain(words),
  /** Whether the player has confirmed giving up. The client sends it as soon as it can. */
  hasGivenUp: false,
  /** Whether the player has put the look aside, which may have stopped working without an error. */
  isPlain: false,
})
let battle = fresh()

const offered = () => offersOf(/** @type {Json[]} */ (status.choices), /** @type {Json[]} */ (status.optional))

/** @param {BattleClient<any>} player */
export function begin(player) {
  client = player
  settle()
  status = latest = INITIAL_STATUS
  battle = fresh()
  listeners.choose = async (choice, drawnTurn) => drawnTurn === turn && (isOptional(offered(), choice) ? sendOptional : send)(choice)
  listeners.chat = text =>
    void client.sendPostBattleChat(text).catch(error => {
      battle.refusal = refusalOf(error)
      rewrite()
    })
  optionalForms.clear()
  trees.redraw = rewrite
  trees.folds.clear()
  endPrompt()
  // On a phone, the last battle's result has taken some of the board's space.
  look?.resetFit()
}

function endPrompt() {
  Object.assign(battle, { refusal: '', search: '' })
  forms.clear()
  turn += 1
}

/** Stores what is typed into the forms, before a reload or before a phone drops the tab. */
function storeDrafts() {
  if (status.battle?.id) tab.set('drafts', JSON.stringify([status.battle.id, forms.drafts, optionalForms.drafts]))
}
addEventListener('pagehide', storeDrafts)
document.addEventListener('visibilitychange', () => (document.hidden ? storeDrafts() : tab.set('drafts', '')))

/** @param {string | undefined} id The battle's. */
function restoreDrafts(id) {
  const [of, own, optional] = JSON.parse(tab.get('drafts') ?? '[]')
  if (id && of === id) [forms.drafts, optionalForms.drafts] = [own, optional]
  tab.set('drafts', '')
}

/** Ends the wait for the result of a choice. */
function settle() {
  clearTimeout(holdTimer)
  holdTimer = undefined
  battle.pending?.drawn.resolve()
  battle.pending = undefined
}

/** Whether the player has to choose, but the choices have not arrived yet. @param {Status<any>} next */
function awaitsChoices({ messages, choices, result, clocks, seat = 0 }) {
  const last = messages[messages.length - 1]
  // A hidden turn names every player.
  if (last?.data?.isHidden && !clocks[seat]?.running) return false
  return choices.length === 0 && !result && last?.type === 'TURN_ACTION' && [last.data?.player].flat().includes(client.playerId)
}

/** @param {Status<any>} next */
export function update(next) {
  const wasSending = latest.isSending
  if (latest === INITIAL_STATUS) restoreDrafts(next.battle?.id)
  latest = next
  // A choice's result arrives before its ack. Drawing it now would show the next turn with the last turn's choices.
  if (next.isSending && wasSending) return rewrite()
  // Drawing it without the next choices would remove a form for a moment, and close a phone's keyboard.
  if (battle.pending && awaitsChoices(next)) return void (holdTimer ??= setTimeout(drawLatest, HOLD_MS))
  drawLatest()
}

function drawLatest() {
  const [before, next] = [status, latest]
  status = next
  battle.plain.learn(next)
  // Another player's move can change the choices, and must not wipe what this one is typing.
  const isStillAsked = next.prompt !== undefined && !before.isSending && !battle.pending
  if (before.isSending && !next.isSending) settle()
  if (before.prompt !== undefined && before.prompt !== next.prompt && !isStillAsked) endPrompt()
  // The client adds the number of the last message.
  const view = /** @type {Json} */ (
    isObject(/** @type {Json} */ (next.view)) ? { .../** @type {object} */ (next.view), sequenceId: undefined } : next.view
  )
  const text = JSON.stringify(view)
  if (text !== JSON.stringify(battle.view))
    Object.assign(battle, { before: battle.view ?? JSON.parse(text), view: text && JSON.parse(text) })
  rewrite()
  if (before.messages !== next.messages) at('log').scrollTop = at('log').scrollHeight
  const field = /** @type {HTMLElement | null} */ (at('choices').querySelector(':scope > .form :is(input, select, textarea)'))
  if (before.prompt !== next.prompt && document.activeElement === document.body) field?.focus({ preventScroll: true })
}

/** Resolves to whether the choice was accepted. @param {Json} choice */
async function send(choice) {
  const { prompt, isSending } = status
  if (isSending || battle.pending || prompt === undefined) return false
  const pending = { choice, drawn: /** @type {Deferred<void>} */ (deferred()) }
  Object.assign(battle, { refusal: '', pending })
  const choosing = client.choose(/** @type {any} */ (choice), prompt)
  if (!client.status.isSending) settle()
  try {
    const isAccepted = await choosing
    await pending.drawn.promise
    return isAccepted
  } catch (error) {
    if (client.status.prompt === prompt) battle.refusal = refusalOf(error)
    rewrite()
    return false
  }
}

/** @param {Json} choice */
async function sendOptional(choice) {
  const own = battle
  own.refusal = ''
  const isAccepted = await client.chooseOptional(choice).catch(error => {
    own.refusal = refusalOf(error)
    return false
  })
  if (isAccepted) optionalForms.clear()
  rewrite()
  return isAccepted
}

/** @param {unknown} error */
const refusalOf = error => (error instanceof BattleError && error.code === 'CHOICE_REFUSED' ? error.details : words().notAllowed)

/** @param {Json} choice */
const textOf = choice => label(battle.plain.choice(choice))

/** The choices that the player need not make. @param {Offers} offers */
function optionalChoices({ optional, optionalForms: schemas }) {
  const listed = optional
    .slice(0, CHOICES_MAX)
    .map(choice =>
      h('button', { key: JSON.stringify(choice), type: 'button', onclick: () => sendOptional(choice) }, short(textOf(choice), 140)),
    )
  const parts = [optionalForms.draw(schemas, sendOptional, words()), listed.length > 0 && h('div', { class: 'offers' }, listed)]
  return (
    listed.length + schemas.length > 0 &&
    h('section', { key: 'optional', id: 'optional' }, h('h2', { class: 'soft' }, words().optional), parts)
  )
}

/** @param {Json[]} choices */
function buttons(choices) {
  const found = choices.map(choice => ({ choice, text: textOf(choice) })).filter(({ text }) => text.toLowerCase().includes(battle.search))
  const oninput = (/** @type {any} */ { target }) => {
    battle.search = target.value.toLowerCase()
    rewrite()
  }
  return [
    choices.length > CHOICES_MAX &&
      h('input', {
        key: `search ${turn}`,
        type: 'search',
        class: 'entry',
        placeholder: words().search(choices.length),
        'aria-label': words().search(choices.length),
        oninput,
      }),
    choices.length > 0 &&
      h(
        'div',
        { key: 'offers', class: 'offers' },
        found.slice(0, CHOICES_MAX).map(({ choice, text }) =>
          h(
            'button',
            {
              type: 'button',
              'aria-disabled': String(status.isSending),
              'aria-pressed': choice === battle.pending?.choice && 'true',
              onclick: () => send(choice),
            },
            short(text, 140),
          ),
        ),
      ),
  ]
}

function giveUp() {
  const own = battle
  own.hasGivenUp = true
  client
    .surrender()
    .catch(() => {})
    .finally(() => (own.hasGivenUp = false))
}

/** The buttons that let the battle go on without a friend who is away. */
function removeButtons() {
  const { room, players, connection } = latest
  if (connection !== 'online' || room?.battleRoomId !== latest.battle?.id) return []
  const absent = removableIn(room, client.playerId).filter(it => players.some(({ id, hasLeft }) => id === it.playerId && !hasLeft))
  const refused = (/** @type {unknown} */ error) => {
    battle.refusal = error instanceof BattleError && error.code === 'PLAYER_RECONNECTING' ? words().mayReturn : refusalOf(error)
    rewrite()
  }
  return absent.map(({ playerId, playerName }) =>
    confirmedButton(`remove ${playerId}`, words().kick(playerName), words().reallyKick(playerName), () =>
      client.kick(playerId).catch(refused),
    ),
  )
}

/** The buttons that change how the board is shown, remove a player, and give up. */
function otherButtons() {
  const isPlaying = status.seat !== undefined && !status.result && !(status.isCorrespondence && status.players[status.seat]?.hasLeft)
  const [leave, really] = [
    status.players.length > 2 ? words().leave : words().surrender,
    standingOf(status) ? words().reallyLeave : words().really,
  ]
  const toggle = () => {
    battle.isPlain = !battle.isPlain
    rewrite()
  }
  const all = [
    look?.isActualSize !== undefined &&
      !battle.isPlain &&
      h(
        'button',
        { key: 'size', type: 'button', class: 'quiet', onclick: () => look?.toggleSize() },
        look.isActualSize ? words().fit : words().actualSize,
      ),
    look &&
      !look.error &&
      (!status.result || battle.isPlain) &&
      h('button', { key: 'plain', type: 'button', class: 'quiet', onclick: toggle }, battle.isPlain ? words().showLook : words().showPlain),
    ...(isPlaying ? [...removeButtons(), confirmedButton(`give up ${status.battle?.id}`, leave, really, giveUp)] : []),
  ]
  return all.some(Boolean) && h('div', { key: 'others', class: 'others' }, all)
}

/** Draws everything again. */
export function rewrite() {
  if (at('battle').dataset.kind !== 'table') return
  const say = words()
  const { view, before, refusal, pending } = battle
  const { players, result, seat = 'spectator' } = status
  const messages = status.messages
    .filter(({ type }) => !UNLISTED.includes(type))
    .map(({ type, data }) => ({ type, data: /** @type {Json} */ (data) }))
  const offers = offered()
  const isHidden = seat === 'spectator' && JSON.stringify(view) === HIDDEN_VIEW
  const drawn = look?.error || battle.isPlain || isHidden ? undefined : look
  if (view !== undefined && !isHidden) {
    const winner = players.findIndex(({ id }) => id === result?.winner)
    const ranking = result?.places && {
      places: result.places.map(({ place }) => place),
      winners: result.places.flatMap((it, seat) => (it.result === 'won' ? [seat] : [])),
    }
    const end = result ? { winner: winner < 0 ? null : winner, reason: result.reason, ...ranking } : null
    look?.draw({
      view,
      seat,
      names: players.map(({ name }) => name),
      absent: players.flatMap(({ awayUntil, hasLeft }, at) => (hasLeft || awayUntil !== undefined ? [at] : [])),
      ...offers,
      messages,
      end,
      pending: pending?.choice,
      isConnected: latest.connection === 'online',
      postBattleChat: latest.postBattleChat,
      language: language(),
      turn,
    })
  }
  at('look').hidden = view === undefined || !drawn
  at('view').hidden = view === undefined || Boolean(drawn)
  at('battle').classList.toggle('silent', Boolean(drawn) || messages.length === 0)
  at('battle').classList.toggle('wide', Boolean(drawn?.isWide))
  show(
    at('view'),
    look?.error && h('p', { class: 'soft' }, say.lookFailed(look.error)),
    isHidden && h('p', { class: 'soft' }, say.viewHidden),
    !drawn &&
      !isHidden &&
      view !== undefined &&
      tree('view', battle.plain.value(view), before === undefined ? before : battle.plain.value(before)),
  )
  show(
    at('log'),
    status.lostMessages > 0 && h('p', { class: 'soft' }, say.lostMessages),
    messages.map(({ type, data }) =>
      type === 'PLAYER_LEFT' && players.length > 2
        ? h('p', null, say.hasLeft(players.find(({ id }) => id === /** @type {any} */ (data).player)?.name ?? ''))
        : h(
            'p',
            null,
            h('b', null, titleOf(type === type.toUpperCase() ? type.toLowerCase() : type)),
            ' ',
            data !== null && data !== undefined && JSON.stringify(data) !== '{}' && short(label(battle.plain.value(data)), 300),
          ),
    ),
  )
  show(at('refusal'), refusal)
  tick()
  show(at('actions'), !result && !drawn?.about?.offersOptional && optionalChoices(offers), otherButtons())
  if (result) return showEnd(result, client.playerId, players)
  const isOurs = !drawn || drawn.about?.offersChoices === false
  show(at('choices'), isOurs && [forms.draw(offers.forms, send, say), buttons(offers.choices)])
}

/** Says whose turn it is, and gives the look the clocks. */
export function tick() {
  const say = words()
  const waiting = standingOf(status) ?? (status.players.length === 1 ? '' : say.wait(awaitedNames(status)))
  const prompt = status.choices.length > 0 ? say.yourTurn : status.battle?.role === 'spectator' ? say.watching : waiting
  const isWaiting = status.isCorrespondence && status.seat !== undefined && status.choices.length === 0 && latest.connection === 'online'
  at('hint').hidden = !isWaiting || Boolean(status.result)
  show(at('prompt'), !status.result && prompt)
  const isLoading = look && !look.about && !look.error && !battle.isPlain
  const news = newsOf(latest, battle.pending !== undefined || battle.hasGivenUp) ?? (isLoading ? say.loadingBoard : undefined)
  show(at('said'), news ?? prompt)
  at('said').classList.toggle('due', !news && status.choices.length > 0)
  look?.setClocks(knownClocks(latest))
}
