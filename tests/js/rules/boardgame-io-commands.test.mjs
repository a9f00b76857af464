// `serverv2 dev server.js` and `serverv2 deploy server.js`.

import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { test } from 'node:test'

import { freePorts, run, temporary } from '../programs.mjs'
import { devNode, Node, PATIENT, writeFiles } from '../server.mjs'
import { eventually } from '../wait.mjs'
import { pathOf } from './boardgame-io/projects.mjs'
import { GAME, site } from './boardgame-io/servers.mjs'

const serverOf = (port, apiPort) => `import { Server } from 'boardgame.io/server'
  import serve from 'koa-static'
  import game from './game.js'
  const server = Server({ games: [game] })
  server.app.use(serve('build'))
  server.run({ port: ${port}, lobbyConfig: { apiPort: ${apiPort} } })`
const tools = () => ({ XDG_CACHE_HOME: temporary(), NODE_PATH: pathOf('tests/js/node_modules') })
const text = async (url, body) => (await fetch(url, body && { method: 'POST', body: new URLSearchParams(body) })).text()

test('dev serves the ports and the site of a server file, and builds again on a save', async t => {
  const [port, apiPort] = await freePorts(2)
  const dir = site({ 'server.js': serverOf(port, apiPort), 'build/index.html': 'home' })
  const before = readdirSync(dir)
  const node = await new Node(['dev', 'server.js'], tools(), { cwd: dir }).start()
  t.after(() => node.terminate())
  assert.equal(node.url, `http://127.0.0.1:${port}`)
  assert.equal(await text(`http://127.0.0.1:${apiPort}/games`), '["count"]')
  for (const path of ['', 'play/', 'rules/', 'console/']) assert.equal(await text(`${node.url}/${path}`), 'home', path)

  writeFiles({ 'game.js': '\nexport default {' }, dir)
  await node.logged(/error: game.js:2: /)
  writeFiles({ 'game.js': GAME.replace('moves', "validateSetupData: () => (console.log('from the game'), new Intl.ListFormat('de').format(['B', 'a'].sort((a, b) => a.localeCompare(b)))), moves") }, dir)
  await eventually('the new rules', async () => (await text(`${node.url}/games/count/create`, { numPlayers: 2 })) === 'a und B')
  await node.logged(/from the game/)
  node.dir = await node.line('matches outlast a restart: to start without them, delete ')
  assert.match(await node.cli('cluster', 'engines'), /node-\d+\S* +active/)
  assert.deepEqual(readdirSync(dir), before)
})

test('the port of a dev cluster leads to a node that runs', async t => {
  const [apiPort] = await freePorts(1)
  const dir = site({ 'server.js': serverOf(0, apiPort), 'build/index.html': 'home' })
  const cluster = new Node(['dev', 'server.js', '--nodes', '3'], { ...tools(), ...PATIENT }, { cwd: dir })
  t.after(() => cluster.terminate())
  const { nodes } = (await cluster.launch().ready()) ?? assert.fail(cluster.tail)
  const { matchID } = JSON.parse(await text(`${cluster.url}/games/count/create`, { numPlayers: 2 }))
  process.kill(nodes[0].pid, 'SIGKILL')
  for (const url of [cluster.url, `http://127.0.0.1:${apiPort}`])
    await eventually('the match', async () => (await text(`${url}/games/count/${matchID}`).catch(() => '')).includes('"players"'))
})

test('deploy takes a server file, once and for the engine that the nodes have, and refuses a second site or a login check', async t => {
  const DEPLOY_SECRET = '5f0c9b7e2a41d8c36b9e07f1a4d25c83e6b1790fd4a2c8e35b7f6019ad3c4e82'
  const [node, withNodejs] = await Promise.all(['', process.execPath].map(NODEJS_PATHS => devNode({ DEPLOY_SECRET, CONSOLE: String(NODEJS_PATHS !== ''), NODEJS_PATHS }).start()))
  t.after(() => Promise.all([node.terminate(), withNodejs.terminate()]))
  const dir = site({ 'server.js': serverOf(1, 2), 'build/index.html': 'home' })
  const attempt = ({ url } = node, ...flags) => run(process.env.SERVERV2_BIN, ['deploy', 'server.js', '--url', url, ...flags], { cwd: dir, env: { PATH: process.env.PATH, DEPLOY_SECRET, ...tools() } })
  const deploy = (to, ...flags) => attempt(to, '--ignore-auth', ...flags)
  await assert.rejects(attempt(), { code: 1, stderr: /server.js:6: `apiPort`.*--ignore-auth/ })
  assert.match((await deploy(withNodejs)).stderr, /not served until .*CONSOLE_BIND/)
  assert.match(await withNodejs.cli('cluster', 'engines'), /node-\d+\S* +active/)
  assert.match((await deploy()).stderr, /will run in QuickJS/)
  assert.deepEqual([await text(`${node.url}/games`), await text(`${node.url}/room/7`)], ['["count"]', 'home'])
  const listed = await node.cli('games', 'list')
  await deploy()
  assert.equal(await node.cli('games', 'list'), listed)
  writeFiles({ 'game.js': GAME.replace('count', 'sum'), 'build/index.html': 'renamed' }, dir)
  await assert.rejects(deploy(), { code: 1, stderr: /one site.*--retire count/ })
  await deploy(node, '--retire', 'count')
  assert.deepEqual([await text(`${node.url}/games`), await text(node.url)], ['["sum"]', 'renamed'])
  writeFiles({ 'server.js': serverOf(1, 2).replace('games:', 'authenticateCredentials, games:') }, dir)
  await assert.rejects(attempt(), { code: 1, stderr: /server.js:4: .*--ignore-auth/ })
})
