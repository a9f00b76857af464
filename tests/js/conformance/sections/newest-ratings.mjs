// 1.11 and 4.4: rule sets and ratings, as the newest pages ask for them.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { duel } from '../support/battle.mjs'
import { API, answers, bodyOf, send } from '../support/http.mjs'
import { timed } from '../support/lag.mjs'
import { CASUAL, COMPETITIVE, Page } from '../support/page.mjs'
import { NOBODY } from '../support/players.mjs'
import { gathered } from '../support/rooms.mjs'
import { until } from '../support/socket.mjs'
import { complete, plain } from '../support/teams.mjs'

const TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(\+00:00|Z)$/
/** A page asks so long after it has shown the end, ms. */
const SOON_MS = 2_000
const ELO = { initialRange: 100, rangeExpansionPerSecond: 15, maxEloDifference: 400, maxWaitTime: 180 }

const get = (path, options) => send('GET', API + path, options)

async function dataOf(path, options) {
  const answer = await get(path, options)
  assert.equal(answer.status, 200, answer.text)
  const { success, data, ...rest } = bodyOf(answer)
  assert.deepEqual([success, rest], [true, {}], path)
  return data
}

/** Waits until a node knows of so many rated battles of a player. */
async function rated(player, games, options) {
  const isCounted = rows => rows.reduce((sum, row) => sum + row.games_played, 0) === games && rows
  const asking = () => until('the new rating', () => dataOf(`/elo/player/${player.id}`, options).then(isCounted))
  const { value, took, lag } = await timed(player.among, asking)
  assert.ok(took < SOON_MS + lag, `rated after ${took} ms`)
  return value
}

/** The whole leaderboard, once these are on it. */
function ranked(players) {
  return until('the players on the leaderboard', async () => {
    const rows = []
    let page
    do {
      page = await dataOf(`/elo/leaderboard/${COMPETITIVE}?limit=100&offset=${rows.length}`)
      rows.push(...page.data)
    } while (page.has_more)
    return players.every(({ id }) => rows.some(({ player_id }) => player_id === id)) && rows
  })
}

/** A battle that A wins at the first blow. */
async function won({ rules = CASUAL, teams = [plain('quick', 1_000), plain('slow', 1)], surrenders = false } = {}) {
  const page = team => ({ kind: Page, rules, team })
  const fight = await duel({ a: page(teams[0]), b: page(teams[1]) })
  const { a, b } = fight
  if (surrenders) await b.submit(b.surrender)
  const ends = await Promise.all([a, b].map(player => (surrenders ? player.type('BATTLE_END') : player.play())))
  assert.equal(ends[0].data.winner, a.id)
  return fight
}

