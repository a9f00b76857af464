// Rules that run in an installed Node.js: deploying them, and what happens when that Node is missing or has changed.

import assert from 'node:assert/strict'
import { appendFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, test } from 'node:test'

import { closeAll } from '../player.mjs'
import { children, launch, run, temporary } from '../programs.mjs'
import { devNode, OWN_ENGINE, serverv2, startCluster, writeFiles } from '../server.mjs'
import { eventually, until } from '../wait.mjs'
import { invite, lettersPack, meet, rest, STEADY, Writer, writers } from './letters.mjs'
import { installNode, OTHER_RESULTS } from './nodejs.mjs'

afterEach(closeAll)

/** Returns the output of a command that fails. @param {Promise<unknown>} command */
const failure = command => command.then(() => assert.fail('it succeeded'), ({ stdout, stderr }) => stdout + stderr)

/** @param {import('../server.mjs').Node} node @returns {Promise<[string, any]>} */
const nodeEngine = async node => Object.entries((await node.operate('cluster', 'engines')).engines).find(([name]) => name.startsWith('node-'))

/** @param {import('../server.mjs').Node} node */
function killRunners(node) {
  for (const { pid } of children(node.pid)) process.kill(pid, 'SIGKILL')
}

/** @param {import('../server.mjs').Node} node @param {Record<string, string>} env */
async function restart(node, env) {
  await node.terminate()
  Object.assign(node.env, env)
  await node.start()
}

test('rules are deployed once every node has their Node, which can be removed after its last report', async t => {
  const pack = lettersPack()
  const { nodes, stop } = await startCluster({ ...STEADY, PACKS_DIR: pack })
  t.after(stop)
  const [one, two, three] = nodes
  for (const node of nodes) delete node.env.PACKS_DIR
  const activate = () => one.cli('cluster', 'activate-pack', 'letters')
  lettersPack({ dir: pack, engine: OWN_ENGINE })
  assert.match(await failure(activate()), /needs Node.js \d+: add its executable to NODEJS_PATHS/)
  await restart(one, { NODEJS_PATHS: process.execPath, PACKS_DIR: pack })
  await restart(two, { NODEJS_PATHS: `/nowhere/node,${process.execPath}` })
  await restart(three, { NODEJS_PATHS: installNode(join(temporary(), 'node'), OTHER_RESULTS) })
  assert.match(await failure(activate()), /node n3 does not have the engine node-.*NODE_LACKS_ENGINE/)
  assert.match(await failure(one.cli('deploy', pack)), /add it to NODEJS_PATHS on every node/)
  const [path, spare] = [0, 1].map(() => installNode(join(temporary(), 'node')))
  await restart(three, { NODEJS_PATHS: `${path},${spare}` })
  await activate()

  const [ann, bob] = await writers(two, three)
  await meet([ann, bob])
  await ann.choose('one')
  await bob.sees('one')
  // A node that loses the engine keeps its runners, and prevents a deployment.
  const executables = async () => (await nodeEngine(one))[1].nodes[3]?.length ?? 0
  for (const it of [path, spare]) rmSync(it)
  await until('the withdrawal', async () => (await executables()) === 0)
  assert.match(await failure(activate()), /node n3 does not have the engine node-.*NODE_LACKS_ENGINE/)
  // It fails to load a new version, which does not stop it.
  appendFileSync(join(pack, 'rules.js'), '\n// A new version.\n')
  assert.match(await failure(activate()), /NODE_LACKS_ENGINE/)
  await until('the failure to load', () => three.lines('failed to load rules').length > 0)
  for (const it of [path, spare]) installNode(it)
  await until('the announcement', async () => (await executables()) === 2)
  // The second executable stands in for the first.
  rmSync(path)
  killRunners(three)
  await bob.choose('win')
  const [name, engine] = await eventually('a deferred report', () => nodeEngine(one).then(it => it[1].deferredReports === 1 && it))
  assert.deepEqual([engine.isActive, engine.nodes[1], engine.nodes[2]], [true, [process.version], [process.version]])

  lettersPack({ dir: pack })
  await activate()
  await until('the end of the room', async () => !(await nodeEngine(one))[1].isNeeded)
  // A report stops no node, and is not given up.
  const render = () => failure(three.cli('cluster', 'engines', '--render', OWN_ENGINE))
  rmSync(spare)
  killRunners(three)
  assert.match(await render(), /remain deferred: 1/)
  await restart(three, { NODEJS_PATHS: path })
  assert.match(await render(), /remain deferred: 1/)
  const [{ battleId }] = (await one.operate('player', 'show', bob.id)).battles
  assert.match(await failure(three.cli('battle', 'export', battleId, '--output', '-')), /on a node that has its engine/)
  assert.match(await one.cli('cluster', 'engines', '--render', OWN_ENGINE), new RegExp(`${name} +unused`))
  await until('the report', async () => JSON.stringify(await rest(three, `/battles/${battleId}`)).includes('"win"'))
})

