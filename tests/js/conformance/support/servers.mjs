// The servers that the suite is run against where nobody names one: real processes, a mail relay, and the
// environment that tells the tests of them.

import { createWriteStream } from 'node:fs'
import { cp, mkdir, readFile, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { fileURLToPath } from 'node:url'

import { Node, PATIENT } from '../../server.mjs'
import { startRelay } from '../../services.mjs'
import { within } from '../../wait.mjs'

const PETS = fileURLToPath(new URL('../../../../examples/pets', import.meta.url))
const STARTER = fileURLToPath(new URL('../../../../crates/battle/src/arcadia/packs/starter', import.meta.url))

const SECRETS = { JWT_SECRET: 'a secret for tokens of conformance', CLUSTER_SECRET: 'a secret between the nodes' }
const ADMIN_EMAIL = 'boss@conformance.example'
/** Clocks that a test can wait for. */
const QUICK = { TURN_TIME_LIMIT: '2', TOTAL_TIME_LIMIT: '5' }
/** A busy host must cause no election and no dead node. The clocks keep their defaults, which the suite checks. */
const STEADY = { ...PATIENT, TURN_TIME_LIMIT: undefined }
/** Time for a graceful shutdown. */
const STOP_MS = 10_000
const SHORT_READY = 'short_ready'

/** Starts the servers of one run, and gives what ends them and what to tell the tests. */
export async function start({ folder, nodes, pack }) {
  const children = []
  const stop = () => Promise.all(children.map(child => child.stop()))
  try {
    const relay = await startMailbox(children)
    const env = {
      ...SECRETS,
      RATE_LIMIT_AUTH: '50',
      RATE_LIMIT_EMAIL: '20',
      ADMIN_EMAILS: ADMIN_EMAIL,
      ...relay.env,
    }
    const grace = nodes > 1 ? '1' : '0'
    const alone = nodes === 1
    const quickEnv = { ...SECRETS, ...QUICK, DISCONNECT_GRACE_PERIOD_TTL: grace, CLUSTER_ENABLED: String(!alone) }
    const quickPack = await withShortReady(pack === 'pets' ? PETS : STARTER, `${folder}/quick-pack`)
    const [main, quick] = await Promise.all([
      startDev(children, { folder, nodes, packsDir: pack === 'pets' && PETS, name: 'main', env }),
      startDev(children, { folder, nodes, packsDir: quickPack, name: 'quick', env: quickEnv }),
    ])
    const told = {
      BASE_URL: main.nodes.map(({ http }) => http).join(),
      PACK: pack,
      NODE_PIDS: nodes > 1 ? main.nodes.map(({ pid }) => pid).join() : '',
      QUICK_URL: quick.nodes.map(({ http }) => http).join(),
      QUICK_GRACE: grace,
      QUICK_READY_RULES: SHORT_READY,
      QUICK_CLUSTER: alone ? 'off' : 'on',
      MAILBOX_URL: relay.url,
      JWT_SECRET: SECRETS.JWT_SECRET,
      ADMIN_EMAIL,
      RATE_LIMIT_AUTH: env.RATE_LIMIT_AUTH,
      RATE_LIMIT_EMAIL: env.RATE_LIMIT_EMAIL,
      REPORTS: 'on',
      API_DOCS: 'on',
    }
    return { env: told, stop }
  } catch (error) {
    await stop()
    throw error
  }
}

/** Copies a pack, and adds a rule set whose `ready` deadline a test can wait for. Returns the copy's directory. */
async function withShortReady(source, copy) {
  await cp(source, copy, { recursive: true })
  const manifest = JSON.parse(await readFile(`${copy}/pack.json`, 'utf8'))
  await writeFile(`${copy}/pack.json`, JSON.stringify({ ...manifest, id: `quick-${manifest.id}` }))
  await mkdir(`${copy}/rulesets`, { recursive: true })
  await writeFile(`${copy}/rulesets/short-ready.toml`, `id = "${SHORT_READY}"\n\n[clocks]\nready = 3\n`)
  return copy
}

/** `serverv2 dev`, with all nodes in processes of their own. */
async function startDev(children, { folder, nodes, packsDir, name, env }) {
  const args = ['dev', '--port', '0', '--data-dir', `${folder}/${name}`]
  if (nodes > 1) args.push('--nodes', String(nodes))
  if (packsDir) args.push('--packs-dir', packsDir)
  const server = new Node(args, { ...STEADY, ...env }).launch()
  const log = createWriteStream(`${folder}/${name}.log`)
  for (const stream of [server.child.stdout, server.child.stderr]) stream.pipe(log, { end: false })
  children.push({ stop: () => within(`end of ${name}`, server.terminate(), STOP_MS).catch(() => server.kill()) })
  const ready = await server.ready()
  if (!ready) throw new Error(`${name} did not start:\n${server.tail}`)
  return { nodes: ready.nodes ?? [{ http: ready.http, pid: ready.pid }] }
}

/** A relay that keeps all mails, and a page that shows those to an address. */
async function startMailbox(children) {
  const { server, mails, env } = await startRelay()
  children.push(server)
  const page = createServer((request, response) => {
    const address = decodeURIComponent(request.url.slice(1))
    response.setHeader('content-type', 'application/json; charset=utf-8')
    response.end(JSON.stringify(mails().filter(({ envelope }) => envelope.to.includes(address))))
  })
  await new Promise((resolve, reject) => page.once('error', reject).listen(0, '127.0.0.1', resolve))
  children.push({ stop: () => new Promise(resolve => (page.close(resolve), page.closeAllConnections())) })
  return { env, url: `http://127.0.0.1:${page.address().port}` }
}