export function tests() {
  test('1.11 rule sets that are rated by strength, for the lobby and the leaderboard (row 39)', async () => {
    const [{ name, description, version, author, tags, ruleCount, ...rest }, ...others] =
      await dataOf('/rulesets/elo-enabled')
    assert.deepEqual(rest, {
      id: COMPETITIVE,
      enabled: true,
      matchingConfig: { strategy: 'elo', eloConfig: ELO },
      eloConfig: ELO,
    })
    assert.deepEqual([name, ruleCount, others], ['竞技规则集', 8, []])
    assert.ok(description && version && author && tags.includes('competitive'))
  })

  test('1.11 all rule sets, and one', async () => {
    const all = await dataOf('/rulesets')
    assert.deepEqual(
      all.map(({ id, name, ruleCount, matchingConfig }) => [id, name, ruleCount, matchingConfig.strategy]),
      [
        [CASUAL, '休闲规则集', 6, 'fifo'],
        [COMPETITIVE, '竞技规则集', 8, 'elo'],
      ],
    )
    for (const { id } of all) {
      const one = await dataOf(`/rulesets/${id}`)
      assert.deepEqual([one.id, one.isEloEnabled, Array.isArray(one.rules)], [id, id === COMPETITIVE, true])
    }
    const unknown = await get('/rulesets/nothing')
    assert.deepEqual([unknown.status, bodyOf(unknown).error], [404, 'Rule set not found'])
  })

  test('1.11 a player without a rating has an empty list, known or not (row 39)', async () => {
    const page = await Page.create()
    for (const id of [page.id, NOBODY]) answers(await get(`/elo/player/${id}`), 200, { success: true, data: [] })
    page.close()
  })

  test('4.4 two newcomers: 16 more and 16 less, readable as soon as their pages ask (row 39)', async () => {
    const { a, b, close } = await won()
    for (const [player, elo_rating, result] of [
      [a, 1216, { wins: 1, losses: 0 }],
      [b, 1184, { wins: 0, losses: 1 }],
    ]) {
      const [{ created_at, updated_at, rank, ...row }, ...others] = await rated(player, 1)
      assert.deepEqual(row, {
        player_id: player.id,
        rule_set_id: CASUAL,
        elo_rating,
        games_played: 1,
        ...result,
        draws: 0,
        highest_elo: Math.max(elo_rating, 1200),
      })
      assert.ok(TIME.test(created_at) && TIME.test(updated_at) && rank >= 1)
      assert.deepEqual(others, [])
    }
    close()
  })

  test('4.4 when the room closes, the node of the player knows his rating', async () => {
    const { a, close } = await won({ surrenders: true })
    await a.connection.push('roomClosed')
    const [row] = await dataOf(`/elo/player/${a.id}`, { node: a.connection.node })
    assert.equal(row?.elo_rating, 1216)
    close()
  })

  test('1.11 the leaderboard of competitive players, through any node (row 39)', async () => {
    const { a, b, close } = await won({ rules: COMPETITIVE, teams: [complete(0), complete(2)], surrenders: true })
    await Promise.all([rated(a, 1), rated(b, 1)])
    const data = await ranked([a, b])
    for (const [{ id, name }, result] of [
      [a, { elo_rating: 1216, wins: 1, losses: 0, win_rate: 100, highest_elo: 1216 }],
      [b, { elo_rating: 1184, wins: 0, losses: 1, win_rate: 0, highest_elo: 1200 }],
    ]) {
      const row = data.find(({ player_id }) => player_id === id)
      assert.deepEqual(row, { player_id: id, player_name: name, games_played: 1, draws: 0, ...result })
    }
    const places = data.map(({ elo_rating }) => elo_rating)
    assert.deepEqual(
      places,
      [...places].sort((one, other) => other - one),
    )
    const [{ rank }] = await dataOf(`/elo/player/${a.id}`)
    assert.equal(rank, 1 + places.filter(rating => rating > 1216).length)
    const { data: first, total, ...page } = await dataOf(`/elo/leaderboard/${COMPETITIVE}?limit=1`)
    assert.deepEqual([first.length, page], [1, { limit: 1, offset: 0, has_more: true }])
    assert.ok(total >= 2)
    close()
  })

  test('1.11 a leaderboard shows 100 at a time, and none of an unknown rule set', async () => {
    answers(await get(`/elo/leaderboard/${COMPETITIVE}?limit=101`), 400, { error: 'Limit cannot exceed 100' })
    const empty = { data: [], total: 0, limit: 50, offset: 0, has_more: false }
    answers(await get('/elo/leaderboard/nothing'), 200, { success: true, data: empty })
  })

  test('4.4 battles in private rooms count for nothing (row 39)', async () => {
    const { ann, bob, close } = await gathered({
      host: { team: plain('quick', 1_000) },
      guest: { team: plain('slow', 1) },
    })
    await ann.starts()
    await Promise.all([ann.follows(), bob.follows()])
    await Promise.all([ann.play(), bob.play()])
    await Promise.all([ann, bob].map(({ connection }) => connection.push('roomClosed')))
    for (const { id, connection } of [ann, bob])
      assert.deepEqual(await dataOf(`/elo/player/${id}`, { node: connection.node }), [])
    close()
  })
}
