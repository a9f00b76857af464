// boardgame.io games on a real server, compared move by move with boardgame.io's own clients and its own game master.

import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { runInNewContext } from 'node:vm'

import { buildSync } from 'esbuild'

import { Client, closeClients, withoutRecord } from '../npm-client.mjs'
import { PATIENT, serverv2, startServer, UNLIMITED } from '../server.mjs'
import { until } from '../wait.mjs'
import { built, pair, project, sourceOf } from './boardgame-io/projects.mjs'

const require = createRequire(import.meta.url)
const { Client: OwnClient } = require('boardgame.io/client')
const { Local } = require('boardgame.io/multiplayer')

/** That setting would replace the rule sets' clocks. */
const { TURN_TIME_LIMIT: _, ...PATIENT_NODE } = PATIENT
const LOTS = [1, 2, 3, 5, 8]
/** Random battles per game. */
const BATTLES = Number(process.env.BATTLES ?? 1)
const ruleSet = (id, more) => ({ [`rulesets/${id}.toml`]: `id = "${id}"\n${more}` })

/** Builds a game with a fixed seed, so that both sides throw the same dice, and starts a server for it. */
async function serve(name, files) {
  const source = `import game from './own.js'; export * from './own.js'; export default { ...game, seed: 'fixed' }`
  const dir = await built(project(source, { 'src/own.js': sourceOf(`${name}.js`), ...files }))
  const outfile = join(dir, 'game.cjs')
  buildSync({ entryPoints: [join(dir, 'src/game.js')], outfile, bundle: true, format: 'cjs' })
  return { dir, game: require(outfile).default, ...(await startServer({ ...PATIENT_NODE, ...UNLIMITED, BOTS: '1', BOTS_AFTER: '3600', PACKS_DIR: dir })) }
}

let auction, trail
before(async () => {
  const lots = `[settings.setupData]\nlots = [${LOTS}]`
  const quick = '[clocks]\nturn = 1\n'
  ;[auction, trail] = await Promise.all([
    serve('auction', { ...ruleSet('slow', `[clocks]\nturn = 600\n${lots}`), ...ruleSet('quick', `[clocks]\nturn = 5\n${lots}`) }),
    serve('trail', { ...ruleSet('slow', '[clocks]\nturn = 600'), ...ruleSet('quick', quick) }),
  ])
})
afterEach(closeClients)
after(() => Promise.all([auction?.stop(), trail?.stop()]))

/** Leaves out the plugins' APIs, which boardgame.io sometimes forgets in its state. */
const seen = ({ G, ctx, plugins, log, _stateID }) => JSON.parse(JSON.stringify({ G, ctx, plugins, log, _stateID }, (key, value) => (key === 'api' ? undefined : value)))

/** Sends an action as soon as the server takes one. Returns the text of its refusal, if any. */
async function send(client, action, ...args) {
  const choice = { action, args: JSON.stringify(args) }
  const { refusal } = await until(`an answer to ${action}`, async () => {
    const { choices, optional } = client.status
    try {
      return (choices.length > 0 ? await client.choose(choice) : optional.length > 0 && (await client.chooseOptional(choice))) && {}
    } catch (error) {
      assert.equal(error.code, 'CHOICE_REFUSED')
      // The server limits the rate of refusals, and the offers arrive after the view.
      return !/Wait a|no longer offered/.test(error.details) && { refusal: error.details }
    }
  })
  return refusal
}

