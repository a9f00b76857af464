// The page on which authors try their rules: the players side by side, made from what the rules say alone.

import { h, show } from '../web/dom.js'
import { sign } from '../web/sign.js'
import { clock, count, span } from '../web/words.js'
import { ask, findGame, games, Refusal } from './api.js'
import { printed, tellStep, timeline } from './history.js'
import { label, same, short } from '../web/game/json.js'
import { drawLooks, lookFault, lookLoads } from './looks.js'
import { asked, offered, player } from './seat.js'
import { allSeats, app, outcomeOf, comparison, forgetFilters, missing, momentOf, movesAt, nameOf, shownStep, take } from './state.js'
import { onlookers } from './spectator.js'
import { trees } from '../web/game/tree.js'
import { wrong } from './wrong.js'

/** @import { Json, Scene, Seat, Step } from './types.js' */
/** @import { Dropped } from './state.js' */

const RETRY_MS = 700

/** @param {string} id */
const place = id => /** @type {HTMLElement} */ (document.getElementById(id))

/** The question that waits for something new. @type {AbortController | undefined} */
let waiting
/** What the server is being told. @type {Promise<void> | null} */
let telling = null

/** Follows the battle, whoever changes it: an editor, another tab or this page. */
async function follow() {
  for (;;) {
    await telling
    waiting = new AbortController()
    const { signal } = waiting
    const former = app.lost === null ? null : app.scene
    try {
      // A server that has restarted may count from 0 again.
      const seen = app.scene && app.lost === null ? `?seen=${app.scene.number}` : ''
      const scene = await ask(`scene${seen}`, { signal })
      if (signal.aborted) continue
      app.lost = null
      if (scene.number !== app.scene?.number) app.refused = null
      take(scene)
      if (former) keepFormer(former)
    } catch (error) {
      if (signal.aborted) continue
      app.lost = /** @type {Error} */ (error).message
      await new Promise(done => setTimeout(done, RETRY_MS))
    }
    redraw()
  }
}

/** Tells the server something, one thing at a time; what comes meanwhile was meant for what stood there before. Resolves to whether it was done. @param {() => Promise<unknown>} what */
async function act(what) {
  if (telling) return false
  const doing = async () => {
    waiting?.abort()
    app.refused = null
    try {
      await what()
    } catch (error) {
      const { message } = /** @type {Error} */ (error)
      if (error instanceof Refusal) app.refused = message
      else app.lost = message
    }
  }
  const hadChoice = document.activeElement?.closest('.choices')
  telling = doing()
  await telling
  telling = null
  redraw()
  // Who plays by keyboard goes on with the player who is asked now.
  if (hadChoice && !document.activeElement?.closest('.choices')) focusChoice()
  return app.refused === null && app.lost === null
}

function focusChoice() {
  const next = /** @type {HTMLElement | null} */ (document.querySelector('.asked :is(.form input, .offers button)'))
  next?.focus({ preventScroll: true })
}

/** @param {string} path @param {unknown} body */
const tell = async (path, body) => take(await ask(path, { body }))

/** @param {Step} step */
const again = ({ kind, seat, choice }) => (kind === 'timeout' ? tell('timeout', { seat }) : tell('choose', { seat, choice }))

/** Gives up what came after the shown step. */
async function goBack() {
  const { scene, at } = app
  if (scene === null || at === null) return
  const steps = scene.steps.slice(at + 1)
  await tell('back', { step: at + 1 })
  app.at = null
  app.dropped = { keep: at + 1, steps, number: 0 }
}

/** Lets what was given up be had back as long as nothing else happens. */
function keepDropped() {
  if (app.dropped && app.scene) app.dropped.number = app.scene.number
}

const playOn = () =>
  act(async () => {
    await goBack()
    keepDropped()
  })

/** A server that was started anew has begun another battle; lets the former one be had back. @param {Scene} former */
function keepFormer({ seed, players, steps }) {
  const { scene } = app
  if (scene === null || scene.seed === seed || scene.steps.length !== 1 || steps.length < 2) return
  const teams = players.map(({ team }) => scene.teams.findIndex(one => same(one, team)))
  const setup = { seed, ...(!teams.includes(-1) && { teams }) }
  app.dropped = { keep: 1, steps: steps.slice(1), number: scene.number, setup }
}