test('a correspondence battle is held while its Node computes other results or is gone, and then goes on', async t => {
  const path = installNode(join(temporary(), 'node'))
  const node = await devNode({ ...STEADY, PACKS_DIR: lettersPack({ engine: OWN_ENGINE }), NODEJS_PATHS: path }).start()
  t.after(() => node.kill())
  const [ann, bob] = await writers(node, node)
  const roomId = await invite(ann, bob)
  await ann.write(roomId, 'one')
  await node.terminate()

  installNode(path, OTHER_RESULTS)
  await assert.rejects(node.start(), new RegExp(`its rules run on the engine ${OWN_ENGINE}/.* add Node.js ${process.version} to NODEJS_PATHS`))

  // A running node notices the change when it starts a runner.
  const changes = [
    [() => installNode(path, OTHER_RESULTS), /computes other results/],
    [() => rmSync(path), /No such file/],
    [() => writeFileSync(path, '#!/bin/sh\nkill -SEGV $$'), /SIGSEGV.*ulimit -s/],
  ]
  for (const [change, reason] of changes) {
    installNode(path)
    await node.start()
    const player = await Writer.at(node, bob.account)
    await player.open(roomId)
    change()
    killRunners(node)
    player.choose(3).catch(() => {})
    await until('the exit', () => node.child.exitCode === 1)
    assert.match(node.lines('has lost an engine').at(-1), reason)
  }

  installNode(path)
  await node.start()
  const player = await Writer.at(node, bob.account)
  assert.deepEqual((await player.open(roomId)).words, ['one'])
  await player.choose('win')
  assert.deepEqual(await player.result(roomId), [bob.id, 'said so'])
})

test('an executable that has failed its probes for a passing reason is tried again', async t => {
  const [path, obstacle] = ['node', 'obstacle'].map(name => join(temporary(), name))
  const node = await devNode({ ...STEADY, PACKS_DIR: lettersPack(), NODEJS_PATHS: installNode(path) }).start()
  t.after(() => node.kill())
  writeFileSync(obstacle, '')
  writeFileSync(path, readFileSync(path, 'utf8').replace('exec ', `[ -e '${obstacle}' ] && exit 1\nexec `))
  await until('the withdrawal', async () => !(await nodeEngine(node)))
  rmSync(obstacle)
  await until('the announcement', () => nodeEngine(node))
})

test('a node goes on if its starting runners and probes are killed', async t => {
  const [path, killer] = ['node', 'killer'].map(name => join(temporary(), name))
  writeFileSync(installNode(path), readFileSync(path, 'utf8').replace('exec ', () => `[ -e '${killer}' ] && echo >>'${killer}' && kill -9 $$\nexec `))
  const node = await devNode({ ...STEADY, PACKS_DIR: lettersPack({ engine: OWN_ENGINE }), NODEJS_PATHS: path }).start()
  t.after(() => node.kill())
  const [ann, bob] = await writers(node, node)
  const roomId = await invite(ann, bob)
  await ann.open(roomId)
  writeFileSync(killer, '')
  killRunners(node)
  const moved = ann.choose('one').catch(() => {})
  await until('a killed runner and its probe', () => readFileSync(killer).length >= 2)
  rmSync(killer)
  await moved
  await eventually('the move', async () => (await bob.open(roomId)).words.length > 0 || (await ann.choose('one')))
  assert.equal(node.child.exitCode, null)
})