/** Plays random actions on both sides. Returns the outcomes that occurred, such as `undo refused`. */
async function compare(t, { url, game }, actions, winnerOf) {
  t.mock.method(console, 'error', () => {})
  t.mock.method(console, 'log', () => {})
  let word = 1
  const below = bound => (word = (word * 48_271) % 0x7fffffff) % bound
  const outcomes = new Set()
  for (let battle = 0; battle < BATTLES; battle++) {
    const clients = [...(await pair(url, 'slow')), await Client.create(url)]
    await clients[2].watch(clients[0].battle.id)
    const multiplayer = Local()
    const own = ['0', '1', undefined].map(playerID => OwnClient({ game, multiplayer, playerID, matchID: `match ${battle}`, debug: false }))
    for (const client of own) client.start()
    for (;;) {
      for (const [viewer, client] of clients.entries()) {
        const [expected, actual] = [seen(own[viewer].getState()), () => seen(client.status.view ?? {})]
        await until('the same view', () => isDeepStrictEqual(actual(), expected)).catch(() => assert.deepEqual(actual(), expected))
      }
      const before = seen(own[2].getState())
      if (before.ctx.gameover) break
      const active = [0, 1].filter(seat => own[seat].getState().isActive)
      const seat = active[below(active.length)]
      const options = actions(before.ctx, seat, below)
      const [action, ...args] = options[below(options.length)]
      try {
        action.split('.').reduce((parent, name) => parent[name], own[seat])(...args)
      } catch {}
      const refusal = await send(clients[seat], action, ...args)
      assert.equal(refusal === undefined, !isDeepStrictEqual(seen(own[2].getState()), before), `${action} ${refusal}`)
      outcomes.add(`${action}: ${refusal ?? 'ok'}`)
    }
    const { winner } = await until('the result', () => clients[0].status.result)
    assert.equal(winner, clients[winnerOf(own[2].getState().ctx.gameover)]?.playerId ?? null)
  }
  return outcomes
}

const assertIncludes = (outcomes, expected) => assert.deepEqual(expected.filter(it => !outcomes.has(it)), [], [...outcomes].join('\n'))

test('a game with secrets and simultaneous moves shows everyone what boardgame.io shows them', async t => {
  // `Local` passes no setupData.
  const game = { ...auction.game, validateSetupData: undefined, setup: context => auction.game.setup(context, { lots: LOTS }) }
  const actions = (_ctx, _seat, below) => [['moves.bid', { coins: below(3) }], ['moves.bid', { coins: below(14) }], ['moves.bid', { coins: 0 }], ['moves.sigh'], ['undo']]
  const outcomes = await compare(t, { ...auction, game }, actions, ({ scores: [a, b] }) => (a === b ? null : Number(b > a)))
  assertIncludes(outcomes, [
    'moves.bid: ok',
    'moves.bid: That move is not allowed.',
    'moves.bid: That move is not available now.',
    'moves.sigh: ok',
    'undo: You cannot undo while others may move.',
  ])
})

test('a game with phases, events, undo and a plugin shows everyone what boardgame.io shows them', async t => {
  const actions = ({ phase, numMoves }, _seat, below) => {
    if (phase === 'naming') return [['moves.name', ' 小明 ', '"\\'], ['moves.name', 7]]
    if (numMoves === 3) return [['moves.step', 1], ['events.endTurn'], ['events.endTurn'], ['undo']]
    return [['moves.step', 2], ['moves.step', 2], ['moves.step', below(3)], ['moves.leap'], ['events.endTurn'], ['events.endPhase'], ['plugins.referee', 2], ['undo'], ['undo'], ['redo']]
  }
  const outcomes = await compare(t, trail, actions, ({ winner }) => winner)
  assertIncludes(outcomes, [
    ...['moves.name', 'moves.step', 'moves.leap', 'events.endTurn', 'events.endPhase', 'plugins.referee', 'undo', 'redo'].map(it => `${it}: ok`),
    'moves.name: The game could not make that move.',
    'moves.step: That move is not allowed.',
    'undo: There is nothing that you can undo.',
  ])
})

test('a player can neither name the winner nor leave the battle without a player', async () => {
  const [player] = await pair(trail.url, 'slow')
  for (const [action, ...args] of [
    ['events.endGame', { winner: '0' }],
    ['events.setPhase', 'racing'],
    ['events.setActivePlayers', ['7']],
  ]) assert.ok(await send(player, action, ...args), action)
  assert.equal(await send(player, 'moves.name', 'Ann', '__proto__'), undefined)
})