/** Plays these steps after the first `keep`. If that ends half way, they can still be had back. @param {Dropped} dropped */
async function restore({ keep, steps, setup }) {
  if (setup) await tell('new', setup)
  app.dropped = { keep, steps, number: 0 }
  try {
    await tell('back', { step: keep })
    for (const step of steps) await again(step)
    app.dropped = null
  } finally {
    keepDropped()
  }
}

const bringBack = () => act(async () => app.dropped && restore(app.dropped))

/** @param {Seat} seat @param {Json} choice */
const choose = (seat, choice) =>
  act(async () => {
    const isBack = app.at !== null
    if (isBack) await goBack()
    await tell('choose', { seat, choice })
    if (isBack) keepDropped()
  })

/** @param {Seat} seat */
const timeout = seat => act(() => tell('timeout', { seat }))

/** Whether nobody can play on from what is shown. */
const isOver = () => app.scene === null || app.scene.steps.length === 0 || (app.scene.end !== null && app.at === null)

const random = () =>
  act(async () => {
    if (app.at !== null) await goBack()
    await tell('random', { steps: 1 })
    keepDropped()
  })

const playToEnd = () =>
  act(async () => {
    if (app.at !== null) await goBack()
    app.running = true
    try {
      for (let before = -1; app.running && !app.scene?.end && app.scene?.steps.length !== before; ) {
        before = app.scene?.steps.length ?? 0
        await tell('random', { steps: 1000 })
        redraw()
        // Another random move would replace the one that has failed.
        if (typeof app.scene?.fault?.step === 'number') break
      }
    } finally {
      app.running = false
    }
  })

/** The file that the battle was last saved to, and the scene that it holds. */
let saved = { file: '', number: -1 }
/** Whether the checks before saving are running, which can take seconds. */
let isSaving = false

const save = () =>
  act(async () => {
    if (!lookLoads()) throw new Refusal('The battle was not saved, because the look can’t be loaded.')
    isSaving = true
    redraw()
    // Its checks may find a problem, and the scene with that must not replace the refusal.
    const saving = ask('save', { body: {} }).finally(async () => {
      isSaving = false
      take(await ask('scene'))
    })
    const { file } = /** @type {any} */ (await saving)
    saved = { file, number: app.scene?.number ?? -1 }
  })

/** @param {string} [seed] */
const begin = seed =>
  act(async () => {
    const valuesOf = (/** @type {string} */ name) =>
      [.../** @type {NodeListOf<HTMLSelectElement>} */ (document.querySelectorAll(`#bar select[name=${name}]`))].map(({ value }) =>
        Number(value),
      )
    const [chosen, [seats = allSeats().length]] = [valuesOf('team'), valuesOf('seats')]
    const teams = Array.from({ length: seats }, (_, seat) => chosen[seat] ?? 0)
    await tell('new', { ...(seed && { seed }), ...((chosen.length > 0 || seats !== allSeats().length) && { teams }) })
    app.at = null
    app.dropped = null
  })

/** Asks how things stood after a step, and draws it as soon as it is known. @param {number} step */
async function recall(step) {
  const scene = /** @type {Scene} */ (app.scene)
  app.requested.set(step, null)
  try {
    const sight = await ask(`moment?step=${step}`)
    // Else something has happened, and it may be another battle.
    if (app.scene?.number === scene.number) app.moments[step] = momentOf(sight, scene.pack.digest)
  } catch (error) {
    if (!(error instanceof Refusal)) {
      // Whoever follows the battle notices it, too, and draws again when there is an answer.
      app.requested.delete(step)
      return
    }
    if (app.scene?.number === scene.number) app.requested.set(step, error.message)
  }
  redraw()
}

/** @param {number} step */
function look(step) {
  const last = (app.scene?.steps.length ?? 0) - 1
  const wanted = Math.max(0, Math.min(step, last))
  if (wanted !== shownStep()) forgetFilters()
  app.at = wanted === last ? null : wanted
  redraw()
  const current = /** @type {HTMLElement | null} */ (document.querySelector('#steps [aria-current]'))
  current?.focus({ preventScroll: true })
}