test('a development server follows a pack from QuickJS to Node.js', async t => {
  const dir = lettersPack()
  const node = await devNode({ ...STEADY, PACKS_DIR: dir }).start()
  t.after(() => node.kill())
  lettersPack({ dir, engine: OWN_ENGINE })
  await until('the new engine', async () => (await nodeEngine(node))[1].isActive)
})

/** @param {string} members Replace those of a game of one move. @param {string} [engine] */
const packOf = (members, engine) =>
  writeFiles({
    'pack.json': JSON.stringify({ id: 'one', rules: 'rules.js', engine }),
    'rules.js': `export default {
      start: () => ({}), choices: (state, seat) => (seat === 0 ? ['go'] : []), end: state => 'value' in state && { winner: 0 },
      ${members}
    }`,
  })
const testOnce = (dir, ...flags) => serverv2('rules', 'test', dir, '--battles', '1', '--seed', '1', ...flags)

test('both engines have the same globals, and rules test finds where they differ', async () => {
  const same = `[
    [globalThis.process, globalThis.require, globalThis.fetch, globalThis.Intl, globalThis.WebAssembly, globalThis.setTimeout, globalThis.WeakRef].map(it => typeof it),
    globalThis.constructor.constructor('return typeof process')(),
    ['a', 'B', 'é', 'ab', ''].flatMap(left => ['a', 'e\u0301', 'b'].map(right => left.localeCompare(right, 'de'))),
    [(1234.5).toLocaleString('de'), [1234n, new Date(5e10)].toLocaleString(), 'I'.toLocaleLowerCase('tr'), String(new Date(0)), new Date(5e10).toTimeString()],
    String(new InternalError('deep')),
    [btoa('ÿes?'), atob('aGk='), atob('aG k'), (() => { try { return atob('aG=') } catch { return null } })()],
  ]`
  await testOnce(packOf(`choose(state) { state.value = ${same} }`, OWN_ENGINE), '--compare-engines')
  const differs = packOf('choose(state) { try { null.x } catch (error) { state.value = error.message } }')
  assert.match(await failure(testOnce(differs, '--compare-engines')), /state.value differs:\s+quickjs.*"cannot read.*\s+node-.*"Cannot read/)
})

