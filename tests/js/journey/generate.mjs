// Makes the steps of a journey from a seed alone.
//
// Uniformly random steps would rarely get a battle started. A journey is therefore a series of scenes, such as a duel
// or an evening in a private room, whose steps are interrupted, dropped and left unfinished at random. Scenes share
// their players, so each one starts from whatever the previous ones left behind.

import { CAST } from './cast.mjs'
import { Dice } from './dice.mjs'
import { ENGINES, PACKS } from './packs.mjs'
import { ABSENCE_MS, GRACE_MS, READY_MS } from './timing.mjs'

/** @typedef {import('./script.mjs').Step} Step */

const SCENES_PER_JOURNEY = 3
const PLAYERS = Object.keys(CAST)
const NEWER = PLAYERS.filter(name => !CAST[name].isLegacy)

/** @typedef {{tabs: string[], lines: string[]}} Scene */

/** @param {Dice} dice @param {string} a @param {string} b */
function turns(dice, a, b) {
  const choice = tab => `${dice.pick(['attack', 'switch'])} ${tab}`
  return Array.from({ length: dice.pick([1, 1, 2, 3]) }, () => dice.some([a, b], 2).map(choice)).flat()
}

/** @param {Dice} dice @param {string} a @param {string} b */
function ending(dice, a, b) {
  const [one, other] = dice.some([a, b], 2)
  return dice.weighted([
    [5, [`surrender ${one}`]],
    [2, [`drop ${other}`, `surrender ${one}`, `${dice.pick(['back', 'reload'])} ${other}`]],
    [1, [`drop ${one}`, `drop ${other}`, `wait ${GRACE_MS / 1_000 + 0.5}`, `back ${one}`, `back ${other}`]],
    [1, ['finish']],
    [2, []],
  ])
}

/** Steps that get tabs out of whatever they are in. They do nothing for a tab in the lobby. */
const gather = tabs => tabs.flatMap(tab => [`back ${tab}`, `surrender ${tab}`, `leave ${tab}`])
const match = (a, b, rules = '') => [`queue ${a} ${rules}`, `queue ${b} ${rules}`, `ready ${a}`, `ready ${b}`]

/** @type {[number, (dice: Dice) => Scene][]} */
const SCENES = [
  [
    4,
    function duel(dice) {
      const isRanked = dice.chance(0.25)
      const [a, b] = dice.some(isRanked ? NEWER : PLAYERS, 2)
      const start = match(a, b, isRanked ? 'ranked' : '')
      return { tabs: [a, b], lines: [...start, ...turns(dice, a, b), ...ending(dice, a, b)] }
    },
  ],
  [
    1,
    function falseStart(dice) {
      const [a, b] = dice.some(PLAYERS, 2)
      const end = dice.pick([`surrender ${a}`, `surrender ${b}`, `close ${a}`, `close ${b}`, 'finish'])
      return { tabs: [a, b], lines: [`queue ${a}`, `queue ${b}`, `ready ${a}`, end] }
    },
  ],
  [
    3,
    function audience(dice) {
      const [fan, rival] = dice.some(NEWER, 2)
      const others = PLAYERS.filter(name => name !== fan && name !== rival)
      const [a, b] = dice.some(others, 2)
      const next = dice.pick([[], [`unwatch ${fan}`], match(fan, rival), [`create ${rival}`, `join ${fan} ${rival}`]])
      const watched = [...match(a, b), `watch ${fan} ${a}`, ...turns(dice, a, b)]
      const lines = [...watched, ...next, ...turns(dice, a, b), ...ending(dice, a, b)]
      return { tabs: [fan, a, b, rival, fan], lines }
    },
  ],
  [
    4,
    function privateRoom(dice) {
      const [host, guest, fan] = dice.some(NEWER, 3)
      const battle = () => {
        const start = [`prepare ${guest}`, `start ${host}`, `ready ${host}`, `ready ${guest}`]
        return [...start, ...turns(dice, host, guest), ...ending(dice, host, guest)]
      }
      const after = dice.pick([
        battle(),
        [`kick ${host} ${fan}`, `spectate ${fan} ${host}`, `readmit ${host} ${fan}`, `spectate ${fan} ${host}`],
        [`stand ${guest}`, `sit ${fan}`, `prepare ${fan}`, `start ${host}`, `ready ${fan}`, `ready ${host}`],
        [`${dice.pick(['close', 'leave'])} ${host}`],
      ])
      const lines = [`create ${host}`, `join ${guest} ${host}`, `spectate ${fan} ${host}`, ...battle(), ...after]
      return { tabs: [host, guest, fan], lines }
    },
  ],
]