test('a timeout plays an enumerated move, and without any the awaited player loses', async () => {
  const [[racer], bidders] = await Promise.all([pair(trail.url, 'quick'), pair(auction.url, 'quick')])
  await send(bidders[1], 'moves.bid', { coins: 1 })
  await until('a move', () => racer.status.view.G.names[0] === 'Ann Lee')
  assert.equal((await until('the result', () => bidders[0].status.result)).reason, 'timeout')
})

test('the clock of an active player who is not awaited stands still', async () => {
  const [player] = await pair(auction.url, 'slow')
  await send(player, 'moves.bid', { coins: 1 })
  await until('only an optional form', () => player.status.optional.length === 1 && player.status.choices.length === 0)
  assert.deepEqual((await player.clocks()).map(({ running }) => running), [false, true])
})

test('a gameover without a winner ends the battle unrated, with a whole report that has no chat', async t => {
  const game = "export default { moves: { stop: ({ events }) => events.endGame('white') } }\nexport const options = { chat: true }"
  const { url, node, stop } = await startServer({ ...PATIENT_NODE, PACKS_DIR: await built(project(game)) })
  t.after(stop)
  const [ann, bob] = await pair(url)
  await bob.chooseOptional({ chat: 'psst' })
  await until('the chat and a prompt', () => ann.status.view.chatMessages.length > 0 && ann.status.choices.length > 0)
  await ann.choose({ action: 'moves.stop', args: '[]' })
  assert.deepEqual(withoutRecord(await until('the result', () => bob.status.result)), { winner: null, reason: 'undecided' })
  assert.equal(bob.status.view.ctx.gameover, 'white')
  const data = path => fetch(`${url}/api/v1${path}`).then(it => it.json()).then(body => body.data ?? body)
  const [{ id }] = await until('the report', async () => (await data('/battles')).filter(it => it.end_reason === 'undecided').length > 0 && (await data('/battles')))
  const report = await until('its messages', async () => (await data(`/battles/${id}`)).battle_messages.length > 0 && (await data(`/battles/${id}`)))
  assert.doesNotMatch(JSON.stringify(report), /psst/)
  assert.deepEqual((await node.operate('player', 'show', '--id', ann.playerId)).ratings, [])
  assert.equal((await data(`/players/${ann.playerId}/stats`))?.draws ?? 0, 0)
  const exported = () => node.cli('battle', 'export', id, '--output', '-').catch(String)
  assert.match(await exported(), /psst/)
  await node.cli('player', 'erase', bob.playerId, '--id', '--yes')
  await until('no chat', async () => !/psst/.test(await exported()))
})

for (const [subject, values] of [
  ['a string', `[{ ...'abc' }, { z: 1, ...'ab', 0: 'c' }, { ...null, ...undefined, ...5, ...[1] }, Object.keys({ ...JSON.parse('{"__proto__":{}}') })]`],
  ['a string beside a getter', "[{ ...'ab', get first() { return this[0] } }, { get 0() { return 1 }, ...'ab' }]"],
]) {
  test(`QuickJS spreads ${subject} into an object as Node does`, async t => {
    const { url, stop } = await startServer({ ...PATIENT_NODE, PACKS_DIR: await built(project(`export default { moves: {}, setup: () => ({ values: ${values} }) }`)) })
    t.after(stop)
    const [ann] = await pair(url)
    assert.equal(JSON.stringify(ann.status.view.G.values), JSON.stringify(runInNewContext(values)))
  })
}

test('a bot plays enumerated moves', async () => {
  const player = await Client.create(trail.url)
  await player.createRoom({ ruleSetId: 'slow' })
  await player.addBot()
  await player.startBattle()
  await send(player, 'moves.name', 'Bo', 'Ek')
  await until("the bot's move", () => player.status.view.G.names.includes('Ann Lee'))
})

test('rules test plays enumerated moves, also across checkpoints', async () => {
  assert.match((await serverv2('rules', 'test', trail.dir, '--battles', '1', '--seed', '1', '--jobs', '1')).stdout, /No problems found/)
})
