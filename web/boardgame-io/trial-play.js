// Plays random matches of a served game, and reports what is wrong. It is the worker of trial.js.
//
// Each match is played twice: stored after every move and in two processes, as by a cluster, and in the memory of a new
// process, as by boardgame.io's own server.

/** @import { Match } from './match.js' */
/** @import { Process } from './trial-process.js' */

import { Script } from 'node:vm'
import { parentPort, workerData } from 'node:worker_threads'

import { changesOf } from './changes.js'
import { isObject } from './instances.js'
import { generatorOf, load } from './trial-process.js'

/** @typedef {{ isError: boolean, text: string, at: [line: number, column: number][] }} Finding `at` has places in the bundle, the best first. */
/** @typedef {{ playerID: string, action: string, args: string, seed: number, isListed: boolean }} Move `isListed` if it is from `enumerate`. */
/** @typedef {{ match?: Match, json?: string, error?: any }} Outcome `json` has G and ctx, unless the move has failed or is refused. */

const MATCHES_MAX = 8
const TRIES_MAX = 400
/** Tries in a row that lead to no new G, after which a match is given up. */
const IDLE_MAX = 50
const QUOTE_CHARS = 80
const NOW = Date.UTC(2027, 0)
const UNSTORABLE = /^the state (cannot be stored|has more than)/
const ADVICE = 'Keep what a match needs in G, as data: not in a getter, a private field, a global, or a variable of a package'

/** @type {{ code: string, cpuMs: number, calls: string[], minor: number }} */
const { code, cpuMs, calls, minor } = workerData
const script = new Script(code, { filename: 'rules.js' })
const random = generatorOf(1)
const below = (/** @type {number} */ bound) => Math.floor(random() * bound)
/** @template T @param {T[]} list */
const pick = list => list[below(list.length)]
const quote = (/** @type {unknown} */ value) => String(JSON.stringify(value)).slice(0, QUOTE_CHARS)
const named = (/** @type {Move} */ { action, args }) => `${action}(${args.slice(1, -1).slice(0, QUOTE_CHARS)})`
const jsonOf = (/** @type {any} */ { G, ctx }) => JSON.stringify({ G, ctx })

const began = process.threadCpuUsage()
const hasTime = () => process.threadCpuUsage(began).user < 1_000 * cpuMs
/** What has been reported. */
const subjects = new Set()
let isRefused = false

/** @param {string} subject @param {boolean} isError @param {string} text @param {unknown} source The function at fault. @param {any} [error] */
function report(subject, isError, text, source, error) {
  const frames = Array.from(String(error?.stack).matchAll(/rules\.js:(\d+):(\d+)/g), ([, line, column]) => [
    Number(line) - 1,
    Number(column) - 1,
  ])
  const offset = typeof source === 'function' ? code.indexOf(String(source)) : -1
  const lines = code.slice(0, offset).split('\n')
  const at = [...frames, ...(offset < 0 ? [] : [[lines.length - 1, lines.at(-1)?.length]])]
  if (!subjects.has(`${isError} ${subject}`)) parentPort?.postMessage({ isError, text, at })
  subjects.add(`${isError} ${subject}`)
  isRefused ||= isError
}

/** Returns the keys and values at every depth. @param {unknown} value @returns {unknown[]} */
const partsOf = value =>
  isObject(value) ? Object.entries(value).flatMap(([key, part]) => [...(Array.isArray(value) ? [] : [key]), part, ...partsOf(part)]) : []

/** Returns a text that the order of lists does not change. @param {string} json */
const unordered = json =>
  JSON.stringify(JSON.parse(json).G, (_, it) => (Array.isArray(it) ? it.map(item => JSON.stringify(item)).sort() : it))

/** A match that is never stored. */
class Original {
  /** @type {any} */
  state
  lastId = 0

  /** @param {number} players @param {number} seed @param {Move[]} moves @param {number} [shift] Changes the random numbers and the time. */
  constructor(players, seed, moves, shift = 0) {
    this.process = load(script, `trial ${seed}`)
    this.shift = shift
    this.process.reset(seed + shift, NOW + shift)
    ;[this.state, this.lastId] = this.process.engine.initialise(players, undefined)
    for (const move of moves) this.play(move, true)
  }

  /** Returns the JSON after a move, if the game takes it. @param {Move} move @param {boolean} isKept */
  play({ playerID, action, args, seed }, isKept) {
    const { engine, parse, reset } = this.process
    const [kind, type] = action.split(/\.(.*)/s)
    reset(seed + this.shift, NOW + this.shift)
    try {
      const made = { type: kind === 'moves' ? 'MAKE_MOVE' : 'GAME_EVENT', payload: { type, args: parse(args), playerID } }
      const [next, lastId] = engine.apply(this.state, this.lastId, made)
      if (next._stateID === this.state._stateID) return undefined
      if (isKept) [this.state, this.lastId] = [next, lastId]
      return jsonOf(next)
    } catch {
      return undefined
    }
  }
}