/** @param {string} word @param {() => void} onclick @param {{key?: string, look?: string, off?: boolean}} [more] */
const button = (word, onclick, { key, look = '', off = false } = {}) =>
  h(
    'button',
    { type: 'button', class: look, onclick, disabled: off, 'aria-keyshortcuts': key },
    word,
    key && h('kbd', { 'aria-hidden': true }, key),
  )

/** @param {{target: HTMLSelectElement}} event */
const openGame = ({ target }) => location.assign(`?${new URLSearchParams({ game: target.value })}`)

/** @param {Scene} scene */
function bar({ pack, seed, seatCounts, teams, players, end, replayed, fault, problems }) {
  const off = isOver()
  const counts = seatCounts ? Array.from({ length: seatCounts.max + 1 }, (_, count) => count).slice(seatCounts.min) : []
  /** @param {{target: HTMLFormElement, preventDefault: () => void}} event */
  const onsubmit = event => {
    event.preventDefault()
    begin(String(new FormData(event.target).get('seed')).trim())
  }
  const reloaded =
    saved.number === app.scene?.number
      ? `Saved to ${saved.file}`
      : !fault &&
        problems.length === 0 &&
        !lookFault() &&
        app.reloaded &&
        `Reloaded at ${clock(app.reloaded)}${replayed && replayed.steps > 1 ? `, ${count(replayed.steps - 1, 'step')} replayed in ${span(replayed.ms)}` : ''}`
  return [
    h(
      'h1',
      null,
      pack?.id ?? 'Rules',
      ' ',
      h('small', { class: 'soft', title: pack && `Digest ${pack.digest}, loaded in ${span(pack.loaded)}` }, pack?.version),
    ),
    games.names.length > 1 &&
      h(
        'select',
        { class: 'entry', 'aria-label': 'Game', onchange: openGame },
        games.names.map((name, at) => h('option', { value: name, selected: at === games.at }, name)),
      ),
    // It flashes each time.
    h('p', { id: 'note', class: 'soft small', role: 'status' }, reloaded && h('span', { key: String(app.reloaded?.getTime()) }, reloaded)),
    h(
      'div',
      { class: 'buttons' },
      app.running
        ? button('Stop', () => (app.running = false))
        : [button('Random step', random, { key: 'R', off }), button('Play to end', playToEnd, { key: 'E', off })],
      button(isSaving ? 'Checking…' : 'Save as test', save, { off: (app.scene?.steps.length ?? 0) < 2 }),
      button('New battle', () => begin(), { key: 'N', look: end ? 'first' : '' }),
    ),
    h(
      'form',
      { class: 'setup', onsubmit },
      counts.length > 1 &&
        h(
          'label',
          { key: `seats ${players.length}` },
          h('span', null, 'Players'),
          h(
            'select',
            { name: 'seats', onchange: () => begin() },
            counts.map(value => h('option', { value, selected: value === players.length }, value)),
          ),
        ),
      teams.length > 1 &&
        players.map(({ name, team }, seat) =>
          h(
            'label',
            { key: `${seat} ${JSON.stringify(team)}` },
            h('span', null, name),
            h(
              'select',
              { name: 'team', title: 'Team for the next battle' },
              teams.map((one, at) => h('option', { value: at, selected: same(one, team) }, short(label(one), 40))),
            ),
          ),
        ),
      h(
        'label',
        { key: seed },
        h('span', null, 'Seed'),
        h('input', {
          name: 'seed',
          value: seed,
          required: true,
          pattern: '\\s*[0-9a-fA-F]{32}\\s*',
          title: '32 hex digits',
          spellcheck: 'false',
          autocomplete: 'off',
        }),
      ),
      h('button', { title: 'Restart the battle with this seed' }, 'Restart'),
    ),
  ]
}

/** The line below the steps: what is shown, and where it can go from there. */
function where() {
  const { scene, at, dropped, moments } = app
  const step = shownStep()
  const { by } = comparison()
  const end = moments[step]?.end
  const outcome = end && ` – ${outcomeOf(end)}`
  return h(
    'div',
    { id: 'where' },
    h('span', null, h('b', null, tellStep(scene?.steps[step])), outcome),
    at !== null && [
      button('Continue from here', playOn, { key: 'Enter', look: 'quiet' }),
      button('Go to last step', () => look(Number.POSITIVE_INFINITY), { key: 'Esc', look: 'quiet' }),
    ],
    at === null && by === 'rules' && h('span', { class: 'soft' }, 'Highlights show what the reloaded rules changed'),
    at === null &&
      dropped &&
      dropped.steps.length > 0 &&
      dropped.number === scene?.number && [
        h(
          'span',
          { class: 'soft' },
          dropped.setup
            ? `A new battle has started; the previous one had ${count(dropped.steps.length, 'step')}`
            : `${count(dropped.steps.length, 'later step')} discarded`,
        ),
        button('Restore', bringBack, { look: 'quiet' }),
      ],
  )
}

