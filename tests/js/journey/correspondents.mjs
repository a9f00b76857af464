// Journeys of correspondence players on the npm client, during which days of log time pass.
//
// The invariant: each player's list and open battle agree with the acknowledged moves, and a battle is lost on time if
// and only if its player has not moved for three days.

import { existsSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'

import { io } from 'socket.io-client'

import { BattleClient, createGuest } from '../../../web/client/client.js'
import { temporary } from '../programs.mjs'
import { lettersPack } from '../rules/letters.mjs'
import { eventually, until } from '../wait.mjs'
import { Dice } from './dice.mjs'
import { Finding } from './finding.mjs'
import { Site } from './site.mjs'
import { outlasting, PATIENCE_MS } from './timing.mjs'

/** @typedef {{name: string, guest: any, node: number, client?: BattleClient<any>, invitation?: {code: string, seats: number, guests: Person[]}, isBanned?: boolean}} Person */
/** @typedef {{id: string, players: Person[], words: string[], mover: Person, gone: Person[], movedOn: number, end?: {winner?: Person, on: number}}} Battle */

const NAMES = ['ann', 'bob', 'cy']
const [TURN_DAYS, LISTED_DAYS, DAY_MS] = [3, 14, 86_400_000]
const ruleSetId = 'days'

class Club {
  /** @type {Map<string, Person>} */
  people = new Map()
  /** @type {Battle[]} */
  battles = []
  /** The player whose ticket waits. @type {Person | undefined} */
  waiting
  today = 0

  /** @param {Site} site @param {string} skipFile */
  constructor(site, skipFile) {
    Object.assign(this, { site, skipFile })
  }

  /** @param {string} name @returns {Promise<Person>} */
  async person(name) {
    if (!this.people.has(name)) {
      const node = NAMES.indexOf(name) + 1
      this.people.set(name, { name, node, guest: await eventually('a guest', () => createGuest(this.site.url(node), name)) })
      await this.connect(this.people.get(name))
    }
    return this.people.get(name)
  }

  /** @param {Person} person */
  async connect(person) {
    person.client?.close()
    person.client = new BattleClient(io, { url: this.site.url(person.node), ...person.guest })
    await person.client.connect()
    await person.client.correspondence.list()
  }

  /** @param {string} id @param {Person[]} players */
  started(id, players) {
    this.battles.push({ id, players, words: [], mover: players[0], gone: [], movedOn: this.today })
  }

  /** @param {Battle} battle */
  pass(battle) {
    const { players, gone } = battle
    do battle.mover = players[(players.indexOf(battle.mover) + 1) % players.length]
    while (gone.includes(battle.mover))
    battle.movedOn = this.today
  }

  /** @param {Battle} battle @param {Person} loser */
  lose(battle, loser, on = this.today) {
    if (!plays(battle, loser)) return
    battle.gone.push(loser)
    const others = battle.players.filter(it => plays(battle, it))
    if (battle.words.length < 2) battle.end = { on }
    else if (others.length === 1) battle.end = { winner: others[0], on }
    else if (battle.mover === loser) this.pass(battle)
  }

  /** Advances log time, and commits an entry so that the next leader continues from there. @param {number} ms */
  async skip(ms) {
    writeFileSync(`${this.skipFile}.new`, String(ms))
    renameSync(`${this.skipFile}.new`, this.skipFile)
    await until('the leader to advance its clock', () => !existsSync(this.skipFile))
    await eventually('a guest', () => createGuest(this.site.url()))
  }

  /** @returns {Finding | undefined} */
  disagreement() {
    for (const person of this.people.values()) {
      const { correspondence, battle: open, view } = person.client?.status ?? {}
      const isListed = ({ players, end }) => correspondence && players.includes(person) && !(end && this.today - end.on >= LISTED_DAYS)
      for (const battle of this.battles.filter(isListed)) {
        const row = correspondence.battles.find(it => it.roomId === battle.id)
        const shown = [row?.isYourTurn, row?.result?.winnerId, open?.id === battle.id && view?.words]
        // An aborted battle has a view only for a player who had it open.
        const words = battle.end && !battle.end.winner && !view ? undefined : battle.words
        const expected = [!battle.end && battle.mover === person, battle.end && (battle.end.winner?.guest.playerId ?? null), open?.id === battle.id && words]
        if (isDeepStrictEqual(shown, expected)) continue
        return new Finding('picture', 'correspondence', `${person.name} sees ${JSON.stringify(shown)} instead of ${JSON.stringify(expected)}`)
      }
    }
  }

  async clear() {
    for (const { client, guest } of this.people.values()) {
      client?.close()
      // This withdraws their tickets, which would be paired in the next journey.
      await this.site.operate('/v1/bans/put', { player: guest.playerId, reason: 'the journey is over' })
    }
  }
}

/** Whether a battle still has this player. @param {Battle} battle @param {Person} person */
const plays = ({ end, gone }, person) => !end && !gone.includes(person)

/** An action of a connected person. @param {(person: Person, club: Club, ...args: string[]) => Promise<unknown>} act */
const online =
  act =>
  async (club, name, ...args) => {
    const person = await club.person(name)
    if (!person.client) return false
    await until('a connection', () => person.client.status.connection === 'online')
    return act(person, club, ...args)
  }

/** An action in the oldest battle of a person that fits. @param {(battle: Battle, person: Person) => unknown} fits */
const inBattle = (fits, act) =>
  online(async (person, club, ...args) => {
    const battle = club.battles.find(it => it.players.includes(person) && fits(it, person))
    if (!battle) return false
    await person.client.correspondence.open(battle.id)
    await act(battle, person, club, ...args)
  })

/** @type {Record<string, (club: Club, ...args: string[]) => Promise<unknown>>} An action returns false if it did nothing. */
const ACTIONS = {
  request: online(async (person, club) => {
    // The queue delays a rematch.
    if (club.battles.some(({ players }) => players.includes(person) && players.includes(club.waiting))) return false
    const { roomId } = await person.client.correspondence.request(undefined, { ruleSetId })
    if (roomId) club.started(roomId, [club.waiting, person])
    club.waiting = roomId ? undefined : person
  }),
  invite: online(async (person, _, size = '2') => {
    const seats = Number(size)
    const { invitation } = await person.client.correspondence.invite(undefined, { ruleSetId: seats === 2 ? ruleSetId : 'table' })
    person.invitation = { code: invitation, seats, guests: [] }
  }),
  accept: online(async (person, club, name) => {
    const host = await club.person(name)
    if (!host.invitation || host.invitation.guests.includes(person)) return false
    const { roomId } = await person.client.correspondence.accept(host.invitation.code)
    const guests = (host.invitation.guests = [...host.invitation.guests.filter(it => !it.isBanned), person])
    if (guests.length + 1 < host.invitation.seats) return
    club.started(roomId, [host, ...guests])
    host.invitation = undefined
  }),
  write: inBattle(
    (battle, person) => !battle.end && battle.mover === person,
    async (battle, person, club, word) => {
      await until('choices', () => person.client.status.choices.length > 0)
      await person.client.choose(word)
      battle.words.push(word)
      if (word === 'win') battle.end = { winner: person, on: club.today }
      else club.pass(battle)
    },
  ),
  wave: inBattle(plays, (_, { client }) => client.chooseOptional({ wave: true }).catch(error => /rate|quick|often/i.test(error.message) || Promise.reject(error))),
  resign: inBattle(plays, (battle, person, club) => person.client.surrender().then(() => club.lose(battle, person))),
  review: online(async (person, club) => {
    const battle = club.battles.findLast(({ players, end }) => players.includes(person) && end && club.today - end.on < LISTED_DAYS - TURN_DAYS)
    return battle ? person.client.correspondence.open(battle.id) : false
  }),
  leave: online(({ client }) => client.correspondence.close()),
  away: online(async person => {
    person.client.close()
    person.client = undefined
  }),
  back: async (club, name, node) => {
    const person = await club.person(name)
    return !person.isBanned && club.connect(Object.assign(person, { node: Number(node) }))
  },
  ban: async (club, name) => {
    const person = await club.person(name)
    await club.site.operate('/v1/bans/put', { player: person.guest.playerId, reason: 'a journey' })
    person.client?.close()
    Object.assign(person, { client: undefined, invitation: undefined, isBanned: true })
    if (club.waiting === person) club.waiting = undefined
    for (const battle of club.battles.filter(it => it.players.includes(person))) club.lose(battle, person)
  },
  days: async (club, days) => {
    // Battles without players leave memory first.
    await club.skip(20_000)
    await club.skip(Number(days) * DAY_MS)
    club.today += Number(days)
    for (const battle of club.battles) {
      if (club.today - battle.movedOn >= TURN_DAYS) club.lose(battle, battle.mover, battle.movedOn + TURN_DAYS)
    }
  },
  crash: async ({ site }, node, how) => {
    await site.stopNode(Number(node), how)
    await site.restartNode()
  },
}

/** A journey lasts less than the 30 days of a ticket. @param {number} seed @returns {import('./script.mjs').Step[]} */
function generate(seed) {
  const dice = new Dice(seed)
  const scene = () => {
    const players = dice.some(NAMES, dice.pick([2, 3]))
    const [a, ...guests] = players
    const invited = [`invite ${a} ${players.length}`, `away ${a}`, ...guests.map(it => `accept ${it} ${a}`)]
    const start = guests.length === 1 && dice.chance(0.5) ? [`request ${a}`, `away ${a}`, `request ${guests[0]}`] : invited
    const visit = (who, word) => [`back ${who} ${dice.pick([1, 2, 3])}`, `write ${who} ${word}`, dice.pick([`leave ${who}`, `away ${who}`, `wave ${who}`])]
    const days = () => `days ${dice.pick([1, 1, 2])}`
    const round = players.flatMap((who, at) => [...visit(who, `word${at}`), ...(at < 2 ? [days()] : [])])
    return { players, lines: [...players.map((who, at) => `back ${who} ${at + 1}`), ...start, ...round, ...visit(a, dice.pick(['last', 'win'])), days()] }
  }
  const interruption = ({ players }) => {
    const who = dice.pick(players)
    const others = [[3, `review ${who}`], [3, `away ${who}`], [2, `wave ${who}`], [1, `resign ${who}`], [0.2, `ban ${who}`]]
    return [[dice.weighted([...others, [1, `crash ${dice.pick([1, 2, 3])} ${dice.pick(['kill', 'drain'])}`]])]]
  }
  return dice.interleave([scene(), scene(), scene(), { players: NAMES, lines: NAMES.map(it => `back ${it} 1`) }], interruption)
}

/** Needs a server with failpoints. @returns {Promise<import('./report.mjs').Journeys>} */
export async function startCorrespondents() {
  const skipFile = join(temporary(), 'skip')
  const site = await Site.start(async dir => void lettersPack({ dir, seats: NAMES.length }), { FAILPOINTS: `skip=return(${skipFile})` })

  async function travel(steps, { patienceMs = PATIENCE_MS, trace = () => {} } = {}) {
    const [club, taken] = [new Club(site, skipFile), []]
    let finding
    try {
      for (const step of steps) {
        trace('step', step.join(' '))
        const result = await ACTIONS[step[0]](club, ...step.slice(1)).catch(error => new Finding('freedom', step[0], error.message))
        if (result === false) continue
        taken.push(step)
        finding = result instanceof Finding ? result : await outlasting(async () => club.disagreement(), patienceMs)
        if (finding) break
      }
    } finally {
      await club.clear()
    }
    site.assertNoPanic()
    return { finding, taken, battles: club.battles.length }
  }

  return { actions: Object.keys(ACTIONS), generate, travel, stop: () => site.stop() }
}
