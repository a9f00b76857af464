// Journeys of people who use /play/ in real browsers, and the npm client.

import { startBrowser } from '../../browser.mjs'
import { Dice } from '../dice.mjs'
import { Site } from '../site.mjs'
import { outlasting, PATIENCE_MS } from '../timing.mjs'
import { disagreements, truthOf } from './agreement.mjs'
import { writeGame } from './game.mjs'
import { ACTIONS, PEOPLE, Scene } from './scene.mjs'

/** @typedef {import('../script.mjs').Step} Step */

const ROLES = Object.keys(PEOPLE)

/** @param {Dice} dice @param {string[]} players */
function battle(dice, players) {
  const round = () => dice.some(players, players.length).map(it => dice.pick([`bid ${it} ${dice.pick([3, 9])}`, `doublepass ${it}`]))
  const end = dice.pick([[...round(), ...round()], [`resign ${dice.pick(players)}`]])
  return [`type ${dice.pick(players)}`, ...round(), ...end]
}

/** Steps that get in the way: some at once, and some a little later. @param {Dice} dice @param {string} who */
function interruption(dice, who) {
  return dice.weighted([
    [4, [[`close ${who}`], [`open ${who}`]]],
    [3, [[`duplicate ${who}`], [`turn ${who}`]]],
    [3, [[`freeze ${who}`], [`open ${who}`]]],
    [0.5, [[`freeze ${who}`, `wait ${dice.pick([12, 12, 75])}`], [`open ${who}`]]],
    [3, [[`reload ${who}`]]],
    [2, [[`device ${who}`]]],
    [2, [[`fail ${who} ${dice.pick(['api', 'look'])}`, `reload ${who}`]]],
    [2, [[`history ${who}`]]],
    [2, [[`clock ${who} ${dice.pick([-30, 900])}`]]],
    [2, [[`doubleresign ${who}`]]],
    [1, [[`help ${who}`]]],
    [3, [[`${dice.pick(['find', 'cancel', 'invite', 'bot', 'again', 'decline', 'home'])} ${who}`]]],
    [1.5, [[`kick ${who}`], [`find ${who}`]]],
    [1, [[`ban ${who}`], [`find ${who}`, `unban ${who}`, `reload ${who}`]]],
    [1.5, [['announce']]],
    [1, [[`crash ${dice.pick([1, 2, 3])} ${dice.pick(['kill', 'drain'])}`]]],
  ])
}

/** @param {number} seed @returns {Step[]} */
function generate(seed) {
  const dice = new Dice(seed)
  const seats = dice.pick([2, 2, 3])
  const scene = () => {
    const players = dice.some(ROLES, seats)
    const [host, ...guests] = players
    const all = (action, who = players) => who.map(it => `${action} ${it}`)
    const lines = dice.weighted([
      [2, [...all('find'), ...battle(dice, players), `again ${host}`, ...all(dice.pick(['again', 'decline']), guests)]],
      [3, [`invite ${host}`, ...guests.map(it => `accept ${it} ${host}`), ...battle(dice, players), ...all('again', [...guests, host]), ...battle(dice, players)]],
      [1, [`bot ${host}`, ...battle(dice, [host]), `again ${host}`, `resign ${host}`]],
    ])
    return { players, lines: [...lines, ...players.flatMap(it => [`open ${it}`, `resign ${it}`, `cancel ${it}`, `home ${it}`, `visit ${it} ${host}`, `reload ${it}`])] }
  }
  return dice.interleave([scene(), scene()], ({ players }) => interruption(dice, dice.pick(players)), [`seats ${seats}`])
}

/** @returns {Promise<import('../report.mjs').Journeys>} */
export async function startPeople() {
  const site = await Site.start(writeGame, { DISCONNECT_GRACE_PERIOD_TTL: '60', PLAY_PAGE: 'true' })
  const browser = await startBrowser()

  async function travel(steps, { patienceMs = PATIENCE_MS, trace = () => {}, known = new Set() } = {}) {
    const scene = new Scene(site, browser)
    const [taken, battles] = [[], new Set()]
    const problem = async () => {
      const truth = await truthOf(site)
      for (const { roomId } of truth.battles) battles.add(roomId)
      const found = [...scene.findings]
      for (const person of [...scene.people.values()].filter(it => it.device.isThere)) {
        if (await person.device.leaveDeadInvitation?.()) person.expected = person.isBanned ? { reason: person.expected.reason } : {}
        found.push(...(await disagreements(person, truth)))
        const { name, link, text } = await person.device.screen()
        // While it connects, a page still shows the room that it was in.
        const isCurrent = !person.device.context || text.includes('Connected')
        if (name !== 'battle' && name !== 'end') person.link = isCurrent ? link : undefined
        person.oldLink = person.link ?? person.oldLink
      }
      return found.find(({ kind }) => !known.has(kind))
    }
    let finding
    try {
      if (steps[0]?.[0] !== 'seats') await ACTIONS.seats(scene, '2')
      for (const step of steps) {
        trace('step', step.join(' '))
        if ((await ACTIONS[step[0]](scene, ...step.slice(1))) === false) continue
        taken.push(step)
        finding = await outlasting(problem, patienceMs)
        if (finding) break
      }
    } finally {
      await scene.clear()
    }
    site.assertNoPanic()
    return { finding, taken, battles: battles.size }
  }

  return { actions: Object.keys(ACTIONS), generate, travel, stop: () => browser.close().finally(() => site.stop()) }
}
