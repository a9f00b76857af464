// 1.9 and 6: battle reports (row 26). Where they are off, every path of theirs is unknown.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { duel } from '../support/battle.mjs'
import { quickNodes, reports, without } from '../support/environment.mjs'
import { API, answers, bodyOf, send } from '../support/http.mjs'
import { NOBODY, guest, nanoid } from '../support/players.mjs'
import { until } from '../support/socket.mjs'
import { LONG_LIFE, plain } from '../support/teams.mjs'

const { reports: skip } = without
const RECORD = [
  'battle_messages',
  'battle_result',
  'created_at',
  'duration_seconds',
  'end_reason',
  'ended_at',
  'final_state',
  'id',
  'metadata',
  'player_a_id',
  'player_a_name',
  'player_b_id',
  'player_b_name',
  'started_at',
  'winner_id',
]
const ITEM = [
  'battle_result',
  'duration_seconds',
  'ended_at',
  'id',
  'is_winner',
  'opponent_id',
  'opponent_name',
  'started_at',
]
const PATHS = [
  '/battles',
  `/battles/${NOBODY}`,
  `/players/${NOBODY}/battles`,
  `/players/${NOBODY}`,
  `/players/${NOBODY}/stats`,
  '/players?search=a',
  '/statistics',
]

const get = async (path, options) => {
  const answer = await send('GET', API + path, options)
  return { status: answer.status, body: bodyOf(answer) }
}

/** Asks until the answer is as wanted: a report is written when its battle is over. */
async function eventually(what, path, wanted, options) {
  return (await until(what, () => get(path, options).then(found => wanted(found) && found))).body
}

/** A battle that B wins because A gives up. */
async function surrendered() {
  const { a, b, room, close } = await duel()
  await a.submit(a.surrender)
  await Promise.all([a.type('BATTLE_END'), b.type('BATTLE_END')])
  close()
  return { a, b, room }
}

/** Waits until every node has closed a battle's report, because each reads its own copy. */
const reported = async ({ a, room }) => {
  const options = { among: a.among }
  const isClosed = ({ body }) => body.data?.some(({ ended_at }) => ended_at)
  const closedAt = node => eventually('closed report', `/players/${a.id}/battles`, isClosed, { node })
  const [{ data }] = await Promise.all(a.among.map(closedAt))
  const { body } = await get(`/battles/${data[0].id}`, options)
  assert.equal(body.metadata.battleId, room)
  return body
}

