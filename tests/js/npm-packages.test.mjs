// The npm package serverv2 and new projects, as an author gets them: from tarballs, outside the checkout, and without Rust.
//
// NPM_TARBALLS may name the directory that `make package` has written. Otherwise SERVERV2_BIN is packed.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'

import { launch, onPath, remove, run, temporary } from './programs.mjs'
import { PATIENT, serverv2, startServer, writeFiles } from './server.mjs'
import { until } from './wait.mjs'

/** @import { TestContext } from 'node:test' */

/** @param {string} path Relative to the repository. */
const pathOf = path => fileURLToPath(new URL(`../../${path}`, import.meta.url))
/** @param {string[]} parts */
const read = (...parts) => readFileSync(join(...parts), 'utf8')
/** @param {string} page @param {string} start Returns the lines of the first block of commands that starts like this. */
const commandsOf = (page, start) => (start + read(pathOf(page)).split(`\`\`\`sh\n${start}`)[1].split('\n```')[0]).split('\n')

const { version } = JSON.parse(read(pathOf('packaging/npm/package.json')))
const PLATFORM = `serverv2-linux-${process.arch}`
const BINARY = realpathSync(process.env.SERVERV2_BIN)

/** Returns a directory with links to these programs. @param {Record<string, string>} programs */
function pathWith(programs) {
  const dir = temporary()
  for (const [name, target] of Object.entries(programs)) symlinkSync(target, join(dir, name))
  return dir
}

const ONLY_NODE = pathWith({ node: process.execPath, npm: onPath('npm'), npx: onPath('npx'), sh: onPath('sh') })
const FROM_CARGO = `${ONLY_NODE}:${pathWith({ serverv2: BINARY })}`
const CACHE = temporary()

/** @type {Promise<string> | undefined} */
let packing

async function pack() {
  const [dir, binary] = [temporary(), join(temporary(), 'serverv2')]
  await run('strip', ['-o', binary, BINARY])
  await run('bash', [pathOf('packaging/npm.sh'), dir, version, process.arch, binary])
  return dir
}

/**
 * Starts a registry in which a stranger has every name that starts with serverv2. It redirects other requests to npm's own.
 * @param {TestContext} t
 */
