// A league of two and four seats, through random kills, outages of PostgreSQL, restores and recoveries. `SEED` runs another.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { backend, battle, logIn } from '../backend.mjs'
import { Dice } from '../journey/dice.mjs'
import { closeAll } from '../player.mjs'
import { eventually } from '../wait.mjs'
import { rest, Writer } from './letters.mjs'
import { startStudio } from './studio.mjs'

const USERS = ['ann', 'bob', 'cy', 'dee', 'eve']
const FAULTS = ['kill', 'outage', 'restore', 'recover']

/** @typedef {{ reference: string, players: any[], roomId?: string }} Pairing */

class Season {
  /** @type {Pairing[]} */
  pairings = []
  /** The backend's final results, by reference. @type {Map<string, any>} */
  table = new Map()
  cursor = ''
  /** @type {string[]} */
  backups = []

  /** @param {Awaited<ReturnType<startStudio>>} studio @param {Dice} dice */
  constructor(studio, dice) {
    Object.assign(this, { studio, dice, nodes: [studio.node] })
  }

  get node() {
    return this.nodes.find(it => !it.hasEnded)
  }

  /** @param {string} path @param {object} [json] */
  ask(path, json) {
    return eventually(path, async () => (await backend(this.node, path, json)).data)
  }

  /** @param {Pairing} pairing */
  async start(pairing) {
    const { reference, players } = pairing
    const request = { players: players.map(it => ({ id: it.playerId })), ruleSetId: 'days', reference, idempotencyKey: reference }
    pairing.roomId = (await this.ask('/battles', request)).roomId
  }

  /** Adds a battle of two and one of four. @param {any[]} accounts */
  async pair(accounts) {
    for (const seats of [2, 4]) {
      this.pairings.push({ reference: `game ${this.pairings.length}`, players: this.dice.some(accounts, seats) })
      await this.start(this.pairings.at(-1))
    }
  }

  /** Plays every battle that is running, so one that a fault has brought back gets another result. */
  async play() {
    for (const { roomId, players } of this.pairings) {
      let seat = -1
      for (let passes = this.dice.pick([0, 1, 2]); passes >= 0; passes -= 1) {
        const found = await battle(this.node, roomId, it => it.result || it.players.some((one, at) => one.isOnTurn && at !== seat))
        if (found.result) break
        seat = found.players.findIndex(it => it.isOnTurn)
        const player = await eventually('a connection', () => Writer.at(this.node, players[seat], { seats: '4' }))
        await player.write(roomId, passes > 0 ? 'pass' : 'win')
      }
      await battle(this.node, roomId, it => it.result)
      closeAll()
    }
    await this.catchUp()
  }

  async catchUp() {
    for (let page; page?.battles.length !== 0; this.cursor = page.next) {
      page = await this.ask(`/results?onlyFinal=true&limit=3&after=${this.cursor}`)
      for (const ended of page.battles.filter(it => it.reference)) {
        assert.deepEqual(ended, this.table.get(ended.reference) ?? ended, 'a final result has changed')
        this.table.set(ended.reference, ended)
      }
    }
  }

  async kill() {
    await this.play()
    const victims = this.dice.some(this.nodes, this.dice.pick([1, this.nodes.length]))
    await Promise.all(victims.map(it => it.kill()))
    await Promise.all(victims.map(it => it.start()))
  }

  /** The cluster may be lost before it has stored these results. */
  async outage() {
    this.studio.proxy.setOpen(false)
    await (this.dice.chance(0.5) ? this.restore() : this.play())
    this.studio.proxy.setOpen(true)
  }

  async restore() {
    await this.play()
    await this.replace(await this.studio.restore(this.dice.pick(this.backups)))
  }

  async recover() {
    if (this.nodes.length === 1) this.nodes = await this.studio.grow(this.node)
    const survivor = this.dice.pick(this.nodes)
    await survivor.terminate()
    await this.play()
    await survivor.cli('cluster', 'recover', '--lose-the-others', '--yes')
    await this.replace(survivor)
  }

