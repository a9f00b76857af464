// What the builder reads from the file of a boardgame.io server, and what it says of the rest.

import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'

import { buildSite, GAME, SERVER, site } from './boardgame-io/servers.mjs'

const HEAD = "import { Server, Origins, SocketIO } from 'boardgame.io/server'; import game from './game.js'; import serve from 'koa-static'\n"
const LOCALHOST = { pattern: 'localhost:\\d+', flags: '' }
/** Builds a file whose own text starts in line 2. */
const read = (text, files, options) => buildSite(site({ 'server.js': HEAD + text, ...files }), options)

test('a TypeScript file gives its games, ports, origins, ids and site, and neither runs nor changes the project', async () => {
  const dir = site({
    'server/main.ts': `import * as path from 'node:path'
      import { Origins, Server } from 'boardgame.io/server'
      import type { Game } from 'boardgame.io'
      import { customAlphabet } from 'nanoid'
      import serve = require('koa-static')
      import { PORTS, hosts } from '../config'
      import count from '../game.js'
      import 'dotenv/config'
      process.exit(7)
      const sized = (size: number): Game => ({ ...count, name: \`count-\${size}\`, maxPlayers: size })
      async function main() {
        const games: Game[] = [count, ...[3, 4].map(sized)]
        const server = Server({ games, origins: [Origins.LOCALHOST_IN_DEVELOPMENT, undefined, ...hosts], uuid: customAlphabet('AB', 4) } as any)
        const root = path.resolve(__dirname, '../build')
        server.app.use(serve(root))
        await server.run({ port: PORTS.game, lobbyConfig: { apiPort: PORTS.game + 1 } }, () => {
          server.app.use(async (ctx, next) => await serve(root)(Object.assign(ctx, { path: 'index.html' }), next))
        })
      }
      main()`,
    'config.ts': `export const PORTS = { game: Number(process.env.SITE_PORT ?? 1) } as const
      export const hosts = (process.env.SITE_HOSTS || 'https://a.example, https://b.example').split(',').map(it => it.trim())`,
    '.env': 'SITE_PORT=9000',
    'build/index.html': '',
  })
  const before = readdirSync(dir)
  const built = await buildSite(dir, {}, 'server/main.ts')
  const hosts = ['https://a.example', 'https://b.example']
  assert.deepEqual([built.games, built.port, built.apiPort, built.warnings], [['count', 'count-3', 'count-4'], 9000, 9001, []])
  const common = { version: '0.50.2', origins: [LOCALHOST, ...hosts], matchIds: { alphabet: 'AB', length: 4 } }
  assert.deepEqual(built.sections.slice(0, 2), [{ name: 'count', ...common, site: true }, { name: 'count-3', maxPlayers: 3, ...common }])
  assert.deepEqual(readdirSync(join(built.packs[0], 'site')), ['index.html'])
  assert.deepEqual(readdirSync(dir), before)
  assert.deepEqual((await buildSite(dir, { production: true, 'ignore-auth': true }, 'server/main.ts')).sections[0].origins, hosts)
})

test('CommonJS is followed from a loader to the server, with a list that grows', async () => {
  const { games, port, sections } = await buildSite(site({
    'server.js': "require = require('esm')(module)\nmodule.exports = require('./src/app')",
    'src/flow.js': 'exports.start = (at: ?number) => {}',
    'src/app.js': `const lib = require('boardgame.io/dist/cjs/server')
      require('./flow').start()
      const games = [require('../game.js').default]
      games.push({ moves: { wait() {} } })
      const options = { games, origins: 'https://a.example' }
      options.apiOrigins = true
      let port = 1
      if (process.env.NO_SUCH_NAME) port = 2; else port = 3
      ;(0, lib.Server)(options).run(port)`,
  }))
  assert.deepEqual([games, port, sections[0].origins], [['count', 'default'], 3, true])
})