export function tests() {
  test(
    '1.9 without reports every path of theirs is 404',
    { skip: reports && 'battle reports are on at this server' },
    async () => {
      for (const path of PATHS) assert.equal((await send('GET', API + path)).status, 404, path)
    },
  )

  test('6.1 a report is open from the creation of the room on: abandoned, disconnect (row 26)', { skip }, async () => {
    const { a, b, room, close } = await duel()
    const { data } = await eventually('open report', `/players/${a.id}/battles`, ({ body }) => body.total === 1)
    assert.deepEqual(Object.keys(data[0]).sort(), ITEM)
    const { body } = await get(`/battles/${data[0].id}`)
    assert.deepEqual(Object.keys(body).sort(), RECORD)
    assert.deepEqual(
      [body.battle_result, body.end_reason, body.ended_at, body.duration_seconds, body.winner_id],
      ['abandoned', 'disconnect', null, null, null],
    )
    assert.deepEqual(body.metadata, { battleId: room })
    assert.deepEqual(
      [body.player_a_id, body.player_b_id, body.player_a_name, body.player_b_name],
      [a.id, b.id, a.name, b.name],
    )
    close()
  })

  test(
    '6.1 a report is closed at the end, with result, reason, messages and the final state (row 26)',
    { skip },
    async () => {
      const fight = await surrendered()
      const { a, b } = fight
      const record = await reported(fight)
      assert.deepEqual(
        [record.battle_result, record.end_reason, record.winner_id],
        ['player_b_wins', 'surrender', b.id],
      )
      assert.ok(Number.isInteger(record.duration_seconds) && record.duration_seconds >= 1)
      for (const time of [record.started_at, record.ended_at, record.created_at])
        assert.match(time, /^\d{4}-\d\d-\d\dT[\d:.]+\+00:00$/)
      const messages = record.battle_messages
      assert.deepEqual(
        messages.map(({ type, sequenceId }) => [type, sequenceId]),
        a.story.map(({ message }) => [message.type, message.sequenceId]),
      )
      // Nothing is hidden from the observer: also the pets that never appeared.
      for (const player of [a, b])
        for (const { name } of player.team.team) assert.ok(JSON.stringify(messages).includes(`"${name}"`), name)
      assert.equal(record.final_state.status, 'Ended', 'the state, not the last delta (quirk, fixed)')
    },
  )

  const quick = { skip: skip || without.quick }
  const steady = { among: quickNodes, a: { team: plain('quick', LONG_LIFE) }, b: { team: plain('slow', LONG_LIFE) } }

  test('6.1 a disconnect is surrender for clients, and disconnect in the report', quick, async () => {
    const fight = await duel(steady)
    fight.a.close()
    const { data, endReason } = await fight.b.type('BATTLE_END')
    assert.deepEqual([data, endReason], [{ winner: fight.b.id, reason: 'surrender' }, 'disconnect'])
    const record = await reported(fight)
    assert.deepEqual([record.end_reason, record.winner_id], ['disconnect', fight.b.id])
    fight.close()
  })

  test('6.1 the report says that the total time was used up', quick, async () => {
    const fight = await duel(steady)
    await fight.b.moveOnce()
    const { data } = await fight.a.type('BATTLE_END')
    assert.equal(data.reason, 'total_time_timeout')
    const record = await reported(fight)
    assert.deepEqual([record.metadata.endReason, record.winner_id], ['total_time_timeout', data.winner])
    fight.close()
  })

  test('1.9 /battles: full rows, newest first, in pages (row 26)', { skip }, async () => {
    await reported(await surrendered())
    await reported(await surrendered())
    const { body } = await get('/battles?limit=2')
    assert.deepEqual(Object.keys(body).sort(), ['data', 'has_more', 'limit', 'offset', 'total'])
    assert.deepEqual([body.limit, body.offset, body.data.length, body.has_more], [2, 0, 2, body.total > 2])
    for (const { result: _, ...row } of body.data) assert.deepEqual(Object.keys(row).sort(), RECORD)
    assert.ok(Date.parse(body.data[0].started_at) >= Date.parse(body.data[1].started_at))
    const next = (await get('/battles?limit=1&offset=1')).body
    assert.deepEqual([next.limit, next.offset, next.data.length], [1, 1, 1])
    const past = (await get(`/battles?offset=${body.total + 1000}`)).body
    assert.deepEqual([past.data, past.has_more], [[], false])
  })

  test(
    '1.9 pages: leading digits count, what does not parse and limit=0 are the default, the rest is refused',
    { skip },
    async () => {
      for (const [query, limit, offset] of [
        ['', 20, 0],
        ['?limit=12abc', 12, 0],
        ['?limit=x', 20, 0],
        ['?limit=0', 20, 0],
        ['?limit=100', 100, 0],
        ['?offset=3x', 20, 3],
        ['?limit=&offset=', 20, 0],
      ]) {
        const { status, body } = await get(`/battles${query}`)
        assert.deepEqual([status, body.limit, body.offset], [200, limit, offset], query)
      }
      for (const limit of [-1, 101]) {
        assert.deepEqual(await get(`/battles?limit=${limit}`), {
          status: 400,
          body: { error: 'Invalid limit', message: 'Limit must be between 1 and 100' },
        })
      }
      assert.deepEqual(await get('/battles?offset=-1'), {
        status: 400,
        body: { error: 'Invalid offset', message: 'Offset must be non-negative' },
      })
    },
  )

  test('1.9 /battles/{id}: an unknown one is 404', { skip }, async () => {
    for (const id of [NOBODY, '2f1c9d3e-0000-4000-8000-000000000001']) {
      answers(await send('GET', `${API}/battles/${id}`), 404, {
        error: 'Battle record not found',
        message: `Battle record with ID ${id} does not exist`,
      })
    }
  })

  test("1.9 /players/{id}/battles: both players' views, who won (row 26)", { skip }, async () => {
    const fight = await surrendered()
    await reported(fight)
    const { a, b } = fight
    for (const [player, other, won] of [
      [a, b, false],
      [b, a, true],
    ]) {
      const { body } = await get(`/players/${player.id}/battles`)
      assert.deepEqual([body.total, body.limit, body.offset, body.has_more], [1, 20, 0, false])
      const [{ id, started_at, ended_at, duration_seconds, ...item }] = body.data
      assert.deepEqual(item, {
        opponent_id: other.id,
        opponent_name: other.name,
        is_winner: won,
        battle_result: 'player_b_wins',
      })
      assert.ok(id && started_at && ended_at && duration_seconds >= 1)
    }
    const { body } = await get(`/players/${(await guest()).playerId}/battles`)
    assert.deepEqual(body, { data: [], total: 0, limit: 20, offset: 0, has_more: false })
  })

  test(
    '1.9 /players/{id}: the row without the e-mail address (quirk, not copied); unknown is 404',
    { skip },
    async () => {
      const { playerId, playerName } = await guest()
      const { status, body } = await get(`/players/${playerId}`)
      assert.deepEqual(
        [status, body.id, body.name, body.is_registered, body.email ?? null],
        [200, playerId, playerName, false, null],
      )
      answers(await send('GET', `${API}/players/${NOBODY}`), 404, {
        error: 'Player not found',
        message: `Player with ID ${NOBODY} does not exist`,
      })
    },
  )

  test('1.9 /players/{id}/stats: an unknown player is 404', { skip }, async () => {
    answers(await send('GET', `${API}/players/${NOBODY}/stats`), 404, {
      error: 'Player stats not found',
      message: `Stats for player ${NOBODY} do not exist`,
    })
  })

  test('1.9 /players?search=: part of the name, whatever its case', { skip }, async () => {
    const { playerId } = await guest()
    const name = `Find${nanoid().slice(0, 12)}`
    await send('PUT', `${API}/auth/update-player-name`, { json: { playerId, name } })
    const { data } = await eventually(
      'player',
      `/players?search=${name.slice(1).toLowerCase()}`,
      ({ body }) => body.data?.length === 1,
    )
    assert.deepEqual(Object.keys(data[0]).sort(), ['id', 'name', 'total_battles', 'win_rate', 'wins'])
    assert.deepEqual([data[0].id, data[0].name], [playerId, name])
    for (const query of ['', '?search=']) {
      assert.deepEqual(await get(`/players${query}`), {
        status: 400,
        body: { error: 'Missing search parameter', message: 'Search query is required' },
      })
    }
    for (const limit of [51, -1]) {
      assert.deepEqual(await get(`/players?search=a&limit=${limit}`), {
        status: 400,
        body: { error: 'Invalid limit', message: 'Limit must be between 1 and 50' },
      })
    }
    assert.equal((await get('/players?search=%25_%27')).status, 200)
  })

  test('1.9 /statistics: counts of ended battles', { skip }, async () => {
    const before = (await get('/statistics')).body
    assert.deepEqual(Object.keys(before).sort(), [
      'avg_battle_duration',
      'battles_this_week',
      'battles_today',
      'total_battles',
      'total_players',
    ])
    await reported(await surrendered())
    await eventually('count', '/statistics', ({ body }) => body.total_battles > before.total_battles)
  })

  test('1.9 /leaderboard is switched off', { skip }, async () => {
    assert.equal((await send('GET', `${API}/leaderboard`)).status, 404)
  })
}
