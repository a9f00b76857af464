// The pack's look, as each player and a spectator would see the shown step.

import { h, show } from '../web/dom.js'
import { Look } from '../web/game/look.js'
import { isOptional, offersOf } from '../web/game/offers.js'
import { ask } from './api.js'
import { allSeats, app, asOptional, nameOf, offersAt, ranked, shownStep } from './state.js'
import { explained } from './wrong.js'

/** @import { Fault, Json, Seat } from './types.js' */

const MESSAGES_MAX = 200

/** @type {Look[]} */
let looks = []
/** The version of the pack whose look was requested. @type {string | undefined} */
let digest

/** The number of seats that it was requested for. */
let seatCount = 0

/** Why the look does not load, as `rules test` would report it. @type {Fault | null} */
let loadFault = null
/** The browser's last error in the look, and its place in the author's source once that is known. @type {{error: string, source?: Fault | null}} */
let located = { error: '' }

/** @typedef {Seat | 'spectator'} Viewer */
/** @returns {Viewer[]} */
const viewers = () => [...allSeats(), 'spectator']
/** @param {Viewer} viewer */
const titleOf = viewer => (viewer === 'spectator' ? 'a spectator' : nameOf(viewer))

/** @param {string} id */
const place = id => /** @type {HTMLElement} */ (document.getElementById(id))

/** @param {(seat: Seat, choice: Json) => Promise<boolean>} choose */
async function load(choose) {
  const wanted = (digest = app.scene?.pack?.digest)
  const seats = viewers()
  const wantedCount = (seatCount = allSeats().length)
  /** @type {any} */
  const answer = await ask('look').catch(() => (digest = undefined))
  if (digest !== wanted || seatCount !== wantedCount || !answer) return
  const assetsOf = answer.assetsOf ?? undefined
  if (answer.look === looks[0]?.code && assetsOf === looks[0]?.assetsOf && looks.length === seats.length) return
  for (const look of looks) look.remove()
  loadFault = null
  located = { error: '' }
  place('frames').replaceChildren(...seats.map(seat => h('div', { id: `look-${seat}` }, h('h2'))))
  // Several looks may choose at once, and the page sends one request at a time.
  let sending = Promise.resolve(true)
  const send = (/** @type {Seat} */ seat, /** @type {Json} */ choice) =>
    (sending = sending.then(() => choose(seat, isOptional(offersAt(seat), choice) ? asOptional(choice) : choice)))
  looks = (answer.look === null ? [] : seats).map(
    seat =>
      new Look(
        place(`look-${seat}`),
        { code: answer.look, assetsOf, teams: [], title: `Look for ${titleOf(seat)}` },
        { choose: async choice => seat !== 'spectator' && (await send(seat, choice)), changed: app.redraw },
      ),
  )
  app.redraw()
  const checked = looks
  const fault = answer.look === null ? null : await check(answer.look).catch(() => null)
  if (looks !== checked || !fault) return
  loadFault = fault
  app.redraw()
}

/** Returns why a look does not load. A fault without a line, such as a missing export, gets the file. @param {string} code @returns {Promise<Fault | null>} */
async function check(code) {
  const { fault } = await ask('look-fault')
  if (!fault || fault.where) return fault
  // A bundle ends with its entry file, followed only by the list of exports and by comments.
  const lines = code.replace(/\s*(export\s*\{[^}]*\};?\s*)?(\/\/# .*\s*)?$/, '').split('\n')
  const end = await ask(`look-fault?line=${lines.length}&column=${lines[lines.length - 1].length || 1}`).catch(() => null)
  return { ...fault, where: end?.fault?.where?.replace(/:\d+:\d+$/, '') ?? null }
}

/** Returns an error of the look with its place, for which it asks the server once. @param {string} error */
function locate(error) {
  const [, message, line, column] = /^(.*) \(look\.js:(\d+):(\d+)\)$/s.exec(error) ?? []
  if (message !== undefined && located.error !== error) {
    const asked = (located = /** @type {typeof located} */ ({ error }))
    ask(`look-fault?line=${line}&column=${column}`).then(
      ({ fault }) => {
        asked.source = fault
        app.redraw()
      },
      () => {},
    )
  }
  return located.error === error && located.source ? { ...located.source, message } : { message: error }
}

/** Returns why the look does not load, or else its last error. */
export function lookFault() {
  const error = looks.map(look => look.error).find(Boolean) ?? looks.map(look => look.warning).find(Boolean)
  return loadFault ?? (error ? locate(error) : null)
}

export const lookLoads = () => loadFault === null

/** Draws for all viewers, and loads the look again whenever the pack has changed. @param {(seat: Seat, choice: Json) => Promise<boolean>} choose */
export function drawLooks(choose) {
  const { scene, turn } = app
  if (scene?.pack && (scene.pack.digest !== digest || scene.players.length !== seatCount)) load(choose)
  place('looks').hidden = looks.length === 0
  const fault = lookFault()
  place('look-error').hidden = !fault
  show(place('look-error'), fault && explained(loadFault ? 'The look can’t be loaded' : 'The look failed', fault))
  const moment = app.moments[shownStep()]
  if (!scene || !moment || looks.length !== viewers().length) return
  const told = scene.steps.slice(0, shownStep() + 1).flatMap(step => step.messages)
  for (const [at, seat] of viewers().entries()) {
    const isSpectator = seat === 'spectator'
    // /play/ draws no look without a view either.
    place(`look-${seat}`).hidden = isSpectator && moment.withheld !== null
    if (place(`look-${seat}`).hidden) continue
    const messages = told
      .filter(({ to }) => to === 'all' || to === seat)
      .slice(-MESSAGES_MAX)
      .map(({ type, data }) => ({ type, data }))
    show(/** @type {Element} */ (place(`look-${seat}`).firstElementChild), `What ${titleOf(seat)} sees`)
    looks[at].draw({
      view: isSpectator ? moment.spectator : moment.seats[seat].view,
      seat,
      names: allSeats().map(nameOf),
      ...(isSpectator ? offersOf([], []) : offersAt(seat)),
      messages,
      end: moment.end && ranked(moment.end),
      language: 'en',
      turn,
    })
  }
}
