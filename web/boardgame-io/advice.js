// Tells the author what a game needs before it meets players. The build has loaded the rules, and read their sources.

/** @import { Options } from './index.js' */
/** @import { Engine } from './match.js' */

/** @typedef {{ game: any, options: Options, engine: Engine, rules: any, styles: { foreign: string[] } }} Inspected */
/** @typedef {{ min: number, max: number }} Seats */

const SEATS_MAX = 8
/** The events that clients may call unless the game turns them off. */
const EVENTS = ['endTurn', 'pass', 'endPhase', 'setPhase', 'endStage', 'setStage', 'setActivePlayers']
const REQUESTS = /\bfetch\(|\bfrom\s*["'](axios|superagent|ky)["']/
const PICTURE_URL = /["'`]\/([\w-]+\/)[^"'`\n]*\.(?:png|svg|jpe?g|webp|gif)["'`]/g
const REMOTE_FILE = /https?:\/\/[^"'`\s()]{1,300}\.(?:woff2?|ttf|otf|mp3|wav|ogg|glb|gltf|hdr)\b/g
const REMOTE_FILES_SHOWN = 3
/** Turning the event off is no use of it. */
const ACTIVE_PLAYERS = /activePlayers(?!["']?\s*:\s*false)/i
const SEVERAL_ACTIVE = /\b(all|others)["']?\s*:|ActivePlayers\s*\.\s*(ALL|OTHERS)|\bvalue\s*[:,}]|setActivePlayers\W*\(\s*[[\w]/

/**
 * Returns the seats that the pack should get, if it needs others. Throws if the game cannot play with those that it has.
 * @param {Inspected} inspected
 * @param {Seats | undefined} declared
 * @param {boolean} mayWrite
 * @returns {Seats | undefined}
 */
export function seatsFor({ game: { minPlayers, maxPlayers } }, declared, mayWrite) {
  if (minPlayers > SEATS_MAX) throw new Error(`the game needs at least ${minPlayers} players, but a battle has at most ${SEATS_MAX}`)
  const max = Math.min(maxPlayers ?? Math.max(minPlayers ?? 2, 2), SEATS_MAX)
  const own = { min: Math.max(minPlayers ?? Math.min(2, max), 1), max }
  if (!declared && mayWrite) return own.min === 2 && own.max === 2 ? undefined : own
  const { min: least, max: most } = declared ?? { min: 2, max: 2 }
  const advice = `set "seats": ${JSON.stringify(own)} in pack.json`
  if (least < minPlayers) throw new Error(`the game needs at least ${minPlayers} players: ${advice}`)
  if (most > maxPlayers) throw new Error(`the game's maxPlayers is ${maxPlayers}: ${advice}`)
  return undefined
}

/**
 * Returns the warnings about a game.
 * @param {Inspected} inspected
 * @param {string} source The game's own files.
 * @param {Seats} seats
 * @param {boolean} hasRuleSets Whether a rule set may supply the `setupData`.
 */
export function adviceFor({ game, options, engine, rules, styles }, source, { min, max }, hasRuleSets) {
  const warnings = []
  const { foreign } = styles
  if (foreign.length > 0) {
    warnings.push(
      `the game mixes (G, ctx) with ({ G, ctx }). The installed boardgame.io gives the wrong arguments to ${foreign.join(', ')}.`,
    )
  }
  const open = EVENTS.filter(name => game.events?.[name] === undefined)
  if (open.length > 0) warnings.push(`a player can call ${open.join(', ')} at will. Set each to false or true in the game's \`events\`.`)
  if (!game.endIf && !options.endIf && game.events?.endGame !== true && !/\bendGame\W{0,3}\(/.test(source)) {
    warnings.push('the game never sets gameover, so its winner can lose on time. Pass `endIf` to toRules(), and return the winner from G.')
  }
  const isEnumerated = (options.enumerate ?? game.ai?.enumerate) && !engine.hasSecrets
  if (max > 1 && !options.isAwaited && !isEnumerated && ACTIVE_PLAYERS.test(source) && SEVERAL_ACTIVE.test(source)) {
    warnings.push(
      'several players can be active. If one of them stalls, the battle ends unrated, unless you pass `isAwaited` to toRules().',
    )
  }
  for (const count of new Set([min, max])) {
    try {
      const { match } = rules.start(Array(count).fill({}), () => {}, { settings: {} })
      const secret = !options.spectators && engine.secretOfSpectators(match)
      if (secret) warnings.push(`spectating is off, because playerView ${secret}. Correct it, or pass \`spectators: true\` to toRules().`)
    } catch (error) {
      if (!hasRuleSets) warnings.push(`the game does not start with ${count} players: ${error}`)
    }
  }
  return [...new Set(warnings)]
}

/**
 * Returns the warnings about a board.
 * @param {string} source The board's own files.
 * @param {string[]} files The public files.
 */
export function boardAdviceFor(source, files) {
  const warnings = []
  if (REQUESTS.test(source))
    warnings.push('the board seems to send requests. A look can fetch only its own assets, so those to a server fail.')
  const missing = [...source.matchAll(PICTURE_URL)].find(([, dir]) => !files.some(file => file.startsWith(dir)))
  if (missing) warnings.push(`the public directory has nothing at /${missing[1]}. Pass \`public: { dir, url }\` in build.mjs.`)
  return warnings
}

/** Returns the warnings about fonts, sounds and models on other sites, without which a board may stay blank. @param {string} code The built look, with its packages. */
export function remoteAdviceFor(code) {
  const urls = [...new Set(code.match(REMOTE_FILE))]
  const more = urls.length > REMOTE_FILES_SHOWN ? ` and ${urls.length - REMOTE_FILES_SHOWN} more` : ''
  const named = urls.slice(0, REMOTE_FILES_SHOWN).join(', ') + more
  return named ? [`the board or one of its packages may need ${named}. A look cannot load from another site: import a copy instead.`] : []
}

/** Returns the warning about a board that cannot tell which of several players it serves. @param {string} source The board's own files. @param {Seats} seats */
export const seatAdviceFor = (source, { max }) =>
  max > 1 && !/\b(playerID|isActive)\b/.test(source)
    ? ['the board never reads playerID or isActive. If it was made for one shared screen, it may move for the wrong player.']
    : []
