// Makes the steps of a table journey. Consecutive seeds take the replication modes, the ways to start and the numbers of
// seats in turn, so that a few journeys draw all of them.

import { Dice } from '../dice.mjs'
import { NAMES } from './club.mjs'
import { MODES, SEATS } from './packs.mjs'

const SCENES_PER_JOURNEY = 4
const LIVE = ['queue', 'room', 'backend', 'queue with bots', 'room with bots'].map(way => `live ${way}`)
const DAYS = ['queue', 'invitation', 'backend'].map(way => `correspondence ${way}`)
const WAYS = [...LIVE, ...DAYS, 'correspondence room', 'live backend']

/** What a long run must have made happen. */
export const EXPECTED = [
  ...[...new Set(WAYS), 'live room again', 'live rematch', 'correspondence rematch', 'with sides', 'with an absent player', 'refused'].map(it => `start: ${it}`),
  ...MODES.flatMap(mode => SEATS.map(seats => `replicate ${mode}: ${seats} seats`)),
  'ban: in a battle',
  'erasure: in a battle',
]

/** @param {Dice} dice @param {string} way @param {number} seats @param {boolean} hasDays */
function scene(dice, way, seats, hasDays) {
  const [pace, origin, hasBots] = way.split(' ')
  const bots = hasBots ? Math.min(seats - 1, dice.pick([1, 2])) : 0
  const size = { 'live queue': Math.max(seats, 3), 'live queue with bots': 1, 'correspondence queue': 2 + (seats % 2) }[way] ?? seats - bots
  const [fan, ...players] = dice.some(NAMES, size + 1)
  const [[host, ...guests], stake] = [players, dice.pick([2, 5, 9])]
  const family = pace === 'live' ? 'live' : 'days'
  const ruleSet = origin === 'queue' ? `${family}${size}` : pace === 'live' && seats === 4 ? 'pairs' : family
  const all = (action, rest = '', who = players) => who.map(it => `${action} ${it} ${rest}`)
  const back = () => players.map(it => `back ${it} ${dice.pick([1, 2, 3])}`)
  const [other, assign] = [dice.pick(players), `assign ${ruleSet} ${stake} ${dice.pick(['rated', 'unrated', 'unlisted'])} ${players.join(' ')}`]
  // The backend finds one of its players elsewhere, or away, or both.
  const elsewhere = hasDays ? [] : dice.pick([[], [`request ${other} live8`], [`host ${other} live 1`]])
  const start = {
    queue: all('request', hasBots ? 'bots' : ruleSet),
    room: [`host ${host} ${ruleSet} ${stake}`, ...all('enter', host, guests), `begin ${host} ${bots}`],
    invitation: [`invite ${host} ${seats} ${stake}`, `away ${host}`, ...all('accept', host, guests)],
    backend: [...elsewhere, `${dice.pick(['back', 'drop', 'away'])} ${other}`, assign, pace === 'live' ? assign : `leave ${other}`],
  }[origin]
  const days = () => (hasDays ? [...all(dice.pick(['leave', 'away'])), `days ${dice.pick([1, 2])}`, ...back()] : [])
  const play = count => Array(count).fill(`play ${host}`)
  const mishap = [`${dice.pick(['resign', 'ban', 'erase', 'drop', 'away'])} ${dice.pick(players)}`, ...days()]
  const isRepeated = !hasBots && dice.chance(0.7)
  const next = isRepeated ? [`win ${host}`, ...(origin === 'room' ? [`begin ${host}`] : all('again')), ...play(2)] : []
  const lines = [...start, ...back(), `watch ${fan} ${host}`, ...play(size + 1), ...days(), ...next, ...days(), ...mishap, ...play(1), `win ${other}`]
  return { players, fan, lines, before: [...all('unban'), ...back(), ...all('win'), ...all('leave')] }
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
  const [dice, ways] = [new Dice(seed), hasDays ? DAYS : WAYS]
  const script = [`replicate ${MODES[seed % MODES.length]}`]
  function* scenes() {
    for (let count = 0; count < SCENES_PER_JOURNEY; count += 1) {
      const number = Math.floor(seed / MODES.length) * SCENES_PER_JOURNEY + count
      const next = scene(dice, ways[(seed * SCENES_PER_JOURNEY + count) % ways.length], SEATS[number % SEATS.length], hasDays)
      script.push(...next.before)
      yield next
    }
    script.push(...NAMES.map(it => `back ${it}`), ...NAMES.map(it => `win ${it}`))
  }
  return dice.interleave(scenes(), it => interruption(dice, it), script)
}
