// 4 and 5.1 for the newest clients: they hear of their match, and each rule set has its queue, its clocks and its teams.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

import { Player, alone, duel, pair, withPlayers } from '../support/battle.mjs'
import { differs } from '../support/differences.mjs'
import { nodes, without } from '../support/environment.mjs'
import { COMPETITIVE, Page } from '../support/page.mjs'
import { complete, fitting } from '../support/teams.mjs'

const ROUNDS_MAX = 10
const APART = fileURLToPath(new URL('../support/apart.mjs', import.meta.url))
const run = promisify(execFile)
const competitor = { kind: Page, rules: COMPETITIVE, team: complete(0) }
const close = players => players.forEach(player => player.close())

/** Changes of the first pet, a word of the refusal, and whether the check needs the game's data. */
const PETS = [
  ['a skill that its species never learns', { skills: ['skill_brook_slap'] }, 'skill_brook_slap', true],
  ['a skill that it learns later', { level: 5, skills: ['skill_hearth_unbound'] }, 'skill_hearth_unbound', true],
  ['more than 252 effort values in one stat', { evs: { hp: 253, atk: 0, def: 0, spa: 0, spd: 0, spe: 0 } }, '253'],
  ['a gender that its species lacks', { gender: 'NoGender' }, 'NoGender', true],
  ['no gender', { gender: undefined }, 'gender', true],
]

const changed = (team, change) => ({ ...team, team: [{ ...team.team[0], ...change }, ...team.team.slice(1)] })