/**
 * Something that gets in the way of a scene: the steps at its start, and those that follow a little later.
 *
 * @param {Dice} dice
 * @param {string[]} tabs of the scene
 * @returns {[string[], string[]?]}
 */
function interruption(dice, tabs) {
  const [tab, other, node] = [dice.pick(dice.chance(0.9) ? tabs : PLAYERS), dice.pick(tabs), dice.pick([1, 2, 3])]
  const second = `${tab}2`
  const stray = dice.pick([
    ...['queue', 'cancel', 'ready', 'attack', 'surrender', 'unwatch', 'create', 'leave'].map(it => `${it} ${tab}`),
    ...['prepare', 'start', 'sit', 'stand'].map(it => `${it} ${tab}`),
    ...['watch', 'join', 'spectate', 'transfer'].map(it => `${it} ${tab} ${other}`),
    `kick ${tabs[0]} ${other}`,
    `configure ${tabs[0]} ${dice.pick(['casual', 'ranked'])}`,
  ])
  const inSecondTab = dice.pick([`queue ${second}`, `watch ${second} ${other}`, `spectate ${second} ${other}`])
  return dice.weighted([
    [10, [[`drop ${tab}`, `back ${tab} ${node}`]]],
    [10, [[`drop ${tab}`], [`back ${tab} ${node}`]]],
    [6, [[`drop ${tab}`, `drop ${other}`, `back ${tab}`], [`back ${other} ${node}`]]],
    [6, [[`reload ${tab} ${node}`, `ready ${tab}`]]],
    [10, [[`reload ${tab} ${node}`], [`ready ${tab}`]]],
    [4, [[`drop ${tab}`], [`reload ${tab} ${node}`, `ready ${tab}`]]],
    [4, [[`roam ${tab} ${node}`]]],
    [3, [[`close ${tab}`], [`open ${tab}`, `ready ${tab}`]]],
    [4, [[`open ${second}`, inSecondTab], [`ready ${second}`, `${dice.pick(['close', 'attack'])} ${second}`]]],
    [2, [[`drop ${tab}`, `open ${second}`, `ready ${second}`], [`back ${tab}`]]],
    [20, [[stray]]],
    [6, [[`drop ${other}`, stray, `back ${other} ${node}`]]],
    [2, [[`wait ${dice.pick([1, GRACE_MS / 1_000, READY_MS / 1_000])}`]]],
    [0.3, [[`drop ${tab}`, `wait ${ABSENCE_MS / 1_000 + 1}`], [`back ${tab}`]]],
    [3, [[`ban ${tab}`], [`open ${tab}`, `unban ${tab}`]]],
    [2, [[`erase ${tab}`]]],
    [1, [[`disconnect ${tab}`]]],
    [2, [[`abort ${tab}`]]],
    [4, [[`activate ${dice.pick(PACKS)}`]]],
    [6, [[`${dice.pick(['kill', 'kill', 'drain', 'terminate'])} ${node}`], ['restart']]],
  ])
}

/**
 * Even seeds start with the built-in engine, and odd ones with scripted rules.
 *
 * @param {number} seed
 * @returns {Step[]}
 */
export function generate(seed) {
  const dice = new Dice(seed)
  const script = [`activate ${ENGINES[seed % ENGINES.length]}-calm`]
  function* scenes() {
    for (let count = 0; count < SCENES_PER_JOURNEY; count += 1) {
      const scene = dice.weighted(SCENES)(dice)
      if (count > 0 && dice.chance(0.8)) script.push(...gather([...new Set(scene.tabs)]))
      yield scene
    }
  }
  return dice.interleave(scenes(), ({ tabs }) => interruption(dice, tabs), script)
}