test("rules test uses the pack's engine, and says what keeps it from doing so", async () => {
  assert.match(await failure(testOnce(packOf('choose() { null.x }', OWN_ENGINE))), /Cannot read properties[\s\S]*choose \(rules.js:3:/)
  assert.match(await failure(testOnce(packOf('async choose() { await import("node:fs") }', OWN_ENGINE))), /rules must be a single file/)
  assert.match(await failure(testOnce(packOf('choose() { ) }', OWN_ENGINE))), /SyntaxError[\s\S]*rules.js:3:18/)
  assert.match(await failure(testOnce(packOf('', 'node-99'))), /needs Node.js 99: add its executable to NODEJS_PATHS \(.* is v\d+/)
  assert.match(await failure(testOnce(packOf('', 'node-18'))), /pack.json: asks for Node.js 18, but rules need Node.js 20.18/)
  const { stdout, stderr } = await testOnce(packOf('choose(state) { for (state.value = 0; state.value < 2e6; ) state.value += 1 }', 'nodejs'))
  assert.match(stderr, /run in QuickJS, because "engine" must be/)
  assert.match(stdout, /The rules have no save\(\)[\s\S]*These rules are heavy/)
})

test('recorded battles are compared in both engines', async () => {
  const source = packOf("choices: (state, seat) => (seat === 0 ? ['open sesame'] : []), choose() { null.x }")
  await failure(testOnce(source))
  // Random players do not find these words.
  const dir = packOf(`choices: (state, seat) => (seat === 0 ? [{ $form: { type: 'string', maxLength: 40 } }] : []),
    validate: (state, seat, words) => (words === 'open sesame' ? null : 'Wrong.'),
    choose(state) { try { null.x } catch (error) { state.value = error.message } }`)
  writeFiles({ 'recorded-battles/battle-1.json': readFileSync(join(source, 'failed-battle.json'), 'utf8') }, dir)
  assert.match(await failure(testOnce(dir, '--compare-engines')), /different result in the other engine: .*battle-1.json/)
})

test('a runner that has grown too large ends with its last battle', async t => {
  const dir = lettersPack({ engine: OWN_ENGINE })
  const rules = readFileSync(join(dir, 'rules.js'), 'utf8')
  writeFiles({ 'rules.js': rules.replace('if (choice.wave)', 'globalThis.ballast ??= new Uint8Array(280 << 20).fill(1); $&') }, dir)
  const node = await devNode({ ...STEADY, PACKS_DIR: dir }).start()
  t.after(() => node.kill())
  const [ann, bob] = await writers(node, node)
  await meet([ann, bob])
  const runners = children(node.pid).map(it => it.pid)
  await ann.choose('win')
  await until('the end of the runner', () => runners.some(pid => children(node.pid).every(it => it.pid !== pid)))
})

test('a missing Node.js is reported with the path of the pack, and with each executable', async () => {
  const packs = writeFiles({ 'one/pack.json': JSON.stringify({ id: 'one', rules: 'rules.js', engine: 'node-99' }), 'one/rules.js': '' })
  const env = { NODEJS_PATHS: `/nowhere/node ${process.execPath}` }
  const expected = new RegExp(`[^/\\w]${packs}/one/pack.json: needs Node.js 99: .* is ${process.version}; /nowhere/node cannot be started`)
  assert.match(await failure(run(process.env.SERVERV2_BIN, ['rules', 'test', `${packs}/one`], { env })), expected)
  await assert.rejects(devNode({ ...env, PACKS_DIR: packs }).start(), expected)
})

test('a pack that names an engine in full runs only in that one', async () => {
  const pinned = packOf('choose(state) { state.value = 1 }', `${OWN_ENGINE}/1-000000000000`)
  assert.match(await failure(testOnce(pinned)), new RegExp(`but the installed Node.js provides ${OWN_ENGINE}/1-.*"${OWN_ENGINE}"`))
})

test('an excerpt shows only what the author wrote', async () => {
  const output = await failure(testOnce(packOf('choose(state) { null.x }', OWN_ENGINE)))
  assert.match(output, /null\.x/)
  assert.doesNotMatch(output, /\/\/ engine/)
})

test('rules replay names the engine that a battle was recorded in', async () => {
  const dir = packOf('choose() { null.x }')
  await failure(testOnce(dir))
  const replay = serverv2('rules', 'replay', join(dir, 'failed-battle.json'), '--rules', packOf('choose(state) { state.value = 1 }', OWN_ENGINE))
  assert.match((await replay).stdout, new RegExp(`recorded in the engine quickjs.*, and this pack runs in ${OWN_ENGINE}/`))
})

test('a runner that loops ends after the death of its parent', async () => {
  const parent = launch([process.env.SERVERV2_BIN, 'rules', 'test', writeFiles({ 'rules.js': 'for (;;);' }, packOf('', OWN_ENGINE))])
  /** @param {number} pid */
  const statOf = pid => {
    try {
      return readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').at(-1).split(' ')
    } catch {
      return ['Z']
    }
  }
  const { pid } = await until('a second of looping', () => children(parent.pid).find(it => statOf(it.pid)[11] > 100))
  await parent.stop()
  await until('the end of the runner', () => statOf(pid)[0] === 'Z')
})