export function tests() {
  for (const transport of ['polling', 'websocket']) {
    test(`4.2 a page that begins to listen when it is queued hears of its match, by ${transport} (row 29)`, async () => {
      // A busy machine may hand over at once what came apart; what comes together is never heard.
      let heard = false
      for (let round = 0; round < ROUNDS_MAX && !heard; round += 1) {
        const { stdout } = await alone(nodes, () => run(process.execPath, [APART, transport]))
        heard = stdout === 'true'
      }
      assert.ok(heard, `not once in ${ROUNDS_MAX} matches`)
    })
  }

  test('4.4 each rule set has a queue of its own, through any node (row 30)', async () => {
    const casual = [await Page.create(), await Page.create({ team: 1 })]
    const competitive = [await Page.create(competitor), await Page.create({ ...competitor, team: complete(2) })]
    await alone(casual[0].among, async () => {
      // Whoever comes second in one queue would be paired at once in the same one.
      for (const player of [casual[0], competitive[0], casual[1], competitive[1]]) await player.join()
      for (const [one, other] of [casual, competitive]) {
        const [found, same] = await Promise.all([one.matched(), other.matched()])
        assert.deepEqual([found.opponent.id, same.opponent.id], [other.id, one.id])
      }
    })
    close([...casual, ...competitive])
  })

  test('4.1 who joins again with another rule set stands in its queue only', async () => {
    const [one, other] = [await Page.create(competitor), await Page.create({ ...competitor, team: complete(2) })]
    const third = await Page.create()
    await alone(one.among, async () => {
      await one.join('casual_standard_ruleset')
      await one.join(COMPETITIVE)
      assert.equal((await one.ok('getServerState')).matchmakingQueue, 1)
      await third.join()
      await other.join()
      assert.equal((await one.matched()).opponent.id, other.id)
      assert.deepEqual(await third.ok('cancelMatchmaking'), { status: 'CANCELED' })
      assert.equal(third.connection.count('matchSuccess'), 0)
    })
    close([one, other, third])
  })

  for (const id of [undefined, 'standard', 'nothing']) {
    test(`4.4 the rule set ${id} means the casual queue, in which clients of June 2025 are, too`, async () => {
      const { a, b, close } = await pair({ a: { kind: Page, rules: id ?? '' }, b: { session: null } })
      assert.deepEqual(await a.ok('getTimerConfig'), await b.ok('getTimerConfig'))
      close()
    })
  }

  for (const [rules, team, turnTimeLimit, totalTimeLimit, maxAnimationDuration] of [
    ['casual_standard_ruleset', fitting, 60, 1800, 20_000],
    [COMPETITIVE, complete, 30, 900, 10_000],
  ]) {
    test(`5.8 ${rules}: ${turnTimeLimit} s for a turn, ${totalTimeLimit} s for all (row 30)`, async () => {
      const player = number => ({ kind: Page, rules, team: team(number) })
      const { a, b, close } = await pair({ a: player(0), b: player(2) })
      const config = { enabled: true, turnTimeLimit, totalTimeLimit, animationPauseEnabled: true, maxAnimationDuration }
      for (const page of [a, b]) assert.deepEqual(await page.ok('getTimerConfig'), config)
      close()
    })
  }

  for (const [what, change, says, needsData] of PETS) {
    test(
      `5.1 newer clients may not have ${what}; those of June 2025 may`,
      withPlayers(
        1,
        async page => {
          const team = changed(page.team, change)
          // examples/pets checks these in the competitive rule set only: see the next test.
          const isAccepted = needsData && differs('sameTeamCheck')
          if (!isAccepted) await refuses(page, team, says)
          await alone(page.among, async () => {
            if (isAccepted) {
              const payload = { playerSchema: team, ruleSetId: page.rules }
              assert.deepEqual(await page.ok('joinMatchmaking', payload), { status: 'QUEUED' })
            }
            assert.deepEqual(await page.ok('joinMatchmaking', team), { status: 'QUEUED' })
            await page.ok('cancelMatchmaking')
          })
        },
        { kind: Page },
      ),
    )
  }

  // A competitive pet of a low level is refused for its level already.
  for (const [what, change, says] of PETS.filter(([, { level }]) => !level)) {
    test(
      `5.1 competitive teams may not have ${what}`,
      withPlayers(1, page => refuses(page, changed(page.team, change), says), competitor),
    )
  }

  test(
    '5.1 a pet may have no skills at all, also with newer clients',
    withPlayers(
      1,
      page =>
        alone(page.among, async () => {
          page.team = changed(page.team, { skills: [] })
          await page.join()
          await page.ok('cancelMatchmaking')
        }),
      { kind: Page },
    ),
  )

  test('5.1 competitive teams are six different pets of level 100 (row 30)', async () => {
    const page = await Page.create(competitor)
    const { team } = page
    const [first, second, ...rest] = team.team
    await refuses(page, { ...team, team: [first, second] })
    await refuses(page, changed(team, { level: 99 }), '99')
    await refuses(page, { ...team, team: [first, { ...first, id: undefined }, ...rest] }, first.species)
    await alone(page.among, async () => {
      await page.join()
      await page.ok('cancelMatchmaking')
    })
    page.close()
  })

  test('4.4 scripted rules get the settings of the rule set at the start', { skip: without.pets }, async () => {
    const { a, close } = await duel({ a: competitor, b: { ...competitor, team: complete(2) } })
    const { players } = await a.ok('getState')
    assert.deepEqual(
      players.map(({ rage }) => rage),
      [50, 50],
      'starting_rage in examples/pets/rulesets/competitive.toml',
    )
    close()
  })

  test('10.1 clients of both generations play one battle to its end (row 31)', async () => {
    const { a, b, room, close } = await duel({ a: { kind: Player, session: null }, b: { kind: Page } })
    const [end, same] = await Promise.all([a.play(), b.play()])
    assert.deepEqual([end.sequenceId, end.data], [same.sequenceId, same.data])
    for (const { connection } of [a, b]) assert.deepEqual((await connection.push('roomClosed')).arg, { roomId: room })
    close()
  })
}

/** A newer client is told the first thing that is wrong, in a text for its player. */
async function refuses(page, playerSchema, says = '') {
  const { code, details } = await page.ask('joinMatchmaking', { playerSchema, ruleSetId: page.rules })
  assert.equal(code, 'VALIDATION_ERROR')
  assert.ok(details.startsWith('TEAM_VALIDATION_FAILED: ') && details.includes(says), details)
}