test('whatever does not run is named with its line', async () => {
  const { warnings } = await read(`const server = Server({ games: [game],
    db: new Store(),
    uuid: () => 'x' })
    server.router.get('/health', ctx => ctx.ok())
    if (process.env.NO_SUCH_NAME) server.app.use(guard)
    addRoutes(server.app)
    setInterval(() => server.db.wipe('x'))
    server.app.use((ctx, next) => (ctx.user ? serve('.')({ path: 'index.html' }) : next()))
    server.app.use(serve('missing'))
    server.app.context.db.listMatches()
    require('express')().use(routes).listen(9000)
    server.run(portOf())`)
  const expected = [/^server.js:3: `db` is ignored/, /:4: .*--match-ids/, /:5: `server.router.get\('\/health'/, /:6: `server.app.use\(guard\)` .*--ignore-auth/, /:7: `addRoutes/, /:8: .*--keep/, /:9: .*--ignore-auth/, /:11: .*--keep/, /:12: .*another server/, /:13: .*--port$/, /:10: .*missing/]
  assert.equal(warnings.length, expected.length, warnings.join('\n'))
  for (const [at, pattern] of expected.entries()) assert.match(warnings[at], pattern)
})

test('a game gets the variables that the file passes to it', async () => {
  const { sections } = await read(`import 'dotenv/config'
    Server({ games: [{ ...game, maxPlayers: Number(process.env.SITE_SEATS || 5) }] }).run(1)`, { '.env': 'SITE_SEATS=3' })
  assert.equal(sections[0].maxPlayers, 3)
})

test('code that may change a game stops the build', async () => {
  const files = {
    'cards.js': 'export const cards = [], PORT = 7; export const load = () => cards.push(1)',
    'monitor.js': 'export function start() {}',
    'game.js': "import { cards } from './cards.js'; export default { name: 'count', setup: () => ({ cards }), moves: { wait() {} } }",
    'harden.js': "import game from './game.js'\nexport const harden = () => { game.playerView = hide }",
    'patch.js': "\nrequire('./game.js').default.playerView = hide",
    'package.json': '{ "imports": { "#patch": "./patch.js" } }',
    'jsconfig.json': '{ "compilerOptions": { "paths": { "@app/*": ["./*"] } } }',
  }
  for (const [text, place = 'server.js:2', games = '[game]'] of [
    ['for (const it of [game]) it.playerView = hide'],
    ['function harden(it) { it.playerView = hide }; harden(game)'],
    ['const same = game; same.playerView = hide'],
    ["Object.defineProperty(game, 'playerView', hide)"],
    ['const games = [game]; games.forEach(harden)', 'server.js:2', 'games'],
    ["import { load } from './cards.js'; await load()"],
    ["import { harden } from './harden.js'; const isDone = harden()", 'harden.js:2'],
    ["require('./patch.js')", 'patch.js:2'],
    ["require('#patch')"],
    ["import '@app/patch'"],
    ["require('./' + 'patch.js')"],
  ]) await assert.rejects(read(`${text}\nServer({ games: ${games} })`, files), ({ message }) => message.startsWith(`${place}: `) && message.includes('may change a game'), text)
  const { games, warnings } = await read(`import { PORT } from './cards.js'; import './cards.js'; import { start } from './monitor.js'
    const games = [game], options = { games }
    options.origins = true
    start(game.name, PORT); console.log(games)
    Server(options).run(PORT)`, files)
  assert.deepEqual([games, warnings], [['count'], []])
})

test('a deployment stops at whatever may guard the lobby', async () => {
  const build = (text, options) => read(`const server = Server({ games: [game] })\n${text}`, {}, { production: true, ...options })
  for (const text of [
    "server.router.use('/games/:name', guard)",
    "server.router.post('/games/:name/create', guard)",
    "server.router.all('/(.*)', guard)",
    "server.router.use(guard).get('/health', ok)",
    'server.app.use(guard)',
    'server.app.middleware.unshift(guard)',
    'protect(server)',
    'server.run({ port: 1, lobbyConfig: { apiPort: process.env.NO_SUCH_NAME } })',
    'server.run(1).then(({ appServer }) => protect(appServer))',
  ]) await assert.rejects(build(text), /^Error: server.js:3: .*--ignore-auth/, text)
  assert.deepEqual((await build('server.app.use(guard)', { 'ignore-auth': true })).games, ['count'])
  const { warnings } = await build("server.router.get('/health', ok); server.app.use(require('koa-compress')()); server.run(1, () => server.app.use(notFound))")
  assert.equal(warnings.length, 3)
})