function battle() {
  const step = shownStep()
  const moment = app.moments[step]
  const lines = printed()
  const before = comparison().moment
  const why = moment ? null : app.requested.get(step)
  return [
    h('nav', { key: 'history', 'aria-label': 'Steps' }, timeline(look), where()),
    lines.length > 0 &&
      h('div', { key: 'console', class: 'console card', tabindex: 0, role: 'region', 'aria-label': 'Console output of the rules' }, lines),
    why && h('div', { key: 'unseen', class: 'notice card warn' }, h('p', null, why)),
    moment &&
      h(
        'div',
        { key: 'seats', id: 'seats' },
        allSeats().map(seat => player(seat, { choose, timeout })),
      ),
    moment && onlookers(moment, before ?? moment),
  ]
}

function redraw() {
  const { scene, lost } = app
  show(place('wrong'), wrong(look))
  show(place('bar'), scene && bar(scene))
  show(place('main'), scene && scene.steps.length > 0 && battle())
  drawLooks(choose)
  place('main').classList.toggle('old', lost !== null)
  const name = scene?.pack?.id ?? 'Rules'
  const fault = scene?.fault ?? scene?.problems[0] ?? lookFault()
  if (lost !== null) sign(`No response – ${name}`, 'bad')
  else if (fault) sign(`${short(fault.message, 60)} – ${name}`, 'bad')
  else sign(name, 'good')
  if (!scene) return
  missing().forEach(recall)
  announce()
  const current = /** @type {HTMLElement | null} */ (document.querySelector('#steps [aria-current]'))
  const strip = current?.closest('ol')
  if (current && strip) strip.scrollLeft = current.offsetLeft - (strip.clientWidth - current.offsetWidth) / 2
}
app.redraw = trees.redraw = redraw

/** Says to those who listen what happened last, and who is asked. */
function announce() {
  const { scene, moments } = app
  const last = (scene?.steps.length ?? 0) - 1
  const moment = moments[last]
  if (!moment || app.running) return
  const who = allSeats()
    .filter(seat => movesAt(seat, last) > 0)
    .map(seat => `${nameOf(seat)} has ${count(movesAt(seat, last), 'choice')}`)
  const { end } = moment
  const text = `${tellStep(scene?.steps[last])}. ${end ? outcomeOf(end) : who.join(', ')}.`
  if (place('said').textContent !== text) place('said').textContent = text
}

/** @type {Record<string, () => unknown>} */
const KEYS = {
  ArrowLeft: () => look(shownStep() - 1),
  ArrowRight: () => look(shownStep() + 1),
  Escape: () => look(Number.POSITIVE_INFINITY),
  r: () => isOver() || random(),
  e: () => isOver() || playToEnd(),
  n: () => begin(),
  '/': () => /** @type {HTMLElement | null} */ (document.querySelector('.asked .filter input'))?.focus(),
}

addEventListener('keydown', event => {
  const { target } = event
  if (event.ctrlKey || event.metaKey || event.altKey || !app.scene || !(target instanceof HTMLElement)) return
  if (target.matches('input, select, textarea')) {
    if (event.key === 'Escape') target.blur()
    return
  }
  if (event.key === 'Enter') {
    // Elsewhere it presses the button that has the focus.
    if (app.at === null || (target.closest('button, summary, a') && !target.matches('#steps [aria-current]'))) return
    event.preventDefault()
    playOn()
    return
  }
  const seat = asked()
  if (/^\d$/.test(event.key) && seat !== undefined) {
    const wanted = offered(seat)[(Number(event.key) + 9) % 10]
    if (wanted) choose(seat, wanted.choice)
    return
  }
  const does = KEYS[event.key.length === 1 ? event.key.toLowerCase() : event.key]
  if (!does) return
  event.preventDefault()
  does()
})

findGame().then(follow)