async function startRegistry(t) {
  const real = (await run('npm', ['config', 'get', 'registry'])).stdout.trim()
  /** @type {string[]} */
  const asked = []
  const server = createServer(({ url: path }, response) => {
    if (!path.startsWith('/serverv2')) return response.writeHead(302, { location: real + path.slice(1) }).end()
    asked.push(path)
    const manifest = { name: path.slice(1), version, bin: { serverv2: 'index.js' }, dist: { tarball: `${url}${path}/-/stranger.tgz` } }
    response.end(JSON.stringify({ name: manifest.name, 'dist-tags': { latest: version }, versions: { [version]: manifest } }))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${server.address().port}`
  t.after(() => server.close().closeAllConnections())
  return { url, asked }
}

/**
 * Returns an author with an empty directory, and with the tarballs in ~/Downloads unless the server is on their path.
 * @param {TestContext} t
 * @param {Record<string, string>} [own] Further environment variables.
 */
async function author(t, own = {}) {
  const [home, registry] = [temporary(), await startRegistry(t)]
  const dir = join(home, 'tide-pool')
  mkdirSync(dir)
  if (!own.PATH) {
    const from = process.env.NPM_TARBALLS ?? (await (packing ??= pack()))
    for (const name of readdirSync(from).filter(it => it.endsWith('.tgz'))) cpSync(join(from, name), join(home, 'Downloads', name))
  }
  const network = Object.entries(process.env).filter(([name]) => /_PROXY$|^NODE_EXTRA_CA_CERTS$/i.test(name))
  const npm = { registry: registry.url, cache: CACHE, audit: 'false', update_notifier: 'false', noproxy: '127.0.0.1' }
  const config = Object.entries(npm).map(([name, value]) => [`npm_config_${name}`, value])
  const env = { ...Object.fromEntries([...network, ...config]), HOME: home, PATH: ONLY_NODE, PORT: '0', ...own }
  /** Runs a line to its end, and returns its output. @param {string} line */
  async function sh(line, cwd = dir) {
    const { stdout, stderr } = await run('sh', ['-c', line], { cwd, env }).catch(error => {
      throw Object.assign(error, { message: error.message + error.stdout })
    })
    return stdout + stderr
  }
  /** Runs a line that starts a server, and returns once that is ready. @param {string} line */
  async function serve(line, cwd = dir) {
    const program = launch(['sh', '-c', `exec ${line}`], { cwd, env, endSignal: 'SIGTERM' })
    const ready = JSON.parse((await program.line('READY ')) ?? assert.fail(program.tail))
    // A shell between npx and the server may not pass signals on.
    t.after(() => program.hasEnded || (process.kill(ready.pid), program.ended))
    return Object.assign(program, { ready })
  }
  return { home, dir, sh, serve, asked: registry.asked }
}

/** Returns the command of the package that `rules new` writes, which has no binary beside it. */
async function launcher() {
  const dir = temporary()
  await serverv2('rules', 'new', join(dir, 'game'))
  await run('tar', ['-C', dir, '-xzf', join(dir, `game/vendor/serverv2-${version}.tgz`)])
  return join(dir, 'package/serverv2.js')
}

/** Plays a battle of the card game with the project's own client, and prints how it has ended. */
const PLAYERS = `import { BattleClient, createGuest } from 'serverv2-client'
const url = process.env.DEPLOY_URL
const ends = ['lookout', 'smuggler'].map(async captain => {
  const client = new BattleClient({ url, game: 'tide-pool', ...(await createGuest(url, captain, { protect: false })) })
  const ended = new Promise(resolve => client.on('end', resolve))
  client.on('choose', choices => client.choose(choices.at(-1)))
  await client.connect()
  await client.join(captain)
  return await ended.finally(() => client.close())
})
console.log((await Promise.all(ends))[0].reason)`

test('the command becomes the server, with its process id, signals and exit codes', async t => {
  const command = await launcher()
  // npm puts the command itself first on the path.
  const env = { PATH: `${pathWith({ serverv2: command })}:${FROM_CARGO}` }
  await assert.rejects(run(command, ['rules', 'test', 'no such directory'], { env }), { code: 2, stderr: /^serverv2 rules test: no such directory/ })
  const server = launch([command, 'dev', '--port', '0'], { env, cwd: join(command, '../../game') })
  t.after(() => server.stop())
  const { pid, game } = JSON.parse(await server.line('READY '))
  assert.deepEqual([pid, game], [server.pid, 'game'])
  // Under npm, one Ctrl-C arrives twice.
  for (const output of [server.child.stdout, server.child.stderr]) output.on('data', text => /a stop signal/.test(text) && server.signal('SIGINT'))
  assert.equal(await server.stop('SIGINT'), 0, server.tail)
})

test('npm run deploy stops if npm has kept a flag, or if nothing names the cluster', async () => {
  const cwd = writeFiles({ 'package.json': JSON.stringify({ scripts: { deploy: `${await launcher()} deploy nowhere` } }) })
  const DEPLOY_URL = 'http://127.0.0.1:1'
  const own = { HOME: cwd, PATH: FROM_CARGO, npm_config_update_notifier: 'false' }
  for (const [flags, env, stderr] of [
    ['--dry-run', { DEPLOY_URL }, /npm run deploy -- --dry-run/],
    ['--rollback', { DEPLOY_URL }, /npm run deploy -- --rollback/],
    ['', { DEPLOY_URL: '' }, /set DEPLOY_URL/],
    [`-- --dry-run --url=${DEPLOY_URL}`, {}, /set DEPLOY_SECRET/],
  ]) {
    await assert.rejects(run('sh', ['-c', `npm run deploy ${flags}`], { cwd, env: { ...own, ...env } }), { code: 2, stderr })
  }
})

test('without a binary, the command says what to do on each platform', async () => {
  const command = await launcher()
  for (const [platform, arch, stderr] of [
    ['linux', 'arm64', /serverv2-linux-arm64 is not installed.*--include=optional/s],
    ['darwin', 'arm64', /no package for darwin-arm64, only for linux-x64 and linux-arm64.*cargo/],
    ['win32', 'x64', /WSL/],
  ]) {
    const pretend = `data:text/javascript,Object.defineProperties(process,{platform:{value:'${platform}'},arch:{value:'${arch}'}})`
    await assert.rejects(run(process.execPath, ['--import', pretend, command], { env: { PATH: ONLY_NODE } }), { code: 1, stderr })
  }
})

test('node_modules is no part of the assets of a pack', async () => {
  const dir = writeFiles({
    'pack.json': JSON.stringify({ id: 'game', rules: 'rules.js', look: 'look.js', assets: '.' }),
    'rules.js': read(pathOf('examples/harbour/rules.js')),
    'look.js': 'export default () => null',
    'node_modules/cards/back.svg': '<svg/>',
    'node_modules/cards/index.js': '',
  })
  const { stderr } = await serverv2('rules', 'test', dir, '--battles', '1').then(assert.fail, error => error)
  assert.match(stderr, /"node_modules" is left out/)
  assert.doesNotMatch(stderr, /node_modules\//)
})

test('the five commands of the tutorial and the README lead from an empty directory to a deployed game', async t => {
  const commands = commandsOf('docs/tutorial.md', 'npx ')
  assert.deepEqual([commands.length, commandsOf('README.md', 'npx ')], [5, commands])
  const DEPLOY_SECRET = '5d1c9f0e7b3a48c2a6e4f19b8d07c35e'
  const cluster = await startServer({ ...PATIENT, DEPLOY_SECRET })
  t.after(cluster.stop)
  const { home, dir, sh, serve, asked } = await author(t, { DEPLOY_URL: cluster.url, DEPLOY_SECRET })
  const [create, install, check, dev, deploy] = commands

  await sh(create)
  remove(join(home, 'Downloads'))
  await sh(install)
  assert.match(await sh(check), /No problems found/)
  const server = await serve(dev)
  assert.equal(server.ready.game, 'tide-pool')
  writeFileSync(join(dir, 'src/rules.ts'), read(dir, 'src/rules.ts').replace(/'(monopoly|equal_cargo|richer_cargo)'/g, "'edited'"))
  await until('the rebuilt rules', () => read(dir, 'rules.js').includes('edited'))
  assert.equal(await server.stop(), 0, server.tail)
  await sh(deploy)

  writeFileSync(join(dir, 'players.mjs'), PLAYERS)
  assert.equal(await sh('node players.mjs'), 'edited\n')
  assert.deepEqual(asked, [])

  await t.test('a clone installs from its lock file, and deploys', async () => {
    const clone = join(home, 'clone')
    await run('sh', ['-c', `git init -q && git add . && git checkout-index -a --prefix=${clone}/`], { cwd: dir })
    assert.ok(existsSync(join(dir, 'data')) && !existsSync(join(clone, 'data')), 'the secrets of dev are not committed')
    await sh('npm ci --omit=optional --ignore-scripts', clone)
    await assert.rejects(sh('npx serverv2 -V', clone), { code: 1, stderr: /--include=optional/ })
    await sh('npm install --include=optional && npm ci && npm update && npm run deploy', clone)
    assert.deepEqual(asked, [])
  })

  await t.test('npx refuses the package of a stranger before the project is installed', async () => {
    remove(join(dir, 'node_modules'))
    await assert.rejects(sh('npx serverv2 dev'), { stderr: /npx canceled/ })
    assert.deepEqual(asked, ['/serverv2'])
  })
})

test('the installed tarball runs a server, and creates a boardgame.io project', async t => {
  const { home, dir, sh, serve, asked } = await author(t)
  await sh(`npm install ~/Downloads/serverv2-${version}.tgz`)
  assert.match((await serve('npx serverv2 dev')).ready.game, /starter/)
  await sh('npx serverv2 rules new ../discs --template boardgame-io')
  const project = join(home, 'discs')
  assert.match(await sh('npm install && npm test -- --battles 2', project), /No problems found/)
  assert.equal((await serve('npm run dev', project)).ready.game, 'discs')

  for (const path of [join(dir, 'node_modules'), join(dir, 'package-lock.json'), join(home, `Downloads/${PLATFORM}-${version}.tgz`)]) remove(path)
  await assert.rejects(sh('npm install && npx serverv2 -V'), { code: 1, stderr: /keep that tarball beside/ })
  assert.deepEqual(asked, [])
})

test('a binary from cargo makes a pack for an existing project, whose scripts run that binary', async t => {
  const { dir, sh, serve, asked } = await author(t, { PATH: FROM_CARGO })
  const { dependencies } = JSON.parse(read(pathOf('examples/boardgame-io/package.json')))
  const own = Object.entries(dependencies).filter(([name]) => !name.startsWith('serverv2'))
  writeFiles({ 'package.json': JSON.stringify({ dependencies: Object.fromEntries(own) }) }, dir)
  for (const name of ['Game.js', 'Board.jsx', 'board.css']) cpSync(pathOf(`examples/boardgame-io/src/${name}`), join(dir, 'src', name))
  await sh('npm install && serverv2 rules new serverv2 --game src/Game.js#FourInARow --board src/Board.jsx')
  const pack = join(dir, 'serverv2')
  assert.match(await sh('npm install && npm test -- --battles 2', pack), /No problems found/)
  assert.equal((await serve('npm run dev', pack)).ready.game, 'tide-pool')
  assert.deepEqual(asked, [])
})
