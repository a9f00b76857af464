// The npm package serverv2-client, as its users get it: web/client.

import assert from 'node:assert/strict'
import { cp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { fileURLToPath } from 'node:url'

import { patch } from 'jsondiffpatch'
import { io } from 'socket.io-client'

import { BattleClient, BattleError } from '../../web/client/client.js'
import { resourcesOf, typesOf } from '../../web/client/types.mjs'
import { Client, closeClients, withoutRecord } from './npm-client.mjs'
import { run, temporary } from './programs.mjs'
import { PATIENT, startCluster, startServer } from './server.mjs'
import { teamOf } from './teams.mjs'
import { DEADLINE_MS, within } from './wait.mjs'

const here = fileURLToPath(new URL('.', import.meta.url))
const web = join(here, '../../web')
const tsc = join(here, 'node_modules/.bin/tsc')
const RENEW = 'UPDATE_GOLDENFILES=1 SERVERV2_BIN=… node --test client.test.mjs'

const folder = temporary()
let server
before(async () => (server = await startServer(PATIENT)))
afterEach(closeClients)
after(() => server?.stop())

/** Fails unless a file of the package is this text; or makes it so. */
async function checkFile(name, text) {
  const path = join(web, 'client', name)
  if (process.env.UPDATE_GOLDENFILES) await writeFile(path, text)
  assert.equal(await readFile(path, 'utf8'), text, `${name} is stale. This writes it anew: ${RENEW}`)
}

test('the types of all events are those that the server describes', async () => {
  const document = await (await fetch(`${server.url}/asyncapi.json`)).json()
  await checkFile('protocol.d.ts', typesOf(document))
})

test('the types of REST resources are those that the server describes', async () => {
  await checkFile('resources.d.ts', resourcesOf(await (await fetch(`${server.url}/api-docs.json`)).json()))
})

test('the declarations are those of the sources', async () => {
  const made = join(folder, 'declarations')
  const names = (await readdir(join(web, 'client'))).filter(name => name.endsWith('.js')).map(name => name.slice(0, -3))
  // The compiler would read old declarations instead of their sources.
  if (process.env.UPDATE_GOLDENFILES) for (const name of names) await rm(join(web, 'client', `${name}.d.ts`), { force: true })
  const config = join(folder, 'declarations.json')
  const files = names.map(name => join(web, 'client', `${name}.js`))
  await writeFile(config, JSON.stringify({ extends: join(web, 'tsconfig.json'), files, include: [], compilerOptions: { rootDir: web } }))
  await run(tsc, ['-p', config, '--noEmit', 'false', '--declaration', '--emitDeclarationOnly', '--outDir', made])
  for (const name of names) {
    const text = await readFile(join(made, 'client', `${name}.d.ts`), 'utf8')
    await checkFile(`${name}.d.ts`, `// biome-ignore-all lint: made by tsc of ${name}.js\n${text}`)
  }
})

test('all scripts of the pages and of the client have sound types', async () => {
  await run(tsc, ['-p', web]).catch(({ stdout }) => assert.fail(stdout))
})

test('what is vendored for browsers is what npm has', async () => {
  const packages = join(here, 'node_modules')
  const sources = {
    'socket.io.esm.min.js': 'socket.io-client/dist/socket.io.esm.min.js',
    'socket.io.LICENSE': 'socket.io-client/LICENSE',
  }
  for (const [name, source] of Object.entries(sources)) {
    const [vendored, original] = await Promise.all([join(web, 'vendor', name), join(packages, source)].map(path => readFile(path)))
    assert.ok(vendored.equals(original), `web/vendor/${name} is not ${source}`)
  }
  const others = (await readdir(join(web, 'vendor'))).filter(name => !(name in sources) && !name.endsWith('.d.ts'))
  assert.deepEqual(others, [])
})

test('the client that the server provides works in an empty project', async t => {
  const project = join(folder, 'project')
  const modules = join(project, 'node_modules')
  const inProject = (program, args) =>
    run(program, args, { cwd: project, timeout: 5 * DEADLINE_MS }).catch(({ message, stdout }) => assert.fail(`${message}${stdout}`))
  const npm = (...args) => inProject('npm', [...args, '--offline', '--cache', join(folder, 'cache')])
  await cp(join(here, 'echo'), project, { recursive: true })
  await writeFile(join(project, 'package.json'), '{}')
  const filename = 'serverv2-client.tgz'
  await writeFile(join(project, filename), (await fetch(`${server.url}/web/${filename}`)).body)
  // Without a registry, the peer dependency and Node's types are linked instead of installed.
  await npm('install', '--legacy-peer-deps', '--no-audit', `./${filename}`)
  for (const name of ['socket.io-client', '@types']) await symlink(join(here, 'node_modules', name), join(modules, name))

  await t.test('its example plays the built-in game', async () => {
    const { stdout } = await inProject('node', [join(modules, 'serverv2-client/example.mjs'), server.url])
    assert.match(stdout, /^(Ann|Bob) has won: all_pet_fainted$/m)
  })

  await t.test('it plays a game with a form and no teams in a private room, with a spectator', async t => {
    const { url, stop } = await startServer({ ...PATIENT, PACKS_DIR: join(here, 'echo') })
    t.after(stop)
    assert.deepEqual(JSON.parse((await inProject('node', ['play.mjs', url])).stdout), {
      ends: Array(3).fill({ hasBobWon: true, reason: 'echoed', word: 'hello' }),
      refusals: ['CHOICE_REFUSED: Say something else.'],
    })
  })

  // A declaration that is missing from the package is an error only without `skipLibCheck`.
  await t.test('its types fit that program', async () => {
    await inProject(tsc, ['--noEmit', '--strict', '--allowJs', '--checkJs', '--module', 'nodenext', '--types', 'node', 'play.mjs'])
  })
})

test('a value that would close the connection is refused before it is sent', async () => {
  const client = await Client.create(server.url)
  const { socket } = client.network
  const huge = '字'.repeat(1_400_000)
  await assert.rejects(client.choose({ type: 'surrender', huge }), { code: 'BATTLE_ACTION_ERROR' })
  await assert.rejects(client.join({ ...client.team, huge }), { code: 'PAYLOAD_TOO_LARGE' })
  await client.ask('getServerState')
  assert.equal(client.network.socket, socket)
})

test('refusals say what was refused and why', async () => {
  const stranger = new BattleClient(io, { url: server.url, playerId: 'V1StGXR8_Z5jdHi6B-myT' })
  await assert.rejects(stranger.connect(), { name: 'BattleError', code: 'PLAYER_NOT_FOUND' })
  const client = await Client.create(server.url)
  const unknown = client.join({ name: 'Ann', team: [{ ...teamOf(0, client.playerId).team[0], species: 'pet_nobody' }] })
  await assert.rejects(unknown, { code: 'VALIDATION_ERROR', details: 'Failed to validate player data' })
  const early = client.ask('submitPlayerSelection', { type: 'surrender', player: client.playerId })
  await assert.rejects(early, error => error instanceof BattleError && /INVALID_SELECTION/.test(error.message))
})

/** Queues both, who choose by `choose`; gives how the battle ended for each. */
async function fight(clients, choose = (client, choices) => client.choose(choices[0])) {
  const ends = clients.map(client => new Promise(resolve => client.on('end', resolve)).then(withoutRecord))
  for (const client of clients) client.on('choose', choices => choose(client, choices))
  for (const [number, client] of clients.entries()) await client.join(teamOf(number, client.playerId))
  return await within('end of the battle', Promise.all(ends))
}

test('join resolves before matchSuccess, even if the match arrives together with the ack', async () => {
  const together = socket => {
    const [onack, onevent] = [socket.onack.bind(socket), socket.onevent.bind(socket)]
    let queued
    socket.onack = packet => (packet.data[0]?.data?.status === 'QUEUED' ? (queued = packet) : onack(packet))
    socket.onevent = packet => {
      if (packet.data[0] === 'matchSuccess') onack(queued)
      onevent(packet)
    }
  }
  const [ann, bob] = [await Client.create(server.url), await Client.create(server.url, { tap: together })]
  await ann.join(teamOf(0, ann.playerId))
  await bob.join(teamOf(1, bob.playerId))
  await bob.next('matchSuccess')
})

test('the state follows the deltas as jsondiffpatch would, also after a message was lost', async () => {
  let dropped = 0
  const careless = socket => {
    const hear = socket.onevent.bind(socket)
    socket.onevent = packet => {
      const [name, message] = packet.data
      if (name === 'battleEvent' && message.type === 'DAMAGE' && dropped === 0) dropped = message.sequenceId
      else hear(packet)
    }
  }
  const clients = [await Client.create(server.url), await Client.create(server.url, { tap: careless })]
  let known = {}
  let compared = 0
  clients[0].on('state', (state, message) => {
    if (message) {
      const { sequenceId: _, ...expected } = patch(structuredClone(known), structuredClone(message.stateDelta ?? {}))
      assert.deepEqual(state, { ...expected, sequenceId: message.sequenceId })
      compared += 1
    }
    known = state
  })
  const [end, same] = await fight(clients)
  assert.deepEqual(end, same)
  assert.ok(dropped > 0 && compared > dropped)
  for (const client of clients) assert.deepEqual(client.state, await client.ask('getState'))
})

test('a choice whose answer was lost with the connection counts once', async () => {
  const sent = []
  let again
  const sentAgain = new Promise(resolve => (again = resolve))
  const breaking = socket => {
    socket.onAnyOutgoing((name, _, { requestId } = {}) => {
      if (name !== 'submitPlayerSelection') return
      sent.push(requestId)
      // It is on its way; nobody will hear the answer.
      if (sent.length === 1) setImmediate(() => socket.io.engine.close())
      else again()
    })
  }
  const clients = [await Client.create(server.url, { tap: breaking }), await Client.create(server.url)]
  const offered = []
  await fight(clients, async (client, choices) => {
    if (client === clients[0]) offered.push(client.state.currentTurn)
    if (client === clients[0] && offered.length === 4) return client.surrender()
    // The turn lasts until both have chosen.
    if (client === clients[1]) await sentAgain
    await client.choose(choices[0])
  })
  assert.equal(new Set(offered).size, offered.length, `asked once in each turn: ${offered}`)
  const ids = new Set(sent)
  assert.deepEqual([ids.size, sent.length], [offered.length, offered.length + 1], 'only the first one was sent again')
  assert.equal(sent[0], sent[1])
})

test('a surrender that has ended the battle resolves, even if the client closes before the ack', async () => {
  const clients = [await Client.create(server.url), await Client.create(server.url)]
  let surrendering
  await fight(clients, client => {
    if (client !== clients[0]) return
    client.network.socket.onack = () => {}
    surrendering = client.surrender()
  })
  clients[0].close()
  await surrendering
})

test('players go on in their battle when their node is killed', async t => {
  const cluster = await startCluster(PATIENT)
  t.after(cluster.stop)
  const [home] = cluster.nodes
  const urls = cluster.nodes.map(({ url }) => url)
  const clients = [await Client.create(urls), await Client.create(urls)]
  let killed
  const ends = await fight(clients, async (client, choices) => {
    if (client.state.currentTurn === 2) killed ??= home.kill()
    await client.choose(choices[0])
  })
  assert.ok(killed)
  assert.deepEqual(ends[0], ends[1])
  assert.equal(ends[0].reason, 'all_pet_fainted')
})
