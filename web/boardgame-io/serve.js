// The rules of a match that boardgame.io's own clients play. A node stores the match, and passes it to every call.
//
// A match holds neither its log nor its first state, so a move costs the same however many came before it.

/** @import { Game } from 'boardgame.io' */
/** @import { Match } from './match.js' */

import { boardCalls } from './board.js'
import { checkGame, stylesOf } from './check.js'
import { partOf } from './log.js'
import { Engine, playersOf, positionOf, Refusal } from './match.js'
import { marked } from './reveals.js'
import { STAMP } from './version.js'

/** @typedef {number | null} Viewer A seat, or a spectator. */
/** @typedef {{ type: string, name?: string, args?: string, stateID: number }} Sent A client's action. `args` is JSON. */
/** @typedef {(shown: unknown, views: unknown[], state: unknown) => string | null} FindSecret Returns the path of what a seat may not know. */

const WARNINGS_MAX = 20
/** The only types that reach the reducer. Others, such as `RESET`, would replace the state. */
const ACTIONS = new Map([
  ['MAKE_MOVE', 'moves.'],
  ['GAME_EVENT', 'events.'],
  ['PLUGIN', 'plugins.'],
  ['UNDO', 'undo'],
  ['REDO', 'redo'],
])

/** @param {Game<any, any>} game @param {{ minor: number, spectators?: boolean }} options `minor` is 50 for boardgame.io 0.50. */
export function toMatchRules(game, { minor, spectators }) {
  checkGame(game)
  // These versions ignore the function. An earlier client fails in a move that draws a number, unless it has some seed.
  const own = minor < 42 ? { ...game, validateSetupData: undefined } : game
  const engine = new Engine(own, JSON.parse(boardCalls), minor < 43 ? { seed: '0' } : undefined)
  /** @type {Set<string>} */
  const warned = new Set()
  const warnOnce = (/** @type {string} */ text) => warned.has(text) || warned.size >= WARNINGS_MAX || (warned.add(text), console.warn(text))

  let isProbed = false
  /**
   * Shows `findSecret` a position in which no secret equals its mask. It remembers what it finds, so spectators do not lose
   * their state just when a secret appears.
   * @param {Match} match @param {FindSecret} findSecret
   */
  function probe(match, findSecret) {
    isProbed = true
    const filled = () => {
      const position = engine.wholeView(positionOf(match))
      return { ...position, G: marked(position.G) }
    }
    try {
      const [shown, ...views] = [null, ...playersOf(filled().ctx)].map(playerID =>
        JSON.parse(JSON.stringify(engine.view(filled(), playerID))),
      )
      findSecret(shown, views, filled())
    } catch {
      // `playerView` cannot work with the marks.
    }
  }

  /** Returns the position that a spectator may see, if any. @param {Match} match @param {FindSecret} findSecret */
  function guarded(match, findSecret) {
    const shown = engine.viewJson(match, null)
    if (spectators) return shown
    if (!isProbed) probe(match, findSecret)
    const views = playersOf(JSON.parse(shown).ctx).map(playerID => JSON.parse(engine.viewJson(match, playerID)))
    const secret = findSecret(JSON.parse(shown), views, engine.wholeView(positionOf(match)))
    if (secret === null) return shown
    warnOnce(`spectators get no state, because not every player sees ${secret}: hide it from the playerID null, or pass --spectators`)
    return null
  }

  /** Returns the viewers' states as a list in JSON, or a single one if all get the same. @param {Match} match @param {Viewer[]} viewers @param {FindSecret} findSecret */
  function viewsOf(match, viewers, findSecret) {
    const seen = (/** @type {string} */ playerID) => engine.viewJson(match, playerID)
    const stateOf = (/** @type {string | null} */ position) =>
      position && `${position.slice(0, -1)},"_undo":[],"_redo":[],"_stateID":${match._stateID}}`
    if (!engine.hasSecrets) return viewers.length > 0 ? `[${stateOf(seen('0'))}]` : '[]'
    const states = viewers.map(viewer => {
      try {
        return stateOf(viewer === null ? guarded(match, findSecret) : seen(String(viewer)))
      } catch (error) {
        // Many a `playerView` fails for a spectator. One viewer must not stop the match.
        if (viewer === null) warnOnce('spectators get no state, because playerView fails for the playerID null')
        else console.error(error)
        return null
      }
    })
    return `[${states.map(String)}]`
  }

  /** Returns the members of an answer that describe a match. @param {Match} match @param {unknown} gameover */
  const stored = (match, gameover) => JSON.stringify({ state: match, gameover }).slice(1, -1)

  /** @param {Match} match @param {number} seat @param {Sent} sent */
  function play(match, seat, { type, name, args = '[]', stateID }) {
    const kind = ACTIONS.get(type)
    if (kind === undefined) throw new Refusal('That type of action is not allowed.')
    const isNamed = kind.endsWith('.')
    // A number from the future is as wrong as an outdated one.
    const choice = { action: isNamed ? kind + name : kind, args: isNamed ? args : '[]', stateID: stateID === match._stateID ? stateID : -1 }
    const isOffered = engine.offers(choice)
    if (!isOffered && (!isNamed || engine.events.includes(choice.action))) {
      const setting = isNamed ? `\`events: { ${name}: true }\`` : '`disableUndo: false`'
      warnOnce(`${choice.action} is refused, because the project's sources do not call it so. To allow it, set ${setting} in the game`)
    }
    return engine.play(match, String(seat), choice, isOffered)
  }

  /** @type {Record<string, (call: any, findSecret: FindSecret) => string>} */
  const calls = {
    start({ numPlayers, setupData }) {
      const match = engine.start(numPlayers, setupData)
      if (typeof match === 'string') throw new Refusal(match)
      return `{${stored(match, positionOf(match).ctx.gameover)}}`
    },
    move({ state, seat, action, viewers }, findSecret) {
      const { match, entries, gameover } = play(state, seat, action)
      const parts = entries.map(partOf)
      const redacted = parts.some(it => it.redacted) ? `,"redacted":[${parts.map(it => it.redacted ?? it.text)}]` : ''
      return `{${stored(match, gameover)},"log":[${parts.map(it => it.text)}]${redacted},"views":${viewsOf(match, viewers, findSecret)}}`
    },
    view: ({ state, viewers }, findSecret) => `{"views":${viewsOf(state, viewers, findSecret)}}`,
  }

  const rules = {
    /** Returns the answer as JSON. @param {{ op: string }} call @param {FindSecret} findSecret */
    serve(call, findSecret) {
      try {
        return calls[call.op](call, findSecret)
      } catch (error) {
        if (error instanceof Refusal) return JSON.stringify({ refused: error.message })
        throw error
      }
    },
    $adapter: STAMP,
    // The game has matches instead of battles.
    hasBots: false,
    start: () => ({}),
    choices: () => [],
    choose() {},
    end: () => ({ undecided: true }),
  }
  // The build defines this function, to inspect the game.
  Reflect.get(globalThis, 'serverv2Inspect')?.({ game, options: {}, engine, rules, styles: stylesOf(game) })
  return rules
}
