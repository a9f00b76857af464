// Invariant 4: ratings move only for battles that were really won, lost or drawn.

import { Finding } from '../finding.mjs'
import { RULE_SETS } from '../packs.mjs'
import { GRACE_MS } from '../timing.mjs'

/** @typedef {import('../world.mjs').World} World */
/** @typedef {import('../ledger.mjs').BattleRecord} BattleRecord */

const INITIAL_RATING = 1_200
/** A client notices later than the server that the server has closed its connection. */
const NOTICE_MS = 1_000

const wrong = (kind, text) => new Finding('ratings', kind, text)

export class Ratings {
  /** @type {WeakSet<BattleRecord>} */
  #judged = new WeakSet()
  /** The last row of each player and rule set. @type {Map<string, any>} */
  #rows = new Map()

  /**
   * Checks each new result against what the players did.
   *
   * @param {World} world
   * @throws {Finding}
   */
  judge({ ledger }) {
    for (const record of ledger.battles) {
      if (!record.end || record.players.length === 0 || this.#judged.has(record)) continue
      this.#judged.add(record)
      if (!record.end.isAborted) judgeResult(record)
    }
  }

  /**
   * Compares the leaderboards with the results. A difference is a fault only if it lasts.
   *
   * @param {World} world
   * @returns {Promise<Finding | undefined>}
   */
  async difference(world) {
    const rated = world.ledger.battles.filter(({ end, isPrivate }) => end && !end.isAborted && !isPrivate)
    const board = async ruleSet => {
      const page = await world.site.get(`/elo/leaderboard/${ruleSet}?limit=100`)
      return page?.data.map(row => ({ ...row, ruleSet })) ?? []
    }
    const listed = (await Promise.all(Object.values(RULE_SETS).map(board))).flat()
    const ofPlayer = player => {
      const own = rated.filter(({ players }) => players.includes(player))
      const rows = listed.filter(row => row.player_id === player.id)
      if (player.isBanned || player.isErased) {
        return rows.length > 0 && wrong('leaderboard', `${player.name} is banned or erased, but on the leaderboard`)
      }
      const published = ['wins', 'draws', 'games_played'].map(key => rows.reduce((sum, row) => sum + row[key], 0))
      const wonBy = winner => own.filter(({ end }) => end.winner === winner).length
      const real = [wonBy(player), wonBy(undefined), own.length]
      if (published.join() !== real.join()) {
        return wrong('tally', `${player.name}'s wins, draws and games are ${published.join()}, not ${real.join()}`)
      }
      return rows.map(row => this.#wrongMove(player, row)).find(Boolean)
    }
    return world.players.map(ofPlayer).find(Boolean)
  }

  #wrongMove(player, row) {
    const key = `${player.id} ${row.ruleSet}`
    const last = this.#rows.get(key) ?? { elo_rating: INITIAL_RATING, wins: 0, losses: 0, draws: 0 }
    const move = row.elo_rating - last.elo_rating
    const cause = move > 0 ? 'wins' : 'losses'
    if (move !== 0 && row[cause] === last[cause] && row.draws === last.draws) {
      return wrong('move', `${player.name}'s rating moved by ${move} without new ${cause}`)
    }
    this.#rows.set(key, row)
  }
}

/** @param {BattleRecord} record */
function judgeResult(record) {
  const { players, since, readySent, readyAcked, surrendered, desertedAt } = record
  const { winner, reason } = record.end
  const unfair = (kind, text) => wrong(kind, `${winner?.name ?? 'nobody'} wins ${record} by ${reason}, but ${text}`)
  if (!winner || !['surrender', 'disconnect', 'banned', 'erased'].includes(reason)) {
    if (readySent.size < 2) throw unfair('unplayed', 'it never started')
    return
  }
  const loser = players.find(player => player !== winner)
  if (readyAcked.has(loser) && !readySent.has(winner)) throw unfair('never-ready', `only ${loser.name} was ready`)
  if (surrendered.has(loser) || loser.expelledAt > since || loser.forfeitedAt > since) return
  if (desertedAt?.[players.indexOf(winner)] === winner.connections) throw unfair('both-away', 'both were away')
  const now = performance.now()
  const isLong = ({ from, to }) => from > since && Math.min(to, now) - from > GRACE_MS - NOTICE_MS
  if (!loser.absences.some(isLong)) throw unfair('no-cause', `${loser.name} neither gave up nor stayed away`)
}