test('a site is found behind koa-mount and in a chain', async () => {
  for (const [use, count] of [
    ["use(mount('/', serve('build')))", 0],
    ["use(mount(front)); front.use(serve('build'))", 0],
    ["use(mount('/', front)); front.use(serve('build')); front.use(guard)", 1],
    ["use(compress()).use(serve('build'))", 1],
  ]) {
    const head = "import mount from 'koa-mount'; import Koa from 'koa'; const front = new Koa(), server = Server({ games: [game] })"
    const { sections, warnings } = await read(`${head}; server.app.${use}`, { 'build/index.html': '' })
    assert.deepEqual([sections[0].site, warnings.length], [true, count], use)
  }
})

test('a login check, or options that may hold one, stop the build unless a flag accepts the loss', async () => {
  for (const [text, place, files] of [
    ['Server({ games: [game],\nauthenticateCredentials() {} })', 'server.js:3'],
    ["const options = { games: [game] }\nif (process.env.NO_SUCH_NAME) options['generateCredentials'] = f\nServer(options)", 'server.js:3'],
    ["import login from './login.js'\nServer({ games: [game], ...login })", 'login.js:2', { 'login.js': '\nexport default { generateCredentials() {} }' }],
    ["import login from 'login'\nServer({ games: [game], ...login() })", 'server.js:3'],
    ["import secure from 'login'\nconst options = { games: [game] }\nsecure(options)\nServer(options)", 'server.js:4'],
    ["Server({ games: [game] }).run({ port: 1, lobbyConfig: require('login').config })", 'server.js:2'],
    ['Server({ games: [game], transport: new SocketIO({ auth }) })', 'server.js:2'],
    ['const server = Server({ games: [game] })\nserver.auth = own', 'server.js:3'],
    [`process.env.API_SECRET = 'x'\nServer({ games: [game] })`, 'server.js:2'],
    ["import 'dotenv/config'\nServer({ games: [game] })", '.env', { '.env': 'API_SECRET=x' }],
  ]) {
    await assert.rejects(read(text, files), ({ message }) => message.startsWith(place) && message.includes('--ignore-auth'), text)
    assert.deepEqual((await read(text, files, { 'ignore-auth': true })).games, ['count'])
  }
})

test('flags stand in for what only a run would show', async () => {
  const text = "export default games => {\nconst server = Server({ games, origins: () => true })\nserver.app.use(serve(dirOf())) }"
  await assert.rejects(read(text), /:3: .*--game .*\n.*:3: .*--origin\n.*:4: .*--site$/)
  const dir = site({ 'server.js': HEAD + text, 'two.js': `${GAME.replace('default', 'const One =')}\nexport const size = 1`, 'public/a.txt': '' })
  const options = { game: [join(dir, 'two.js')], origin: ['https://a.example'], site: join(dir, 'public'), keep: '2h', 'match-ids': 'XYZ:5' }
  const [section] = (await buildSite(dir, options)).sections
  assert.deepEqual(section, { name: 'count', version: '0.50.2', origins: options.origin, keepSeconds: 7200, matchIds: { alphabet: 'XYZ', length: 5 }, site: true })
})

test('mistakes are errors with their place', async () => {
  for (const [files, pattern, options] of [
    [{ 'server.js': '\nconst = 1' }, /server.js:2: /],
    [{ 'server.js': 'listen(80)' }, /no call of Server/],
    [{ 'game.js': "\n\nimport 'nothing'" }, /game.js:3: Could not resolve/],
    [{ 'game.js': 'export default 5' }, /server.js:3: this must be a boardgame.io Game/],
    [{ 'server.js': SERVER.replace('[game]', '[game, game]') }, /the name count is also/],
    [{ 'server.js': `${HEAD}Server({ games: [game] }).app.use(serve('build'))` }, /server.js:2: .*build is missing/, { production: true }],
    [{}, /--keep 30: /, { keep: '30' }],
    [{}, /only one of --site/, { site: '.', 'no-site': true }],
    [{}, /--engine node: /, { engine: 'node' }],
    [{}, /--origin https:\S+: /, { origin: ['https://a.example/'] }],
    [{}, /--sources nowhere: /, { sources: ['nowhere'] }],
  ]) await assert.rejects(buildSite(site({ 'server.js': SERVER, ...files }), options), pattern)
})
