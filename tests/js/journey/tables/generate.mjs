// Makes the steps of a table journey. Consecutive seeds take the replication modes, the ways to start and the numbers of
// seats in turn, so that a few journeys draw all of them.

import { Dice } from '../dice.mjs'
import { format, parse } from '../script.mjs'
import { NAMES } from './club.mjs'
import { GAMES, MODES, SEATS } from './packs.mjs'

const SCENES_PER_JOURNEY = 4
/** The games have their own dice. With this offset, the fixed seeds draw every change of a game. */
const GAME_SEED_OFFSET = 99_000
const LIVE = ['queue', 'room', 'backend', 'queue with bots', 'room with bots'].map(way => `live ${way}`)
const DAYS = ['queue', 'invitation', 'backend'].map(way => `correspondence ${way}`)
const WAYS = [...LIVE, ...DAYS, 'correspondence room', 'live backend']

/** What a long run must have made happen. */
export const EXPECTED = [
  ...[...new Set(WAYS), 'live room again', 'live rematch', 'correspondence rematch', 'with sides', 'with an absent player', 'refused', 'refused by a retired game'].map(it => `start: ${it}`),
  ...MODES.flatMap(mode => SEATS.map(seats => `replicate ${mode}: ${seats} seats`)),
  ...['queue', 'room', 'invitation', 'backend'].map(it => `named game: ${it}`),
  ...['new version', 'new default', 'retirement'].flatMap(it => [`${it}: during a battle`, `${it}: while players wait`]),
  'ban: in a battle',
  'erasure: in a battle',
]

/** Makes one line of several steps, which is dropped or interrupted only as a whole. @param {...(string | string[])} steps */
const together = (...steps) => steps.flat().join('; ')

/**
 * Draws a scene's game, and a change of the games while its players wait or play.
 * @param {Dice} dice
 * @returns {{prefix: string, other: string, before: string[], waiting: string[], playing: string[], after: string[]}}
 */
function plot(dice) {
  const [game, other] = dice.some(GAMES, 2)
  const isNamed = dice.chance(0.7)
  const change = dice.pick([`deploy ${game}`, `default ${other}`, `retire ${game}`])
  const [isRetired, isEarly] = [change.startsWith('retire'), dice.chance(0.4)]
  return {
    prefix: isNamed || isRetired ? `${game}/` : '',
    other,
    before: [...GAMES.map(it => `restore ${it}`), `default ${isRetired || (isNamed && change.startsWith('deploy')) ? other : game}`],
    waiting: isEarly ? [change] : [],
    playing: isEarly ? [] : [change],
    after: isRetired ? [`restore ${game}`] : [],
  }
}

