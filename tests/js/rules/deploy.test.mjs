// `serverv2 deploy` and `serverv2 games`: what they change, how they fail, and whom they give the secret.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'

import { deployExample, playExample } from '../deploy/example.mjs'
import { begin, closeAll, twoPlayers } from '../player.mjs'
import { launch, run, temporary } from '../programs.mjs'
import { OWN_ENGINE, PATIENT, startCluster, startServer, writeFiles, writePack } from '../server.mjs'
import { eventually } from '../wait.mjs'
import { MIB, withAssets } from './assets.mjs'
import { lettersPack } from './letters.mjs'
import { installNode, OTHER_RESULTS } from './nodejs.mjs'

/** @typedef {import('node:test').TestContext} TestContext */

const DEPLOY_SECRET = randomBytes(16).toString('hex')
/** The second byte of a request says what it is. */
const [STORE, SWITCH] = [2, 4]

/** Writes a version of a game that ends at its first choice. @param {string} id @param {number} version */
const game = (id, version, members = '') =>
  writePack(id, `// ${id} ${version}
export default {
  start: () => ({ isOver: false }), choices: (state, seat) => (seat === 0 ? ['go'] : []), choose(state) { state.isOver = true },
  end: ({ isOver }) => isOver && { winner: 0 }, view: state => state, ${members}
}`)

/** Runs a command, and returns its exit code and output. @param {string[]} args @param {Record<string, string>} [env] */
async function command(args, env = { DEPLOY_SECRET }) {
  const program = launch([process.env.SERVERV2_BIN, ...args], { env, cwd: temporary() })
  return { code: await program.ended, text: program.log, stdout: program.stdout }
}

/** Returns a function that runs a command against these URLs, requires its success, and returns its JSON. @param {string} url */
const commandsAt = url => async (/** @type {string[]} */ ...args) => {
  const { code, text, stdout } = await command([...args, '--url', url, '--json'])
  assert.equal(code, 0, text)
  return JSON.parse(stdout)
}

/** @param {number} code @param {RegExp} message @param {Parameters<typeof command>} args */
async function assertFails(code, message, ...args) {
  const result = await command(...args)
  assert.match(result.text, message)
  assert.equal(result.code, code, result.text)
}

/** Starts a node that ends with the test. @param {TestContext} t @param {Record<string, string>} [env] */
async function start(t, env) {
  const { node, url, stop } = await startServer({ DEPLOY_SECRET, ...env })
  t.after(stop)
  const cli = commandsAt(url)
  /** Each game as `id version`, with a mark for its state. */
  const games = async () => (await cli('games', 'list')).games.map(it => `${it.id}${it.isDefault ? '*' : ''}${it.isRetired ? '-' : ''}`).join(' ')
  return { node, url, cli, games }
}

/**
 * Starts a web server on loopback that ends with the test, and returns its port.
 * @param {TestContext} t
 * @param {import('node:http').RequestListener} listener
 */
