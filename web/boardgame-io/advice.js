// Tells the author what a game needs before it meets players. The build has loaded the rules, and read their sources.

/** @import { Options } from './index.js' */
/** @import { Engine } from './match.js' */

import { extname } from 'node:path'

/** @typedef {{ game: any, options: Options, engine: Engine, rules: any, styles: { foreign: string[] } }} Inspected */
/** @typedef {{ min: number, max: number }} Seats */

const SEATS_MAX = 8
const SEATS_GIVEN = /\b(?:num|min|max)_?Players\s*[:=][\s{]*(\d)\b/gi
const SEATS_COMPARED = /\bnumPlayers\s*(?:===?|[<>]=)\s*(\d)\b/g
const IMPORTED_PICTURE = /\bimport\s+(\w+)\s+from\s*["'][^"']+\.(?:png|jpe?g|gif|webp|avif|svg)["']/gi
const REQUESTS =
  /\b(?:fetch|new (?:WebSocket|EventSource|XMLHttpRequest|LobbyClient))\([^\n(),]{0,80}|\bfrom\s*["'](?:axios|superagent|ky|socket\.io-client)["']/g
const REMOTE_PICTURE = /https?:\/\/[^"'`\s()]{1,300}\.(?:png|svg|jpe?g|webp|gif)\b|(?<=\bsrc=\{?["'`])https?:\/\/[^"'`\s?$]{1,300}/g
const DEVICES = /\bgetUserMedia\b|\bnavigator\.geolocation\b/g
const VARIABLE = /\b(process\.env|import\.meta\.env)\.([A-Z][A-Z\d_]*)/g
/** The public files that only a site of its own needs. */
const SITE_FILE = /^(index\.html|robots\.txt|manifest\.json)$|\.(webmanifest|map)$/
const PICTURE_URL = /["'`]\/([\w-]+\/)([\w/-]*)(?:\$\{[^}\n]*\}|[^"'`\n$])*\.(?:png|svg|jpe?g|webp|gif)["'`]/g
const MULTIPLAYER = /\bmultiplayer\s*[:,}](?!\s*false)|<Lobby\b|boardgame\.io\/server/
/** The prop, as opposed to a parameter of the same name or a move's context. */
const OWN_SEAT = /props\??\.playerID\b|\{(?=[\w\s,]*\bmoves\b)[\w\s,]*\bplayerID\b|\bplayerID\b[\w\s,]*\}\s*=\s*(this\.)?props/
const REMOTE_FILE = /https?:\/\/[^"'`\s()]{1,300}\.(?:woff2?|ttf|otf|mp3|wav|ogg|glb|gltf|hdr)\b/g
const NAMES_SHOWN = 10
/** Turning the event off is no use of it. */
const ACTIVE_PLAYERS = /activePlayers(?!["']?\s*:\s*false)/i
const SEVERAL_ACTIVE = /\b(all|others)["']?\s*:|ActivePlayers\s*\.\s*(ALL|OTHERS)|\bvalue\s*[:,}]|setActivePlayers\W*\(\s*[[\w]/

/** @param {string[] | null | undefined} names */
function listOf(names) {
  const all = [...new Set(names)]
  return all.slice(0, NAMES_SHOWN).join(', ') + (all.length > NAMES_SHOWN ? ` and ${all.length - NAMES_SHOWN} more` : '')
}

/**
 * Guesses from the numbers of players with which a game starts. Many start with any, so those that the sources name come first.
 * @param {string} source
 * @param {(count: number) => boolean} starts
 * @returns {Seats}
 */
export function guessSeats(source, starts) {
  const all = Array.from({ length: SEATS_MAX - 1 }, (_, at) => at + 2)
  const working = all.filter(starts)
  if (working.length === 0 && starts(1)) return { min: 1, max: 1 }
  const [given, compared] = [SEATS_GIVEN, SEATS_COMPARED].map(pattern => Array.from(source.matchAll(pattern), it => Number(it[1])))
  const usual = working.length < all.length ? working : [2]
  const named = [...(given.some(it => working.includes(it)) ? given : usual), ...compared].filter(it => working.includes(it))
  const min = named.length > 0 ? Math.min(...named) : 2
  let max = min
  while (max < Math.max(...named) && working.includes(max + 1)) max++
  return { min, max }
}

/**
 * Returns the seats for a pack that declares none. Throws if the game cannot play with those that it has.
 * @param {Inspected} inspected
 * @param {Seats | undefined} declared
 * @param {(() => Seats) | undefined} guess Absent if the build may not write seats.
 * @param {(text: string) => void} warn
 * @returns {Seats | undefined}
 */
export function seatsFor({ game: { minPlayers, maxPlayers } }, declared, guess, warn) {
  if (minPlayers > SEATS_MAX) throw new Error(`the game needs at least ${minPlayers} players, but a battle has at most ${SEATS_MAX}`)
  const guessed = guess && !declared && !maxPlayers ? guess() : { min: 2, max: 2 }
  const max = Math.min(maxPlayers ?? Math.max(minPlayers ?? 1, guessed.max), SEATS_MAX)
  const own = { min: Math.max(minPlayers ?? Math.min(guessed.min, max), 1), max }
  if (!declared && !maxPlayers) {
    const range = own.min < max ? `${own.min} to ${max}` : max
    warn(
      `the game has no maxPlayers, so it gets ${range} seats as a guess. If that is wrong, set "seats": {"min": …, "max": …} in pack.json.`,
    )
  } else if (!declared && maxPlayers > (guess ? max : 2)) {
    const advice = guess ? 'A battle cannot have more' : `Set "seats": ${JSON.stringify(own)} in pack.json`
    warn(`the game allows ${maxPlayers} players, but gets ${guess ? max : 2} seats. ${advice}.`)
  }
  if (!declared && guess) return own
  const { min: least, max: most } = declared ?? { min: 2, max: 2 }
  const advice = `set "seats": ${JSON.stringify(own)} in pack.json`
  if (least < minPlayers) throw new Error(`the game needs at least ${minPlayers} players: ${advice}`)
  if (most > maxPlayers) throw new Error(`the game's maxPlayers is ${maxPlayers}: ${advice}`)
  return undefined
}

/**
 * Returns the warnings about a game.
 * @param {Inspected} inspected
 * @param {{ source: string, boardSource: string }} sources The game's and the board's own files.
 * @param {Seats} seats
 * @param {boolean} hasRuleSets Whether a rule set may supply the `setupData`.
 */
export function adviceFor({ game, options, engine, rules, styles }, { source, boardSource }, { min, max }, hasRuleSets) {
  const warnings = []
  const { foreign } = styles
  if (foreign.length > 0) {
    warnings.push(
      `the game mixes (G, ctx) with ({ G, ctx }). The installed boardgame.io gives the wrong arguments to ${foreign.join(', ')}.`,
    )
  }
  if (!game.endIf && !options.endIf && game.events?.endGame !== true && !/\bendGame\W{0,3}\(/.test(source)) {
    warnings.push('the game never sets gameover, so its winner can lose on time. Pass `endIf` to toRules(), and return the winner from G.')
  }
  if (game.events?.endGame === undefined && /\bevents\W{1,2}endGame\b/.test(boardSource) && !/\bendGame\b/.test(source)) {
    warnings.push("the board calls endGame, with which a player can name the winner. To allow that, set it to true in the game's `events`.")
  }
  const isEnumerated = (options.enumerate ?? game.ai?.enumerate) && !engine.hasSecrets
  if (max > 1 && !options.isAwaited && !isEnumerated && ACTIVE_PLAYERS.test(source) && SEVERAL_ACTIVE.test(source)) {
    warnings.push(
      'several players can be active. If one of them stalls, the battle ends unrated, unless you pass `isAwaited` to toRules().',
    )
  }
  for (const count of new Set([min, max])) {
    try {
      rules.start(Array(count).fill({}), () => {}, { settings: {} })
    } catch (error) {
      if (!hasRuleSets) warnings.push(`the game does not start with ${count} players: ${error}`)
    }
  }
  return [...new Set(warnings)]
}

/** Returns the warning about a game that accepts none of the first moves that it enumerates. @param {Inspected} inspected @param {Seats} seats */
export function botAdviceFor({ engine, rules }, { min }) {
  /** @type {unknown} */
  let failure
  try {
    const state = rules.start(Array(min).fill({}), () => {}, { settings: {} })
    for (const playerID of state.active) {
      for (const choice of rules.suggest(state, Number(playerID))) {
        try {
          engine.play(state.match, playerID, choice, engine.offers(choice) || engine.events.includes(choice.action))
          return []
        } catch (error) {
          failure = error
        }
      }
    }
  } catch {
    // The game may need a rule set's setupData.
  }
  return failure ? [`bots are off, because every first move from \`enumerate\` fails (${failure}). Check their arguments.`] : []
}

/**
 * Returns the warnings about a board.
 * @param {string} source The board's own files.
 * @param {string[]} files The public files.
 */
export function boardAdviceFor(source, files) {
  const warnings = []
  const requests = listOf(source.match(REQUESTS)?.map(it => (it.startsWith('from') ? it.slice(4).trim() : `${it})`)))
  if (requests)
    warnings.push(`the board seems to send requests: ${requests}. A look can fetch only its own assets, so those to a server fail.`)
  const pictures = listOf(source.match(REMOTE_PICTURE))
  if (pictures) warnings.push(`the board may show ${pictures}. A look cannot load from another site: import a copy instead.`)
  const missing = [...source.matchAll(PICTURE_URL)].find(
    ([, dir, rest]) => !files.some(file => file.startsWith(dir) || (rest && file.startsWith(rest))),
  )
  if (missing) warnings.push(`the public directory has nothing at /${missing[1]}. Pass \`public: { dir, url }\` in build.mjs.`)
  const names = Array.from(source.matchAll(IMPORTED_PICTURE), ([, name]) => name)
  const members = listOf(names.flatMap(name => source.match(new RegExp(`(?<![\\w.])${name}\\.(src|width|height)\\b`, 'g')) ?? []))
  if (members) warnings.push(`the board reads ${members}, as in Next.js. Here an imported picture is its URL.`)
  return warnings
}

/** Returns the warnings about devices, and about fonts, sounds and models on other sites, without which a board may stay blank. @param {string} code The built look, with its packages. */
export function remoteAdviceFor(code) {
  const [named, devices] = [REMOTE_FILE, DEVICES].map(pattern => listOf(code.match(pattern)))
  return [
    named && `the board or one of its packages may need ${named}. A look cannot load from another site: import a copy instead.`,
    devices && `the board or one of its packages may use ${devices}. A look has no camera, microphone or location.`,
  ].filter(Boolean)
}

/** Returns the warning about a board for one shared screen. @param {string} source The board's own files. @param {string} appSource @param {Seats} seats */
export const seatAdviceFor = (source, appSource, { max }) =>
  max > 1 && !MULTIPLAYER.test(appSource) && !OWN_SEAT.test(source)
    ? ['the app seems made for one shared screen: it has no `multiplayer`, and its board ignores playerID. Check each seat in /rules/.']
    : []

/** Returns the warning about the public files that are left out. @param {string[]} files @param {boolean} hasAssets */
export function droppedAdviceFor(files, hasAssets) {
  const dropped = files.filter(file => !SITE_FILE.test(file))
  const named = listOf(dropped)
  const advice = hasAssets
    ? `The server does not serve ${listOf(dropped.map(file => extname(file) || file))}. If the board needs one, import it in src/look`
    : 'Add "assets": "assets" to pack.json'
  return named ? [`these public files are left out: ${named}. ${advice}.`] : []
}

/** Returns the warning about variables that are read but have no value. @param {string} source @param {Record<string, string>} define As for esbuild. @param {string} [advice] */
export function variableAdviceFor(source, define, advice = 'pass it in `esbuild: { define }` in build.mjs') {
  const unset = [...source.matchAll(VARIABLE)].filter(([whole, owner, name]) => !(whole in define || define[owner]?.includes(`"${name}":`)))
  const named = listOf(unset.map(([whole]) => whole))
  return named ? [`these variables have no value: ${named}. If one is needed, ${advice}.`] : []
}
