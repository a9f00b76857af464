// What all parts of the page know, and the moments of the battle that it has seen.

import { Forms } from '../web/game/form.js'
import { offersOf } from '../web/game/offers.js'
import { label, same } from '../web/game/json.js'

/** @import { End, Json, Scene, Seat, Sight, Step } from './types.js' */

/**
 * Steps that were given up to play on from `keep`; they can be had back while the scene has this number. `setup` begins
 * their battle, where it is another one.
 * @typedef {{keep: number, steps: Step[], number: number, setup?: {seed: string, teams?: number[]}}} Dropped
 */
/** What everybody saw after a step. `digest` names the rules that said so. @typedef {Sight & {digest: string}} Moment */

const SEATS_MAX = 8

export const app = {
  /** @type {Scene | null} */
  scene: null,
  /** By the number of their step. @type {(Moment | undefined)[]} */
  moments: [],
  /** Steps whose moments were asked for, and why one can't be shown. @type {Map<number, string | null>} */
  requested: new Map(),
  /** The present one as the rules before the last change showed it. @type {Moment | null} */
  former: null,
  /** The step that is looked at; null: the last one, whatever comes. @type {number | null} */
  at: null,
  /** Why there is no answer. @type {string | null} */
  lost: null,
  /** Why the server did not do what it was told. @type {string | null} */
  refused: null,
  /** When the rules changed while this page was open. @type {Date | null} */
  reloaded: null,
  /** @type {Dropped | null} */
  dropped: null,
  /** Whether steps are being played one after the other. */
  running: false,
  /** What is looked for among a player's choices. */
  filters: /** @type {string[]} */ ([]),
  /** Counts how often that was forgotten, since the fields have to forget it, too. */
  turn: 0,
  /** Draws again from what is known. */
  redraw: () => {},
}

/** What has been entered for each seat. */
export const forms = Array.from({ length: SEATS_MAX }, () => new Forms(() => app.redraw()))

/** The same for their optional forms. */
export const optionalForms = Array.from({ length: SEATS_MAX }, () => new Forms(() => app.redraw()))

/** Marks a choice as optional, as the server does. @param {Json} choice */
export const asOptional = choice => ({ $optional: choice })

/** Returns the choice or form in an entry that is marked as optional; undefined for any other. @param {any} entry @returns {Json | undefined} */
function unwrapped(entry) {
  const schema = entry?.$form?.properties?.$optional
  return schema ? { $form: schema } : entry?.$optional
}

/** What a seat is offered after a step. @param {Seat} seat */
export function offersAt(seat, step = shownStep()) {
  const entries = app.moments[step]?.seats[seat]?.choices ?? []
  return offersOf(
    entries.filter(entry => unwrapped(entry) === undefined),
    entries.map(unwrapped).filter(entry => entry !== undefined),
  )
}

/** How many listed choices and forms a seat has for its move. @param {Seat} seat @param {number} [step] */
export function movesAt(seat, step) {
  const { choices, forms } = offersAt(seat, step)
  return choices.length + forms.length
}

/** The text of a step's choice. @param {Json} choice */
export const choiceLabel = choice => (unwrapped(choice) === undefined ? label(choice) : `${label(unwrapped(choice) ?? null)} (optional)`)

/** The number of the step that is shown. */
export const shownStep = () => app.at ?? (app.scene?.steps.length ?? 0) - 1

/** Other choices are there: what was looked for means nothing now. */
export function forgetFilters() {
  app.filters = []
  app.turn += 1
  for (const entered of [...forms, ...optionalForms]) entered.clear()
}

/** @param {Step} one @param {Step} other */
const isSame = (one, other) => one.kind === other.kind && one.seat === other.seat && same(one.choice ?? null, other.choice ?? null)

/** @param {Sight} sight @param {string} digest @returns {Moment} */
export const momentOf = ({ seats, spectator, withheld, report, end }, digest) => ({ digest, seats, spectator, withheld, report, end })

/** Takes what the server says; moments that are not of this battle are forgotten. @param {Scene} scene */
export function take(scene) {
  const before = app.scene
  const { steps, seats, pack } = scene
  const isOther = before?.seed !== scene.seed || !same(before.players, scene.players)
  if (isOther) app.dropped = null
  let kept = 0
  while (!isOther && kept < steps.length && kept < before.steps.length && isSame(steps[kept], before.steps[kept])) kept += 1
  app.moments.length = Math.min(app.moments.length, kept)
  if (app.at !== null && app.at >= kept) app.at = null
  const last = steps.length - 1
  if (isOther || before.steps.length !== steps.length) forgetFilters()
  if (before !== null && before.pack?.digest !== pack?.digest) {
    app.reloaded = new Date()
    app.former = app.moments[last] ?? null
  } else if (before?.steps.length !== steps.length || isOther) {
    app.former = null
  }
  // What could not be shown may be there now.
  if (isOther || scene.number !== before.number) app.requested.clear()
  if (last >= 0 && seats.length > 0) app.moments[last] = momentOf(scene, pack.digest)
  else app.requested.set(last, null)
  app.scene = scene
}

/** The steps whose moments are to be asked for: the shown one, and the one it is compared with. What former rules showed is out of date. */
export function missing() {
  const shown = shownStep()
  return [shown, shown - 1].filter(step => step >= 0 && !app.requested.has(step) && app.moments[step]?.digest !== app.scene?.pack.digest)
}

/** @param {Sight} sight */
const viewsOf = ({ seats, spectator, report }) => [report, spectator, ...seats.map(({ view }) => view)]

/**
 * What the shown moment is compared with: the one before, or itself before the rules changed.
 * @returns {{moment: Moment | undefined, by: 'rules' | 'step'}}
 */
export function comparison() {
  const step = shownStep()
  const now = app.moments[step]
  const { former } = app
  if (former && now && app.at === null && !same(viewsOf(former), viewsOf(now))) {
    return { moment: former, by: 'rules' }
  }
  return { moment: app.moments[step - 1], by: 'step' }
}

/** A player's name. @param {Seat} seat */
export const nameOf = seat => app.scene?.players[seat]?.name || `Player ${seat + 1}`

/** The seats of the battle. */
export const allSeats = () => [...(app.scene?.players.keys() ?? [])]

/** Returns a result as a look gets it: with each seat's place, and all winners. @param {End} end */
export function ranked({ winner, places, winners, reason }) {
  const named = winners ?? (winner === null ? undefined : [winner])
  const ranks = places ?? allSeats().map(seat => (named?.includes(seat) ? 1 : 2))
  const counted = ranks.map(rank => ranks.filter(other => other < rank).length + 1)
  const best = named ?? (counted.some(place => place > 1) ? allSeats().filter(seat => counted[seat] === 1) : [])
  return { winner: best.length === 1 ? best[0] : null, places: counted, winners: best, reason }
}

/** Says who has won. @param {End} end */
export function outcomeOf(end) {
  const { winners, reason } = ranked(end)
  const nobody = end.winners || reason === 'undecided' ? 'Nobody has won' : 'A draw'
  return `${winners.length === 0 ? nobody : `${winners.map(nameOf).join(', ')} ${winners.length === 1 ? 'has' : 'have'} won`}: ${reason}`
}
