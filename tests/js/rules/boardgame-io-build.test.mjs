// What the package serverv2-boardgame-io accepts and rejects before a battle, and its types once it is packed.

import assert from 'node:assert/strict'
import { createCipheriv } from 'node:crypto'
import { mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { parseEnv } from 'node:util'

import { Runtime } from '../../../rules/node.mjs'

import { seatAdviceFor } from '../../../web/boardgame-io/advice.js'
import { build } from '../../../web/boardgame-io/build.js'
import { publicVariables } from '../../../web/boardgame-io/env.js'
import { SERVED } from '../../../web/boardgame-io/output.js'
import { pack, unpack } from '../../../web/boardgame-io/pack.js'
import { run, temporary } from '../programs.mjs'
import { serverv2, writeFiles } from '../server.mjs'
import { built, link, pathOf, project, sourceOf } from './boardgame-io/projects.mjs'

const failure = promise => promise.then(({ stdout }) => assert.fail(`it succeeded: ${stdout}`), ({ stdout, stderr }) => stdout + stderr)

test('a packed state keeps the values that JSON lacks, and the order of keys', () => {
  const state = { z: undefined, list: [NaN, -0, null, { far: -Infinity }], a: 'NaN' }
  const loaded = unpack(pack(state))
  assert.deepEqual([loaded, Object.keys(loaded)], [state, Object.keys(state)])
  assert.throws(() => pack({ cells: Object.assign([], { 1000000: 1 }) }), /more than 50000 values/)
})

test("the random plugin draws ChaCha20's key stream", async () => {
  const game = 'export default { setup: () => ({}), moves: { roll({ G, random }) { G.drawn = Array.from({ length: 9 }, random.Number) } } }'
  const runtime = new Runtime(readFileSync(join(await built(project(game)), 'rules.js'), 'utf8'))
  const battle = await runtime.start([{}, {}])
  const play = async action => (await battle.call('choose', { seat: 0, choice: { action, args: '[]' }, state: true })).views[0].G.drawn
  const [first, second] = [await play('moves.roll'), await play('moves.roll')]
  const { state } = await battle.call('look', { state: true })
  const key = Buffer.from(unpack(state.match.position).plugins.random.data.seed.slice(-64), 'hex').swap32()
  const stream = createCipheriv('chacha20', key, Buffer.alloc(16)).update(Buffer.alloc(72))
  assert.deepEqual([...first, ...second], Array.from({ length: 18 }, (_, at) => stream.readUInt32LE(4 * at) / 2 ** 32))
})

test('only a new turn, or an answer to the opponent, earns time', async () => {
  const game = 'export default { setup: () => ({ steps: 0 }), moves: { step: ({ G }) => void (G.steps += 1), idle() {} }, turn: { stages: { any: {} } }, disableUndo: false, events: { endTurn: true, setActivePlayers: true } }'
  const battle = await new Runtime(readFileSync(join(await built(project(game)), 'rules.js'), 'utf8')).start([{}, {}])
  for (const [seat, action, earns, ...args] of [
    ...['moves.step', 'undo', 'redo', 'moves.idle'].map(action => [0, action, false]),
    [0, 'events.endTurn', false, { next: '0' }],
    [0, 'events.endTurn', true],
    [1, 'events.setActivePlayers', false, { all: 'any' }],
    [0, 'moves.step', false],
    [1, 'moves.step', true],
    [1, 'moves.step', false],
    [0, 'moves.step', true],
  ]) {
    const reply = await battle.call('choose', { seat, choice: { action, args: JSON.stringify(args) } })
    assert.equal(!reply.continues_turn, earns, `${seat} ${action}`)
  }
})

test("lodash's uniqueId counts within each battle, after the ids that the game took while it was loaded", async () => {
  const game = `import _ from 'lodash'
    import fp from 'lodash/fp'
    const board = _.uniqueId()
    export default { setup: () => ({ ids: [board, _.uniqueId()] }), moves: { spawn({ G }) { G.ids.push(fp.uniqueId('')) } } }`
  const runtime = new Runtime(readFileSync(join(await built(project(game)), 'rules.js'), 'utf8'))
  for (const battle of [await runtime.start([{}, {}]), await runtime.start([{}, {}])]) {
    const { views } = await battle.call('choose', { seat: 0, choice: { action: 'moves.spawn', args: '[]' } })
    assert.deepEqual(views[0].G.ids, ['1', '2', '3'])
  }
})

test('an accepted move that the game then refuses fails the battle instead of vanishing', async () => {
  const game = "export default { setup: () => ({}), moves: { go: () => 'INVALID_MOVE' } }"
  const battle = await new Runtime(readFileSync(join(await built(project(game)), 'rules.js'), 'utf8')).start([{}, {}])
  await assert.rejects(battle.call('choose', { seat: 0, choice: { action: 'moves.go', args: '[]' } }), /which it had accepted/)
})

test('the build says why a game cannot run', async () => {
  for (const [source, message] of [
    ['export default { minPlayers: 9, moves: {} }', /needs at least 9 players/],
    ['export default { moves: { take(G, ctx) { G.by = ctx.currentPlayer } } }', /npm install boardgame.io@0.49/],
    ["export default { level: sessionStorage.getItem('level') }", /set globalThis.sessionStorage/],
    ['export const other = {}', /takes a boardgame.io Game/],
    ["import { randomInt } from 'node:crypto'; export default { moves: { randomInt } }", /src\/game.js:1: "node:crypto" is part of Node/],
  ]) assert.match(await failure(run(process.execPath, [join(project(source), 'build.mjs')])), message)
})

test('the build reads a game that lies in a package, and takes no event that is turned off for its use', async () => {
  const dir = project("export { default } from './node_modules/mine/index.js'", {
    'src/node_modules/mine/index.js': "export { default } from './game.js'",
    'src/node_modules/mine/game.js': 'export default { events: { setActivePlayers: false }, moves: { win: ({ events }) => events.endGame({ value: 1 }) } }',
  })
  assert.doesNotMatch((await run(process.execPath, [join(dir, 'build.mjs')])).stderr, /never sets gameover|several players/)
})

test('the build warns of a game that cannot end', async () => {
  const game = 'export default { setup: () => ({ card: 7 }), playerView: ({ G, playerID }) => (playerID ? {} : G), moves: { old(G, ctx) {} }, events: { endTurn: true, pass: false } }'
  const { stderr } = await run(process.execPath, [join(project(game), 'build.mjs')])
  assert.match(stderr, /never sets gameover/)
  assert.match(stderr, /wrong arguments to old\./)
})

test('rules test says why a game cannot run', async () => {
  const ai = "ai: { enumerate: () => [{ move: 'go' }] }"
  for (const [game, message] of [
    ['setup: () => ({ seen() {} }), moves: {}', /"seen"\s+is\s+a\s+function/],
    ["validateSetupData: () => 'no map', moves: {}", /rejects its setupData: no map/],
    [`moves: { go: ({ events }) => events.endTurn({ next: '2' }) }, ${ai}`, /moves.go of player 0 fails .*from\s+`enumerate`:.*waits\s+for\s+the\s+players\s+\["2"\]/s],
    [`moves: { go: ({ events }) => events.endGame('white') }, ${ai}`, /cannot tell who won from the gameover\s+"white"/],
  ]) assert.match(await failure(serverv2('rules', 'test', await built(project(`export default { ${game} }`)), '--battles', '1', '--seed', '1', '--jobs', '1')), message)
})

test("a board's pictures become the pack's assets", async () => {
  const dir = await built(project('export default { moves: {} }', {
    'pack.json': JSON.stringify({ id: 'game', version: '1.0.0', rules: 'rules.js', look: 'look.js', assets: 'assets' }),
    'src/look.js': "import './board.css'; export default () => null",
    'src/board.css': 'td { background: url(./felt.png) }',
    'src/felt.png': 'felt',
  }))
  const [name] = readdirSync(join(dir, 'assets/built'))
  assert.ok(readFileSync(join(dir, 'look.js'), 'utf8').includes(`assets/built/${name}`))
})

test("a dependency's style sheet need not be UTF-8, because its user cannot save it again", async () => {
  const dir = await built(project('export default { moves: {} }', {
    'pack.json': JSON.stringify({ id: 'game', version: '1.0.0', rules: 'rules.js', look: 'look.js' }),
    'src/look.js': "import 'old/old.css'; export default () => null",
    'src/node_modules/old/old.css': Buffer.from('/* © */ .felt { color: green }', 'latin1'),
  }))
  assert.match(readFileSync(join(dir, 'look.js'), 'utf8'), /\.felt/)
})

test('the build warns of what a board would lack, and takes pictures from another directory', async t => {
  const warn = t.mock.method(console, 'warn', () => {})
  const dir = project('export default { moves: {} }', {
    'package.json': '{}',
    'pack.json': JSON.stringify({ id: 'game', version: '1.0.0', rules: 'rules.js', look: 'look.js', assets: 'assets' }),
    'src/look.js': "export default card => [fetch('/api/deck'), '/static/cards/ace.png', 'https://fonts.example/a.woff']",
    'art/cards/ace.png': 'ace',
  })
  async function warnings(options) {
    warn.mock.resetCalls()
    assert.ok(await build({ dir, project: '.', ...options }))
    return warn.mock.calls.map(call => call.arguments[0]).join()
  }
  assert.match(await warnings(), /send requests.*nothing at \/static\/.*may need https:\/\/fonts.example\/a.woff\..*one shared screen/)
  assert.doesNotMatch(await warnings({ public: { dir: 'art', url: 'static/' } }), /nothing at/)
  assert.equal(readFileSync(join(dir, 'assets/built/public/static/cards/ace.png'), 'utf8'), 'ace')
  writeFiles({ 'src/public/cards/ace.png': 'ace' }, dir)
  assert.doesNotMatch(await warnings(), /nothing at/)
})

test('the build keeps the types of assets that the manual lists', () => {
  const [table] = /\| Kind \| Extensions .*?\n\n/s.exec(readFileSync(pathOf('docs/rules.md'), 'utf8'))
  assert.deepEqual(new Set(SERVED), new Set(table.match(/\w+(?=`)/g)))
})

test('a board is for one shared screen unless it reads its seat or its app is for several', () => {
  for (const [board, app, warnings] of [
    ['carry(playerID) { this.props.moves.carry(playerID) }', 'Client({ game })', 1],
    ['({ G, moves }) => null', 'Client({ game, multiplayer: SocketIO() })', 0],
    ['({ playerID, moves }) => null', '', 0],
    ['this.props.playerID', '', 0],
  ]) assert.equal(seatAdviceFor(board, app, { max: 2 }).length, warnings, board)
})

test('the build names what it drops or guesses', async t => {
  const warn = t.mock.method(console, 'warn', () => {})
  const dir = project('export default { moves: {} }', {
    'package.json': '{}',
    'pack.json': JSON.stringify({ id: 'game', version: '1.0.0', rules: 'rules.js', look: 'look.js', assets: 'assets' }),
    'src/look.js': "import './board.css'; export default ({ events }) => [new WebSocket('/live'), process.env.REACT_APP_ART, events.endGame(), navigator.mediaDevices.getUserMedia(), `<img src='https://faces.example/svg?seed=1'>`]",
    'public/index.html': '<style>@import url("https://fonts.example/inline");</style>',
    'src/board.css': '@import "https://fonts.example/icons";',
    'public/help.html': '',
    'public/rules.pdf': '',
  })
  assert.ok(await build({ dir, project: '.' }))
  const warnings = warn.mock.calls.map(call => call.arguments[0]).join('\n')
  for (const name of ['help.html', 'serve .html, .pdf', 'global styles', 'fonts.example/icons', "WebSocket('/live')", 'REACT_APP_ART', 'gets 2 seats', 'calls endGame', 'getUserMedia', 'faces.example/svg', 'fonts.example/inline']) assert.ok(warnings.includes(name), name)
})

test('the seats are guessed from the setup and the sources, and written where the pack needs them', async t => {
  const warn = t.mock.method(console, 'warn', () => {})
  for (const [game, files, seats] of [
    ['', {}, undefined],
    ['', { 'rulesets/team.toml': 'cooperative = true' }, { min: 2, max: 2 }],
    ['', { 'src/App.js': 'Client({ numPlayers: 4 })' }, { min: 4, max: 4 }],
    ['endIf: ({ ctx }) => ctx.numPlayers === 5 && ctx.turn > 9', {}, { min: 2, max: 5 }],
    ['setup: ({ ctx }) => ({ 3: [], 4: [], 6: [] })[ctx.numPlayers].slice()', {}, { min: 3, max: 4 }],
    ['setup({ ctx }) { while (ctx.numPlayers > 7); }', {}, { min: 2, max: 7 }],
  ]) {
    const dir = project(`export default { moves: {}, ${game} }`, { 'package.json': '{}', ...files })
    assert.ok(await build({ dir, project: '.', seats: true }))
    assert.deepEqual(JSON.parse(readFileSync(join(dir, 'pack.json'), 'utf8')).seats, seats, game)
  }
  await built(project('export default { maxPlayers: 4, moves: {} }'))
  assert.match(warn.mock.calls.map(call => call.arguments[0]).join(), /2 to 5 seats as a guess.*"max":4/)
})

test('references in .env files are expanded, and one without a value is named', () => {
  const stored = parseEnv(`ART=/art\nHOST=file\nVITE_A=\${ART}/$HOST\nVITE_B=\${NONE:-\${VITE_A}} \\$ART $5\nVITE_C=$VITE_C!`)
  const warnings = []
  assert.deepEqual(publicVariables(stored, { HOST: 'a$b' }, text => warnings.push(text)), { VITE_A: '/art/a$b', VITE_B: '/art/a$b $ART $5', VITE_C: '!' })
  assert.match(warnings.join(), /^VITE_C refers to VITE_C/)
})

test('the packed packages pass strict TypeScript outside the checkout, with the types of the game', async () => {
  const dir = writeFiles({
    'tsconfig.json': JSON.stringify({ compilerOptions: { strict: true, noEmit: true, skipLibCheck: true, jsx: 'react-jsx', module: 'esnext', moduleResolution: 'bundler', types: [] } }),
    'app.tsx': sourceOf('app.tsx'),
    'tally.tsx': sourceOf('tally.tsx'),
    'others.ts': `import { build } from 'serverv2-boardgame-io/build'
      import { toLook } from 'serverv2-boardgame-io/look'
      import { Board } from './tally'
      export const isBuilt: boolean = await build({ watch: false })
      export default toLook(Board)`,
  })
  link(dir, {})
  for (const [name, source] of [['serverv2-boardgame-io', 'web/boardgame-io'], ['serverv2-client', 'web/client']]) {
    const [{ filename }] = Object.values(JSON.parse((await run('npm', ['pack', '--json', pathOf(source)], { cwd: dir, env: { ...process.env, npm_config_cache: temporary() } })).stdout))
    mkdirSync(join(dir, 'node_modules', name))
    await run('tar', ['-xzf', filename, '--strip-components=1', '-C', `node_modules/${name}`], { cwd: dir })
  }
  await run(pathOf('tests/js/node_modules/.bin/tsc'), ['-p', dir]).catch(({ stdout }) => assert.fail(stdout))
})