async function listen(t, listener, server = createServer()) {
  await once(server.on('request', listener).listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  return /** @type {import('node:net').AddressInfo} */ (server.address()).port
}

/**
 * Returns a load balancer that sends each request to the next node. It drops the connection if a node is down, or if
 * `afterAnswer` returns true.
 * @param {{ url: string }[]} nodes
 * @param {(body: Buffer) => unknown} [afterAnswer]
 * @returns {import('node:http').RequestListener}
 */
function balancer(nodes, afterAnswer = () => false) {
  let turn = 0
  return async (request, response) => {
    const [body, { authorization }] = [await buffer(request), request.headers]
    const url = nodes[(turn += 1) % nodes.length].url + request.url
    const answer = await fetch(url, { method: 'POST', headers: { authorization }, body }).catch(() => {})
    const bytes = await answer?.arrayBuffer().catch(() => {})
    if (!bytes || (await afterAnswer(body))) return void request.socket.destroy()
    response.writeHead(answer.status, { 'content-type': answer.headers.get('content-type') }).end(Buffer.from(bytes))
  }
}

test('the first deployment replaces the built-in game, and is recorded without the secret', async t => {
  const { node, url, games } = await start(t)
  await deployExample('Containers', url, DEPLOY_SECRET)
  assert.equal(await games(), 'starter- words*')
  await playExample(url)
  const recorded = /unknown at 127\.0\.0\.1, with DEPLOY_SECRET: \S+ was activated for words/
  const headers = { authorization: `Bearer ${(await node.operate('console')).url.split('=').at(-1)}` }
  const history = async () => (await fetch(`${url}/console/api/v1/history`, { headers })).text()
  await eventually('the history', async () => recorded.test(await history()))
  assert.ok(!node.log.includes(DEPLOY_SECRET))
})

test('a built-in game that has been played stays the default, until it is replaced and retired', async t => {
  const { url, cli, games } = await start(t)
  t.after(closeAll)
  await begin(await twoPlayers([url]))
  const dice = game('dice', 1)
  await cli('deploy', dice)
  assert.equal(await games(), 'dice starter*')
  await assertFails(1, /starter is the default game/, ['games', 'retire', 'starter', '--url', url])
  await assertFails(1, /no game "dive", only dice, starter/, ['games', 'default', 'dive', '--url', url])
  await cli('games', 'retire', 'dice')
  assert.equal((await cli('games', 'retire', 'dice')).isChanged, false)
  assert.equal(await games(), 'dice- starter*')
  assert.equal((await cli('deploy', dice, '--default', 'dice')).uploadedBytes, 0)
  await cli('games', 'default', 'starter')
  assert.equal(await games(), 'dice starter*')
})

test('games are switched all or none, and not by a dry run', async t => {
  const { url, cli, games } = await start(t)
  const [dice, tiles] = [game('dice', 1), game('tiles', 1)]
  await assertFails(1, /tiles.*`turns` must be/s, ['deploy', dice, game('tiles', 2, "turns: 'hiden'"), '--url', url])
  const withoutLfs = withAssets({ 'art/card.png': `version https://git-lfs.github.com/spec/v1\noid sha256:${'0'.repeat(64)}\nsize 9\n` })
  await assertFails(1, /card\.png.*git lfs pull/, ['deploy', dice, withoutLfs, '--url', url])
  await assertFails(2, /are both the game dice/, ['deploy', dice, game('dice', 2), '--url', url])
  await assertFails(2, /has no pack\.json/, ['deploy', dice, temporary(), '--url', url])
  const dry = await cli('deploy', dice, tiles, '--dry-run')
  assert.equal(await games(), 'starter*')
  assert.deepEqual(await cli('deploy', dice, tiles), { ...dry, isDryRun: false })
  assert.ok(dry.uploadedBytes > 0)
  assert.equal(await games(), 'dice* starter- tiles')
  assert.match((await command(['deploy', dice, tiles, '--url', url])).text, /^dice: unchanged, .*\ntiles: unchanged, .*\nnothing to change\n$/)
})

test('a leak or a silent wrong result is refused with its place, and other problems are warnings', async t => {
  const { url, games } = await start(t)
  const deploy = (/** @type {string} */ members) => ['deploy', game('dice', 1, `\n${members}`), '--url', url]
  // The misuse in each of them hides nothing.
  const secret = "hasBots: 1, start: (players, tell) => (tell('all', 'TURN_ACTION'), { card: 'ace' }), hidden: state => [state.card]"
  await assertFails(1, /Player 0 sees what is hidden from them.*'ace'.*at rules\.js/s, deploy(secret))
  await assertFails(1, /violates an invariant.*at rules\.js:5/s, deploy("invariant: state => (state.isOver ? 'too early' : null)"))
  const outside = "replicate: 'state', start() { return { id: (cards.last = Math.random()) } }, choose(state) { state.isOver = cards.last }"
  const rules = `const cards = {}\n${readFileSync(join(game('dice', 1, outside), 'rules.js'), 'utf8')}`
  await assertFails(1, /depends on other battles.*rules\.js:1 may keep data/s, ['deploy', writePack('dice', rules), '--url', url])
  assert.equal(await games(), 'starter*')
  const { code, text } = await command(deploy("timeout() { throw new Error('late') },\nchoose() { throw new Error('never') }"))
  assert.match(text, /warning: .*The rules throw an exception\n.*never\n +at .*rules\.js:6/)
  assert.equal(code, 0)
})

test('a pack is refused if a part of it would be missing, even if the rest is active', async t => {
  const { url, cli } = await start(t)
  const dir = withAssets({ 'art/card.png': 'card' })
  await cli('deploy', dir)
  for (const [name, contents, message] of /** @type {const} */ ([
    ['art/castle.glb', Buffer.alloc(25 * MIB), /the limit is 24 MiB/],
    ['art/castle.fbx', '', /"castle\.fbx" is left out/],
    ['rulesets/cups/spring.toml', 'id = "spring"', /spring\.toml is left out/],
  ])) {
    await assertFails(1, message, ['deploy', writeFiles({ [name]: contents }, dir), '--url', url])
    rmSync(join(dir, name))
  }
})

test('a deployment also switches the games that another has changed during its upload', async t => {
  const { node, cli } = await start(t)
  const [cards, dice] = [game('cards', 2), game('dice', 1)]
  await cli('deploy', game('cards', 1), dice)
  let other
  const interfere = async (/** @type {Buffer} */ body) => void (body[1] === STORE && (await (other ??= cli('deploy', game('dice', 2)))))
  const { games } = await commandsAt(`http://127.0.0.1:${await listen(t, balancer([node], interfere))}`)('deploy', cards, dice)
  assert.equal(games[1].from, (await other).games[0].to)
  assert.equal((await cli('deploy', cards, dice)).isChanged, false)
})

test('a game is found and listed by the id that its author wrote', async t => {
  const { url, cli } = await start(t)
  const named = (/** @type {string} */ id) => writeFiles({ 'pack.json': JSON.stringify({ id, rules: 'rules.js' }) }, game('any', 1))
  await cli('deploy', named('dice'), named('Night market'), named('五子棋'), '--default', 'Night market')
  assert.equal((await cli('deploy', named(' dice '), named('五子棋\u3000'))).isChanged, false)
  const { data } = await (await fetch(`${url}/api/v1/games`)).json()
  assert.deepEqual(data.map(it => it.name).sort(), ['Night market', 'dice', 'starter', '五子棋'])
  const statusOf = async (/** @type {string} */ path) => (await fetch(`${url}${path}?game=五子棋`)).status
  assert.deepEqual([await statusOf('/api/v1/rulesets'), await statusOf('/play/api/game')], [200, 200])
  assert.equal((await cli('games', 'retire', '五子棋')).isChanged, true)
})

test("the rules and the clients get a rule set's tables in the order of its file", async t => {
  const { url, cli } = await start(t)
  const toml = `id = "own"\ndefault = true\n[settings.phases]\ndraw = 1\nattack = 2\n[options]
width = { type = "integer", default = 9 }\nheight = { type = "integer", default = 7 }`
  const checks = `start(players, tell, { settings }) {
    const keys = [...Object.keys(settings), ...Object.keys(settings.phases ?? {})].join()
    if (keys !== 'phases,width,height,draw,attack') throw new Error(keys)
    return { keys }
  }`
  await cli('deploy', writeFiles({ 'rulesets/own.toml': toml }, game('dice', 1, checks)))
  const get = async (/** @type {string} */ path) => (await fetch(url + path)).json()
  for (const { options } of [(await get('/api/v1/rulesets/own')).data, (await get('/play/api/game')).ruleSets[0]]) {
    assert.deepEqual(Object.keys(options), ['width', 'height'])
  }
})

test('a game keeps its name if another had its rules first', async t => {
  const { url, cli } = await start(t)
  const beta = game('dice-beta', 1)
  await cli('deploy', beta)
  await cli('deploy', writePack('dice', readFileSync(join(beta, 'rules.js'), 'utf8')))
  for (const id of ['dice-beta', 'dice']) assert.equal((await (await fetch(`${url}/play/api/game?game=${id}`)).json()).name, id)
})

test('a rollback can be repeated', async t => {
  const { url, cli } = await start(t)
  const [first, second] = [game('dice', 1), game('dice', 2)]
  const active = async () => (await cli('games', 'list')).games[0].version
  await cli('deploy', first)
  await assertFails(1, /no earlier version/, ['deploy', first, '--rollback', '--url', url])
  const [{ from, to }] = (await cli('deploy', second)).games
  for (const isChanged of [true, false]) {
    assert.deepEqual([(await cli('deploy', second, '--rollback')).isChanged, await active()], [isChanged, from])
  }
  await assertFails(1, /not the version to roll back/, ['deploy', game('dice', 3), '--rollback', '--url', url])
  for (const isChanged of [true, false]) {
    assert.deepEqual([(await cli('games', 'rollback', 'dice', '--from', from)).isChanged, await active()], [isChanged, to])
  }
})

test('a rollback of several games needs --all, because one may not have changed', async t => {
  const { url, cli } = await start(t)
  await cli('deploy', game('dice', 1), game('tiles', 1))
  const dirs = [game('dice', 2), game('tiles', 2)]
  const { games } = await cli('deploy', ...dirs)
  await assertFails(2, /pass --all/, ['deploy', ...dirs, '--rollback', '--url', url])
  assert.deepEqual((await cli('deploy', ...dirs, '--rollback', '--all')).games, games.map(it => ({ ...it, from: it.to, to: it.from })))
})

test('the route exists only with the secret, bounds its requests, and locks out an address that guesses', async t => {
  const DEPLOY_SECRET_PREVIOUS = randomBytes(16).toString('hex')
  const [closed, { url }] = await Promise.all([start(t, { DEPLOY_SECRET: '' }), start(t, { DEPLOY_SECRET_PREVIOUS })])
  const list = ['games', 'list', '--url', url]
  await assertFails(3, /404.*DEPLOY_SECRET/, ['games', 'list', '--url', closed.url])
  await assertFails(2, /set DEPLOY_SECRET/, list, {})
  await assertFails(2, /at least 32/, list, { DEPLOY_SECRET: 'short' })
  const DEPLOY_SECRET_FILE = join(writeFiles({ secret: `${DEPLOY_SECRET_PREVIOUS}\n` }), 'secret')
  assert.match((await command(['games', 'list'], { DEPLOY_SECRET_FILE, DEPLOY_URL: url })).text, /^starter +default +builtin/m)

  const post = async (secret, body) => (await fetch(`${url}/api/v1/deploy`, { method: 'POST', headers: { authorization: `Bearer ${secret}` }, body })).json()
  assert.match((await post(DEPLOY_SECRET, '{}')).message, /cannot read the request/)
  assert.match((await post(DEPLOY_SECRET, Buffer.alloc(MIB + 1))).message, /larger than 1 MiB/)
  await assertFails(3, /401.*DEPLOY_SECRET is not/, list, { DEPLOY_SECRET: 'w'.repeat(32) })
  for (let guess = 2; guess <= 10; guess += 1) assert.equal((await post('wrong')).code, 'SECRET_INVALID')
  assert.equal((await post(DEPLOY_SECRET)).code, 'RATE_LIMIT_EXCEEDED')
})

test('the secret goes to no redirect, unknown certificate or unencrypted remote address', async t => {
  const { node } = await start(t)
  let requests = 0
  const counting = balancer([node], () => void (requests += 1))
  const plain = await listen(t, counting)
  const redirecting = await listen(t, (_, response) => response.writeHead(307, { location: `http://127.0.0.1:${plain}/api/v1/deploy` }).end())
  const [key, cert] = ['key', 'cert'].map(name => join(temporary(), name))
  const extensions = ['subjectAltName=IP:127.0.0.1', 'basicConstraints=CA:FALSE'].flatMap(it => ['-addext', it])
  await run('openssl', ['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-subj', '/CN=test', ...extensions, '-keyout', key, '-out', cert])
  const secure = await listen(t, counting, createTlsServer({ key: readFileSync(key), cert: readFileSync(cert) }))
  const list = (/** @type {string} */ url) => ['games', 'list', '--url', url]

  await assertFails(3, /not sent after a redirect/, list(`http://127.0.0.1:${redirecting}`))
  // This address is not loopback, but leads to it.
  await assertFails(2, /--allow-http/, list(`http://0.0.0.0:${plain}`))
  await assertFails(4, /TLS handshake failed/, [...list(`https://127.0.0.1:${secure}`), '--timeout', '2'])
  assert.equal(requests, 0)
  assert.equal((await command([...list(`http://0.0.0.0:${plain}`), '--allow-http'])).code, 0)
  assert.equal((await command(list(`https://127.0.0.1:${secure}`), { DEPLOY_SECRET, SSL_CERT_FILE: cert })).code, 0)
  assert.equal(requests, 2)
})

test('a lost answer to the switch has its own exit code, and the next URL is tried', async t => {
  const { node, url, cli } = await start(t)
  const lossy = `http://127.0.0.1:${await listen(t, balancer([node], body => body[1] === SWITCH))}`
  const [{ to }] = (await commandsAt(`${lossy},${url}`)('deploy', game('dice', 1))).games
  const dice = game('dice', 2)
  await assertFails(5, /All changes were made, or none/, ['deploy', dice, '--url', lossy, '--timeout', '6'])
  assert.equal((await cli('deploy', dice)).isChanged, false)
  assert.equal((await cli('games', 'list')).games[0].previous, to)
})

test('an upload through a load balancer outlasts lost connections and the death of the leader', async t => {
  const { nodes, stop } = await startCluster({ ...PATIENT, DEPLOY_SECRET, PLAY_PAGE: 'true' })
  t.after(stop)
  const leader = nodes[(await nodes[0].leader()) - 1]
  /** @type {number[]} */
  const sizes = []
  const port = await listen(t, balancer(nodes, async body => {
    if (body[1] !== STORE) return false
    if (sizes.push(body.length) === 4) await leader.kill()
    return sizes.length === 2
  }))
  // The rules take several rounds too.
  const [film, filler] = [randomBytes(4 * MIB), randomBytes(MIB).toString('base64')]
  const dir = withAssets({ 'art/film.webm': film, 'look.js': `export default () => "${filler}"` })
  const { games, uploadedBytes } = await commandsAt(`http://127.0.0.1:${port}`)('deploy', dir, '--timeout', '180')
  assert.equal(Math.round(uploadedBytes / MIB), 5)
  assert.ok(Math.max(...sizes) < MIB)
  for (const { url } of nodes.filter(node => node !== leader)) {
    const download = async name => Buffer.from(await (await fetch(`${url}/web/packs/${games[0].to.split('@')[1]}/${name}`)).arrayBuffer())
    await eventually('the files', async () => film.equals(await download('assets/film.webm')) && (await download('look.js')).includes(filler))
  }
})

test('rules for Node.js are deployed for the build that the nodes have', async t => {
  const NODEJS_PATHS = installNode(join(temporary(), 'node'), OTHER_RESULTS)
  const [without, { node, url }] = await Promise.all([start(t, { NODEJS_PATHS: '/nowhere/node' }), start(t, { NODEJS_PATHS })])
  const [dir, env] = [lettersPack({ engine: OWN_ENGINE }), { DEPLOY_SECRET, NODEJS_PATHS: process.execPath }]
  await assertFails(1, /needs Node\.js \d+: add it to NODEJS_PATHS on every node/, ['deploy', dir, '--url', without.url], env)
  const { code, text } = await command(['deploy', dir, '--url', url], env)
  assert.equal(code, 0, text)
  assert.ok((await node.cli('cluster', 'engines')).includes(/letters: new, (node-\S+)@/.exec(text)[1]))
})