class Trial {
  /** The moves that the stored match has taken. @type {Move[]} */
  moves = []
  /** Unset once random ids have made the two differ. @type {Original | undefined} */
  original

  /** @param {Process[]} processes @param {number} players @param {number} seed */
  constructor(processes, players, seed) {
    this.processes = processes
    this.players = players
    this.seed = seed
  }

  get process() {
    return this.processes[this.moves.length % this.processes.length]
  }

  /** @param {number} seed @param {(engine: Process['engine']) => { match: Match | string }} run @returns {Outcome} */
  #outcomeOf(seed, run) {
    const { engine, parse, reset } = this.process
    reset(seed, NOW)
    try {
      const { match } = run(engine)
      if (typeof match === 'string') return { error: new Error(match) }
      return { match: parse(JSON.stringify(match)), json: jsonOf(engine.positionOf(match)) }
    } catch (error) {
      return engine.isRefusal(error) ? {} : { error: error ?? String(error) }
    }
  }

  /** @param {Match} match @param {Move} move */
  #play = (match, move) => this.#outcomeOf(move.seed, engine => engine.play(match, move.playerID, move, true))

  /** Returns why the match has not started, if it has not. */
  run() {
    const { game, engine } = this.process
    if (game.seed === undefined) engine.game.seed = `trial ${this.seed}`
    let now = this.#outcomeOf(this.seed, it => ({ match: it.start(this.players, undefined) }))
    if (!now.match) return now.error
    this.original = new Original(this.players, this.seed, [])
    this.#compare(now.json, jsonOf(this.original.state), undefined, game.setup)
    const seen = new Set()
    for (let [tries, idle] = [0, 0]; tries < TRIES_MAX && idle < IDLE_MAX && !isRefused && hasTime(); tries++, idle++) {
      const { match } = /** @type {{ match: Match }} */ (now)
      const move = this.#draw(match)
      if (!move) break
      const [next, source] = [this.#play(match, move), this.#sourceOf(match, move)]
      const expected = this.original?.play(move, Boolean(next.match))
      if (!next.error) this.#compare(next.json, expected, move, source)
      else {
        const isStopped = UNSTORABLE.test(next.error.message) && (move.isListed || expected !== undefined)
        if (isStopped || move.isListed)
          report(move.action, isStopped, `${named(move)} fails: ${next.error.message ?? next.error}`, source, next.error)
      }
      if (!next.match) continue
      if (engine.hasSecrets) this.#checkName(now, move, next, source)
      const G = JSON.stringify(JSON.parse(String(next.json)).G)
      if (seen.size < seen.add(G).size) idle = 0
      this.moves.push(move)
      now = next
    }
    return undefined
  }

  /** @param {Match} match @param {Pick<Move, 'action' | 'playerID'>} move @returns {any} */
  #definitionOf(match, { action, playerID }) {
    const { engine } = this.process
    return action.startsWith('moves.')
      ? engine.game.flow.getMove(engine.positionOf(match).ctx, action.slice('moves.'.length), playerID)
      : {}
  }

  /** @param {Match} match @param {Pick<Move, 'action' | 'playerID'>} move */
  #sourceOf(match, move) {
    const definition = this.#definitionOf(match, move)
    return definition?.move ?? definition
  }

  /** Draws a move from `enumerate`, or else guesses its arguments. @param {Match} match @returns {Move | undefined} */
  #draw(match) {
    const { engine } = this.process
    const position = engine.positionOf(match)
    const active = Array.from({ length: this.players }, (_, seat) => String(seat)).filter(it => engine.isActive(position, it))
    if (active.length === 0) return undefined
    const [playerID, seed] = [pick(active), below(2 ** 31)]
    const moves = engine.movesOf(position, playerID).map(name => `moves.${name}`)
    const events = engine.events.filter(
      it => /\.(end(Turn|Stage|Phase)|pass)$/.test(it) && (engine.actions.includes(it) || calls.includes(it)),
    )
    const parts = partsOf(JSON.parse(jsonOf(position)).G)
    const isLegal = (/** @type {{ action: string }} */ { action }) => [...moves, ...events].includes(action)
    /** @type {{ action: string, args: string }[]} */
    let listed = []
    try {
      listed = engine.enumerated(match, playerID).filter(isLegal)
    } catch {
      // Only bots call it, and they are the front end's.
    }
    if (listed.length > 0 && below(8) > 0) return { ...pick(listed), playerID, seed, isListed: true }
    const action = pick(moves.length === 0 || (events.length > 0 && below(8) === 0) ? events : moves)
    if (!action) return undefined
    const words = Array.from(String(this.#sourceOf(match, { action, playerID })).matchAll(/"([\w -]*)"/g), ([, word]) => word)
    const guess = () =>
      pick([below(2), below(4), below(10), below(60), below(2) > 0, pick(active), [below(4)], pick(words), pick(parts), pick(parts)]) ?? 0
    const length = action.startsWith('moves.') ? pick([0, 1, 1, 1, 2, 2, 3]) : 0
    return { action, args: JSON.stringify(Array.from({ length }, guess)), playerID, seed, isListed: false }
  }

  /** @param {string | undefined} stored @param {string | undefined} guessed @param {Move | undefined} move @param {unknown} source */
  #compare(stored, guessed, move, source) {
    if (!this.original || stored === guessed) return
    /** @param {number} shift @returns {[Original, string | undefined]} */
    const replay = shift => {
      const it = new Original(this.players, this.seed, this.moves, shift)
      return [it, move ? it.play(move, stored !== undefined) : jsonOf(it.state)]
    }
    // A refused move may have changed an instance there.
    const [original, expected] = replay(0)
    this.original = original
    if (stored === expected) return
    const what = move ? named(move) : 'setup'
    const subject = 'a match that is stored differs from one that is not'
    if (!stored || !expected)
      return report(subject, true, `${subject}: only ${stored ? 'the first' : 'the second'} takes ${what}. ${ADVICE}`, source)
    const { lost, gained } = changesOf(JSON.parse(stored), JSON.parse(expected))
    const { path, value } = gained[0] ?? lost[0] ?? {}
    if (!path) return
    // A package may draw the bytes of its ids in advance.
    const other = replay(1_000_003)[1]
    if (other && [...path, value].some(it => typeof it === 'string' && /\D/.test(it) && it.length >= 8 && !other.includes(it))) {
      this.original = undefined
      return
    }
    const [ours, theirs] = [lost, gained].map(list => quote(list.find(it => String(it.path) === String(path))?.value))
    report(subject, true, `${subject}: after ${what}, ${path.join('.')} is ${ours} instead of ${theirs}. ${ADVICE}`, source)
  }

  /** Looks for another move that only its name in the log tells from this one. @param {Outcome} before @param {Move} move @param {Outcome} after @param {unknown} source */
  #checkName(before, move, after, source) {
    const [{ engine }, match] = [this.process, /** @type {Match} */ (before.match)]
    const countOf = (/** @type {Move} */ it) => Math.max(this.#sourceOf(match, it).length - (minor < 50 ? 2 : 1), 0)
    const isPublic = (/** @type {Move} */ it) => this.#definitionOf(match, it).redact === false
    // A game may take arguments that no board sends, and do nothing with them.
    const effectOf = (/** @type {Outcome} */ { json }) => String(json).replace(/"(numMoves":\d+|_activePlayersNumMoves":\{[^}]*\})/g, '')
    const isIdle = (/** @type {Outcome} */ it) => effectOf(it) === effectOf(before)
    if (!move.action.startsWith('moves.') || isPublic(move) || isIdle(after) || JSON.parse(move.args).length < countOf(move)) return
    const others = Array.from({ length: this.players }, (_, seat) => String(seat)).filter(it => it !== move.playerID)
    for (const name of engine.movesOf(engine.positionOf(match), move.playerID)) {
      const twin = { ...move, action: `moves.${name}` }
      if (twin.action === move.action || isPublic(twin) || countOf(twin) !== countOf(move)) continue
      const other = this.#play(match, twin)
      if (!other.json || isIdle(other) || unordered(other.json) === unordered(String(after.json))) continue
      const viewOf = (/** @type {Outcome} */ it, /** @type {string} */ id) => engine.viewJson(/** @type {Match} */ (it.match), id)
      try {
        if (!others.some(id => viewOf(other, id) === viewOf(after, id))) continue
      } catch {
        continue
      }
      const text = `other players cannot tell ${move.action} from ${twin.action} on their boards, but read the name in their log`
      const advice = 'Make them one move with the choice as an argument, or give one `redact: false` if the choice is public'
      return report(move.action, true, `${text}. ${advice}`, source)
    }
  }
}

const processes = [load(script, ''), load(script, '')]
const { game } = processes[0]
const least = game.minPlayers ?? Math.min(2, game.maxPlayers ?? 2)
const failures = []
let played = 0
for (; played < MATCHES_MAX && !isRefused && (played === 0 || hasTime()); played++) {
  const players = Math.min(least + (played % 4), game.maxPlayers ?? Infinity)
  const failure = new Trial(played % 2 ? processes.toReversed() : processes, players, played).run()
  if (failure) failures.push(failure)
}
const unstorable = failures.find(it => UNSTORABLE.test(it.message))
if (unstorable) report('setup', true, `no match can start: ${unstorable.message}`, game.setup)
else if (failures.length === played)
  report(
    'setup',
    false,
    `no match was tried, because none starts without setupData: ${failures[0].message ?? failures[0]}`,
    game.setup,
    failures[0],
  )
