// A player leaves a boardgame.io game in which everybody moves at the same time.

import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { test } from 'node:test'

import { built, installOthers, project } from './boardgame-io/projects.mjs'

const PACKAGES = { 39: { 'boardgame.io': (await installOthers())('boardgame.io-0.39') }, 50: {} }
const RULES = "import { toRules } from 'serverv2-boardgame-io'\nexport default { ...toRules({ moves: {} }), toRules }"
const ALL = { all: null }
const INVALID = 'INVALID_MOVE'

for (const minor of [39, 50]) {
  const { toRules } = createRequire(import.meta.url)(`${await built(project('', { 'src/rules.js': RULES }, PACKAGES[minor]))}/rules.js`).default
  /** Gives a function of a game the parameters of this version. @param {Function} run */
  const fn = run => (minor === 50 ? run : (G, ctx, ...args) => run({ ...ctx, G, ctx }, ...args))

  /**
   * Plays steps such as `1 bid 5` and `2 leaves`. Like the server, it times out a leaver at once.
   * @param {object} phase The first of two phases.
   * @param {string} steps
   */
  function play(phase, steps, seats = 3) {
    const phases = { first: { start: true, next: 'second', ...phase }, second: { moves: { go() {} } } }
    const rules = toRules({ setup: () => ({ by: Array(seats).fill(null), list: [] }), phases })
    let state = rules.start(Array(seats).fill({}), () => {}, { settings: {} })
    const prompted = () => (rules.end(state) ? undefined : state.left.find(id => rules.choices(state, Number(id)).length > 0))
    for (const [seat, name, ...args] of steps.split(', ').map(step => step.split(' '))) {
      assert.equal(rules.end(state), null, steps)
      if (name === 'leaves') rules.leave(state, Number(seat), () => {}, 'surrender')
      else rules.choose(state, Number(seat), { action: `moves.${name}`, args: `[${args}]` })
      for (let count = 0; prompted(); count++) {
        assert.ok(count < 99, steps)
        rules.timeout(state, Number(prompted()))
      }
      state = JSON.parse(JSON.stringify(state))
    }
    const { G, ctx, stoppedBy } = rules.view(state, 1)
    return { G, ctx, outcome: rules.end(state)?.undecided ? `stopped by ${stoppedBy}` : ctx.phase }
  }

  const mark = fn(({ G, playerID }, value = true) => void (G.by[playerID] = value))
  const marked = { turn: { activePlayers: ALL }, moves: { act: mark }, endIf: fn(({ G }) => G.by.every(Boolean)) }
  const unique = fn(({ G, playerID }, value) => (G.by.includes(value) ? INVALID : void (G.by[playerID] = value)))
  const listed = fn(({ G, ctx, playerID, events }) => {
    if (G.list.includes(playerID)) return INVALID
    if (G.list.push(playerID) === ctx.numPlayers) events.endPhase()
  })
  const say = fn(({ G }) => void G.list.push('hello'))
  const ROUNDS = [
    marked,
    { ...marked, moves: { act: mark, say } },
    { ...marked, turn: { activePlayers: { ...ALL, moveLimit: 1 } } },
    { ...marked, moves: {}, turn: { activePlayers: { all: 'lobby', moveLimit: 1 }, stages: { lobby: { moves: { act: mark }, next: 'done' } } } },
    { turn: { activePlayers: ALL }, moves: { act: listed } },
  ]
  /** Returns the steps with each leaver, before, between and after the others' moves. @param {(seat: number) => string} moveOf */
  const orders = moveOf =>
    [0, 2].flatMap(leaver => [0, 1, 2].map(at => [leaver, [1, 2 - leaver].map(seat => `${seat} ${moveOf(seat)}`).toSpliced(at, 0, `${leaver} leaves`).join(', ')]))

  test(`a leaver is ready once everybody else is, in version 0.${minor}`, () => {
    const toggle = fn(({ G, playerID }) => void (G.by[playerID] = !G.by[playerID]))
    for (const [at, phase] of [...ROUNDS, { ...marked, moves: { act: toggle } }].entries()) {
      for (const [, steps] of orders(() => 'act')) assert.equal(play(phase, steps).outcome, 'second', `${at}: ${steps}`)
      assert.equal(play(phase, '0 leaves, 1 act, 3 leaves, 2 act', 4).outcome, 'second', `${at}`)
    }
    assert.equal(play({ ...marked, moves: { act: fn(({ G }, id) => void (G.by[id] = true)) } }, '2 leaves, 0 act "0", 1 act "1"').outcome, 'second')
    assert.equal(play(ROUNDS[1], '0 act, 1 act, 1 say, 0 say, 2 leaves').outcome, 'second')
  })

  test(`a game that its host starts once everybody is ready does not wait for a leaver, in version 0.${minor}`, () => {
    const start = fn(({ G, playerID, events }) => (playerID === '0' && G.by.every(Boolean) ? void events.endPhase() : INVALID))
    for (const [leaver, steps] of orders(() => 'act')) {
      assert.equal(play({ turn: { activePlayers: ALL }, moves: { act: mark, start } }, leaver === 0 ? steps : `${steps}, 0 start`).outcome, 'second', steps)
    }
  })

  test(`a round that needs a leaver's choice ends the battle undecided, in version 0.${minor}`, () => {
    const again = fn(({ G, playerID }, bid) => {
      G.by[playerID] = bid
      if (G.by.every(Boolean)) G.by.fill(null)
    })
    for (const [at, phase] of [...ROUNDS, { ...marked, moves: { act: unique } }, { turn: { activePlayers: ALL }, moves: { act: again } }].entries()) {
      for (const [leaver, steps] of orders(seat => `act ${5 + seat}`)) assert.equal(play(phase, steps).outcome, `stopped by ${leaver}`, `${at}: ${steps}`)
    }
    assert.equal(play({ ...marked, turn: { moveLimit: 1 } }, '2 leaves, 0 act 5, 1 act 6').outcome, 'stopped by 2')
  })

  test(`a phase that the others can finish goes on without a leaver, in version 0.${minor}`, () => {
    const claim = fn(({ G }, cell) => (G.list.includes(cell) ? INVALID : void G.list.push(cell)))
    const atLength = length => fn(({ G }) => G.list.length === length)
    const hasMajority = fn(({ G }) => G.by.some((vote, seat) => vote && G.by.indexOf(vote) < seat))
    for (const [act, endIf, steps] of [
      [claim, atLength(4), '0 act 5, 1 act 6, 0 act 7, 1 act 8'],
      [claim, atLength(3), '0 act 5, 1 act 6, 0 act 7'],
      [say, atLength(3), '0 act 5, 1 act 5, 0 act 5'],
      [mark, hasMajority, '0 act 5, 1 act 6, 1 act 5'],
    ]) assert.equal(play({ turn: { activePlayers: ALL }, moves: { act }, endIf }, `2 leaves, ${steps}`).outcome, 'second')
  })

  test(`the others keep their round when the current player leaves, in version 0.${minor}`, () => {
    const act = fn(({ G, ctx, playerID, events }) => {
      G.list.push(ctx.turn)
      if (Object.values(ctx.activePlayers).filter(stage => stage === ctx.activePlayers[playerID]).length === 1) events.endTurn()
      else events.endStage()
    })
    const staged = stage => ({ turn: { activePlayers: { all: 'quiz' }, stages: { quiz: stage } } })
    const strict = ({ G, ctx, events }, answer) => (answer === 5 ? void (G.list.push(ctx.turn), events.endStage()) : INVALID)
    const phases = [{ moves: { act }, turn: { activePlayers: ALL } }, staged({ moves: { act } }), staged({ moves: { act }, next: 'done' })]
    for (const [at, phase] of [...phases, ...(minor === 50 ? [staged({ moves: { act: strict } })] : [])].entries()) {
      for (const [, steps] of orders(() => 'act 5').slice(0, 3)) {
        const { G, ctx, outcome } = play(phase, steps)
        assert.deepEqual([G.list, ctx.turn, outcome], [[1, 1], 2, 'first'], `${at}: ${steps}`)
      }
    }
  })

  test(`a leaver's ordinary turn ends although everybody is active, in version 0.${minor}`, () => {
    const guarded = fn(({ G, ctx, playerID }) => (playerID === ctx.currentPlayer ? void G.list.push(1) : INVALID))
    const [end, retire] = ['endTurn', 'endStage'].map(name => fn(({ events }) => void events[name]()))
    for (const moves of [{ say }, { guarded, say }, { guarded, retire }, { end, retire }]) {
      const { ctx, outcome } = play({ moves, turn: { activePlayers: { all: 'play' } } }, '0 leaves')
      assert.deepEqual([ctx.currentPlayer, outcome], ['1', 'first'])
    }
  })
}