  /** @param {import('../server.mjs').Node} node */
  async replace(node) {
    await Promise.all(this.nodes.map(it => it.kill()))
    this.studio.proxy.setOpen(true)
    if (this.dice.chance(0.7)) Object.assign(node.env, await this.studio.takeover())
    this.nodes = [await node.start()]
    for (const pairing of this.pairings) await this.start(pairing)
  }

  /** @param {Pairing} pairing @param {boolean} hasReports */
  async checkReaders({ reference, roomId, players }, hasReports) {
    const { result, reportId } = this.table.get(reference)
    const told = it => [it.winner?.id ?? it.winnerId ?? it.winner, it.reason, it.seats]
    const events = this.studio.hooks.all('battle.ended', roomId)
    // Only an event that said that it was not final may have been superseded.
    assert.deepEqual(events.slice(0, -1).filter(it => it.isFinal), [], `${reference} was announced twice`)
    const { battles } = (await rest(this.node, `/players/${players[0].playerId}/correspondence`, { token: players[0].auth.accessToken })).data
    const readers = {
      webhook: events.at(-1),
      route: (await this.ask(`/battles/${roomId}`)).result,
      command: (await this.node.operate('battle', 'result', roomId)).result,
      database: JSON.parse(await this.studio.database.sql(`select result from serverv2.battle_results where room_id = '${roomId}'`)),
      // A player's list lacks a battle that began after the backup.
      ...Object.fromEntries(battles.filter(it => it.roomId === roomId).map(it => ['list', it.result])),
      ...(hasReports && { report: (await rest(this.node, `/battles/${reportId}`)).result }),
    }
    for (const [reader, found] of Object.entries(readers)) assert.deepEqual(found && told(found), told(result), `${reader} of ${reference}`)
  }

  /** @param {{ playerId: string }} account */
  async checkRating({ playerId }) {
    const own = [...this.table.values()].flatMap(it => it.result.seats).filter(it => it.playerId === playerId)
    const expected = `${own.reduce((sum, { rating }) => sum + rating.after - rating.before, 1200)}|${own.length}`
    const [row] = (await rest(this.node, `/elo/player/${playerId}`)).data
    const stored = await this.studio.database.sql(`select elo_rating, games_played from player_elo_ratings where player_id = '${playerId}'`)
    assert.deepEqual([`${row.elo_rating}|${row.games_played}`, stored], [expected, expected])
  }
}

for (const seed of process.env.SEED ? [Number(process.env.SEED)] : [1, 2]) {
  const hasReports = seed % 2 === 1
  test(`season ${seed} counts each battle once, with reports ${hasReports ? 'on' : 'off'}`, async t => {
    const [studio, dice] = [await startStudio(t, { ENABLE_BATTLE_REPORTS: String(hasReports) }), new Dice(seed)]
    const season = new Season(studio, dice)
    const accounts = await Promise.all(USERS.map(async name => (await logIn(studio.node, name)).data))
    for (const fault of dice.some([...FAULTS, dice.pick(FAULTS)], FAULTS.length + 1)) {
      t.diagnostic(fault)
      await season.pair(accounts)
      season.backups.push(await studio.backUp(season.node))
      await season.pair(accounts)
      await season[fault]()
    }
    await season.play()
    for (const { roomId } of season.pairings) await battle(season.node, roomId, it => it.result.isFinal)
    await season.catchUp()
    for (const it of season.pairings) await eventually('all readers to agree', () => season.checkReaders(it, hasReports).then(() => true), 30_000)
    for (const it of accounts) await eventually('the ratings to agree', () => season.checkRating(it).then(() => true), 30_000)
    assert.equal(await studio.database.sql("select count(result->>'winnerId') from serverv2.battle_results"), String(season.pairings.length))
  })
}
