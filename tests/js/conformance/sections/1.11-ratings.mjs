// 1.11: ratings, as newer clients read them after a battle and on the leaderboard.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { withDuel } from '../support/battle.mjs'
import { API, answers, bodyOf, send } from '../support/http.mjs'
import { NOBODY } from '../support/players.mjs'
import { until } from '../support/socket.mjs'

const CASUAL = 'casual_standard_ruleset'
const ENTRY = ['draws', 'elo_rating', 'games_played', 'highest_elo', 'losses', 'player_id', 'player_name', 'win_rate', 'wins']
const TIME = /^\d{4}-\d\d-\d\dT[\d:.]+\+00:00$/

const elo = async path => {
  const answer = await send('GET', `${API}/elo/${path}`)
  const { success, data } = bodyOf(answer)
  assert.deepEqual([answer.status, success], [200, true], path)
  return data
}

/** The ratings of a player whose battle has just ended: it is over for him a moment before the log says so. */
const rated = player => until('a rating', () => elo(`player/${player}`).then(ratings => ratings.length > 0 && ratings))

export function tests() {
  test(
    '1.11 a battle between two new players moves 16 points, and both find their ratings',
    withDuel(async ({ a, b }) => {
      await a.submit(a.surrender)
      await Promise.all([a.type('BATTLE_END'), b.type('BATTLE_END')])
      for (const [player, rating, wins, losses] of [
        [a, 1184, 0, 1],
        [b, 1216, 1, 0],
      ]) {
        const [{ rank, created_at, updated_at, ...row }] = await rated(player.id)
        assert.ok(rank >= 1)
        for (const time of [created_at, updated_at]) assert.match(time, TIME)
        const numbers = { elo_rating: rating, games_played: 1, wins, losses, draws: 0, highest_elo: Math.max(rating, 1200) }
        assert.deepEqual(row, { player_id: player.id, rule_set_id: CASUAL, ...numbers })
      }
      const { data, total, limit, offset, has_more } = await elo(`leaderboard/${CASUAL}?limit=1&offset=0`)
      assert.deepEqual([data.length, limit, offset, has_more], [1, 1, 0, total > 1])
      assert.deepEqual(Object.keys(data[0]).sort(), ENTRY)
      assert.ok(data[0].win_rate >= 0 && data[0].win_rate <= 100)
    }),
  )

  test('1.11 who has no rating gets an empty list, and a page has at most 100 places', async () => {
    assert.deepEqual(await elo(`player/${NOBODY}`), [])
    assert.deepEqual((await elo('leaderboard/unheard')).data, [])
    const missing = await send('GET', `${API}/elo/player/${NOBODY}/${CASUAL}`)
    answers(missing, 404, { error: 'Player ELO not found' })
    const tooMany = await send('GET', `${API}/elo/leaderboard/${CASUAL}?limit=101`)
    answers(tooMany, 400, { error: 'Limit cannot exceed 100' })
  })
}