/** @param {Dice} dice @param {string} way @param {number} seats @param {boolean} hasDays @param {ReturnType<typeof plot>} games */
function scene(dice, way, seats, hasDays, games) {
  const [pace, origin, hasBots] = way.split(' ')
  const bots = hasBots ? Math.min(seats - 1, dice.pick([1, 2])) : 0
  const size = { 'live queue': Math.max(seats, 3), 'live queue with bots': 1, 'correspondence queue': 2 + (seats % 2) }[way] ?? seats - bots
  const [fan, ...players] = dice.some(NAMES, size + 1)
  const [[host, ...guests], stake] = [players, dice.pick([2, 5, 9])]
  const family = pace === 'live' ? 'live' : 'days'
  const ruleSetId = origin === 'queue' ? (hasBots ? 'bots' : `${family}${size}`) : pace === 'live' && seats === 4 ? 'pairs' : family
  const ruleSet = games.prefix + ruleSetId
  const all = (action, rest = '', who = players) => who.map(it => `${action} ${it} ${rest}`)
  const back = () => players.map(it => `back ${it} ${dice.pick([1, 2, 3])}`)
  const [other, assign] = [dice.pick(players), `assign ${ruleSet} ${stake} ${dice.pick(['rated', 'unrated', 'unlisted'])} ${players.join(' ')}`]
  // The backend finds one of its players elsewhere, or away, or both.
  const elsewhere = hasDays ? [] : dice.pick([[], [`request ${other} live8`], [`host ${other} live 1`]])
  // The same queue of another game must not get this player.
  const stranger = hasBots || origin !== 'queue' ? [] : [`request ${fan} ${games.other}/${ruleSetId}`]
  const [first, ...rest] = {
    queue: all('request', ruleSet),
    room: [`host ${host} ${ruleSet} ${stake}`, ...all('enter', host, guests), `begin ${host} ${bots}`],
    invitation: [`invite ${host} ${seats} ${stake} ${ruleSet}`, `away ${host}`, ...all('accept', host, guests)],
    backend: [...elsewhere, `${dice.pick(['back', 'drop', 'away'])} ${other}`, assign, pace === 'live' ? assign : `leave ${other}`],
  }[origin]
  // A retirement ends the wait. The request is then repeated in vain, and again once the game is back.
  const retry = origin === 'backend' ? [assign, ...games.after] : [first, ...games.after, first]
  const isEnded = games.waiting.length > 0 && games.after.length > 0
  const start = [together(stranger, first, games.waiting, isEnded ? retry : []), ...rest]
  const watch = together(stranger.map(() => `leave ${fan}`), `watch ${fan} ${host}`, games.playing)
  const play = count => Array(count).fill(`play ${host}`)
  const round = [...play(size), together(play(1), isEnded ? [] : games.after)]
  const days = () => (hasDays ? [...all(dice.pick(['leave', 'away'])), `days ${dice.pick([1, 2])}`, ...back()] : [])
  const mishap = [`${dice.pick(['resign', 'ban', 'erase', 'drop', 'away'])} ${dice.pick(players)}`, ...days()]
  const isRepeated = !hasBots && dice.chance(0.7)
  const next = isRepeated ? [`win ${host}`, ...(origin === 'room' ? [`begin ${host}`] : all('again')), ...play(2)] : []
  const lines = [...start, ...back(), watch, ...round, ...days(), ...next, ...days(), ...mishap, ...play(1), `win ${other}`]
  return { players, fan, lines, before: [...all('unban'), ...back(), ...all('win'), ...all('leave'), ...games.before] }
}

/** @param {Dice} dice @param {{players: string[], fan: string}} scene @returns {[string[], string[]?]} */
function interruption(dice, { players, fan }) {
  const [who, node] = [dice.pick([...players, fan]), dice.pick([1, 2, 3])]
  const [go, back] = [`${dice.pick(['drop', 'away'])} ${who}`, `back ${who} ${node}`]
  return dice.weighted([
    [10, [[go, back]]],
    [6, [[go], [back]]],
    [12, [[`${dice.pick(['wave', 'wave', 'review', 'play'])} ${who}`]]],
    [2, [[`${dice.pick(['resign', 'resign', 'leave', 'abort'])} ${who}`]]],
    [0.7, [[`ban ${who}`], [`unban ${who}`, back]]],
    [0.7, [[`erase ${who}`]]],
    [1, [[dice.pick([`play ${who} ${node}`, `crash ${node} ${dice.pick(['kill', 'drain'])}`])], ['restart']]],
  ])
}

/**
 * @param {number} seed
 * @param {boolean} hasDays Whether days pass, fewer than the 30 of a ticket. Nothing is live then.
 * @returns {import('../script.mjs').Step[]}
 */
export function generate(seed, hasDays) {
  const [dice, gameDice, ways] = [new Dice(seed), new Dice(seed + GAME_SEED_OFFSET), hasDays ? DAYS : WAYS]
  const script = [`replicate ${MODES[seed % MODES.length]}`]
  function* scenes() {
    for (let count = 0; count < SCENES_PER_JOURNEY; count += 1) {
      const number = Math.floor(seed / MODES.length) * SCENES_PER_JOURNEY + count
      const next = scene(dice, ways[(seed * SCENES_PER_JOURNEY + count) % ways.length], SEATS[number % SEATS.length], hasDays, plot(gameDice))
      script.push(...next.before)
      yield next
    }
    script.push(...NAMES.map(it => `back ${it}`), ...NAMES.map(it => `win ${it}`))
  }
  return parse(format(dice.interleave(scenes(), it => interruption(dice, it), script)))
}
