// 5.4 to 5.6: the state, who may see what of it, and the messages that change it.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { duel, withDuel } from '../support/battle.mjs'
import { differs } from '../support/differences.mjs'
import { NANOID } from '../support/players.mjs'
import { keepsSecrets } from '../support/secrets.mjs'

const TYPES = [
  'BATTLE_START',
  'TURN_START',
  'TURN_END',
  'BATTLE_END',
  'TURN_ACTION',
  'FORCED_SWITCH',
  'FAINT_SWITCH',
  'PET_SWITCH',
  'PET_DEFEATED',
  'SKILL_USE',
  'SKILL_USE_FAIL',
  'SKILL_MISS',
  'SKILL_USE_END',
  'DAMAGE',
  'DAMAGE_FAIL',
  'HEAL',
  'HEAL_FAIL',
  'RAGE_CHANGE',
  'MARK_APPLY',
  'MARK_UPDATE',
  'MARK_EXPIRE',
  'MARK_DESTROY',
  'EFFECT_APPLY',
  'EFFECT_APPLY_FAIL',
  'TRANSFORM',
  'TRANSFORM_END',
  'ERROR',
  'INFO',
]

function checkOwn(player) {
  assert.ok(player.modifierState)
  for (const pet of player.team) {
    assert.equal(pet.isUnknown, false)
    assert.deepEqual(Object.keys(pet.stats).sort(), [
      'accuracy',
      'atk',
      'critRate',
      'def',
      'evasion',
      'height',
      'maxHp',
      'ragePerTurn',
      'spa',
      'spd',
      'spe',
      'weight',
    ])
    assert.ok(pet.modifierState)
    for (const skill of pet.skills) assert.ok(skill.isUnknown === false && skill.modifierState)
  }
}

/** Pages animate a message from its own delta, so the state after it must show what it says. */
function checkMoment({ message: { type, data, sequenceId }, state }) {
  const same = (actual, expected) => assert.deepEqual(actual, expected, `${type}, message ${sequenceId}`)
  const player = state.players.find(({ id }) => id === data.player)
  const pet = wanted => state.players.flatMap(({ team }) => team).find(({ id }) => id === wanted)
  if (type === 'TURN_START') same([state.currentTurn, state.currentPhase], [data.turn, 'EXECUTION_PHASE'])
  if (type === 'TURN_ACTION') same(state.currentPhase, 'SELECTION_PHASE')
  if (type === 'FORCED_SWITCH') same(state.currentPhase, 'SWITCH_PHASE')
  if (type === 'RAGE_CHANGE') same(player.rage, data.after)
  if (type === 'DAMAGE') same(pet(data.target).currentHp, data.currentHp)
  if (type === 'PET_SWITCH') same([player.activePet, pet(data.toPet).currentHp], [data.toPet, data.currentHp])
  if (type === 'SKILL_USE') same(pet(data.user).skills.find(({ id }) => id === data.skill).baseId, data.baseSkill)
}

/** Goes through a whole battle as one viewer saw it. */
function checkStory(viewer, other, order) {
  keepsSecrets(viewer, other, order)
  viewer.story.forEach(checkMoment)
  for (const { state } of viewer.story) checkOwn(state.players.find(({ id }) => id === viewer.id))
}

export function tests() {
  for (let round = 1; round <= 3; round += 1) {
    test(`5.6 a whole battle: numbers, deltas, choices and secrets, ${round} of 3 (rows 15, 16, 17, 18)`, async () => {
      const { a, b, close } = await duel({ a: { team: round }, b: { team: round - 1 } })
      const each = player => async () => {
        // In this instant the choices are there, and the patched state is the server's.
        assert.ok((await player.available()).length > 0)
        await player.checkState()
      }
      const orders = [(await a.ok('getState')).players[0].team, (await b.ok('getState')).players[1].team]
      const [end, same] = await Promise.all([a.play({ each: each(a) }), b.play({ each: each(b) })])
      assert.deepEqual([end.sequenceId, end.data], [same.sequenceId, same.data])
      for (const { story } of [a, b]) {
        assert.deepEqual(
          story.map(({ message }) => message.sequenceId),
          story.map((_, at) => at),
          'from 0, no gap, no repeat',
        )
        assert.equal(new Set(story.map(({ message }) => message.battleId)).size, 1)
        assert.match(story[0].message.battleId, NANOID)
      }
      const told = ({ story }) => story.map(({ message: { type, data } }) => [type, data])
      assert.deepEqual(told(a), told(b), 'both viewers hear the same')
      for (const [type] of told(a)) assert.ok(TYPES.includes(type), type)
      checkStory(a, b, orders[1])
      checkStory(b, a, orders[0])
      for (const player of [a, b]) await player.checkState()
      close()
    })
  }

  test(
    '5.4 the state: status, phase, turn, marks, and the players A, then B, for both viewers',
    withDuel(async ({ a, b }) => {
      for (const player of [a, b]) {
        const { players, marks, ...rest } = await player.ok('getState')
        assert.deepEqual(rest, {
          status: 'On',
          currentPhase: 'SELECTION_PHASE',
          currentTurn: 0,
          sequenceId: player.sequence,
        })
        assert.ok(Array.isArray(marks))
        assert.deepEqual(
          players.map(({ id }) => id),
          [a.id, b.id],
        )
        for (const [at, { name, rage, maxRage, teamAlives, team, activePet }] of players.entries()) {
          const named = differs('accountName') ? [a, b][at] : [a, b][at].team
          assert.deepEqual([name, rage, maxRage, teamAlives], [named.name, 20, 100, team.length])
          assert.equal(activePet, team[0].id)
        }
      }
    }),
  )

  test(
    '5.4 a pet: ids and order of the team, skills of category Climax last',
    withDuel(async ({ a }) => {
      const { team } = (await a.ok('getState')).players[0]
      assert.deepEqual(
        team.map(({ name, speciesID }) => [name, speciesID]),
        a.team.team.map(({ name, species }) => [name, species]),
      )
      for (const [slot, { skills }] of team.entries()) {
        assert.deepEqual(skills.map(({ baseId }) => baseId).sort(), [...a.team.team[slot].skills].sort())
        const climax = skills.map(({ category }) => category === 'Climax')
        assert.deepEqual(climax, [...climax].sort(), 'Climax last')
        const [{ id, baseId, modifierState, ...skill }] = skills
        assert.deepEqual(Object.keys(skill).sort(), [
          'accuracy',
          'category',
          'element',
          'isUnknown',
          'multihit',
          'power',
          'priority',
          'rage',
          'sureHit',
          'tag',
          'target',
        ])
        assert.ok(id && baseId && Array.isArray(modifierState.attributes))
      }
    }),
  )

  test(
    '5.6 the first messages: BATTLE_START rebuilds the whole state, TURN_ACTION names both',
    withDuel(async ({ a, b }) => {
      for (const player of [a, b]) {
        const start = player.story.find(({ message }) => message.type === 'BATTLE_START').message
        assert.deepEqual(start.data, {})
        const first = player.story[0].message.stateDelta
        for (const key of ['status', 'currentPhase', 'currentTurn', 'marks', 'players'])
          assert.equal(first[key].length, 1, key)
        const action = player.story.find(({ message }) => message.type === 'TURN_ACTION').message
        assert.deepEqual(action.data, { player: [a.id, b.id] })
      }
    }),
  )
}
