// Messages name the real cause: certificates as people have them, a wrong cluster secret, a full disk, questions on a
// terminal, and the logs of an orderly shutdown. Needs `openssl`, `script` and `cc`.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, existsSync, mkdtempSync, readdirSync, readFileSync } from 'node:fs'
import { renameSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { afterEach, test } from 'node:test'
import { connect } from 'node:tls'

import { closeAll, Guest, open } from './player.mjs'
import { launch, temporary } from './programs.mjs'
import { clusterNodes, createGuest, devNode, Node, PATIENT, writeFiles } from './server.mjs'
import { until } from './wait.mjs'

const BINARY = process.env.SERVERV2_BIN ?? ''
const OPTIONS = { skip: !BINARY && Boolean(process.env.SERVERV2_URL) && 'needs SERVERV2_BIN' }
const SOURCES = new URL('../..', import.meta.url).pathname
const NOBODY = 65534
const root = temporary()
/** @type {Program[]} */
const servers = []
afterEach(() => Promise.all(servers.splice(0).map(server => server.stop())))

/** Launches a server, which is killed after the test. @param {Node} node */
const serve = node => (servers.push(node), node.launch())

/** Creates a directory. @param {Record<string, string | Buffer>} files */
const directory = (files = {}) => writeFiles(files, mkdtempSync(join(root, 'dir-')))

/** @param {Program} program */
const outcome = async program => ({ code: await program.ended, text: program.log })

/** @param {string} dir @param {string} words */
const command = (dir, words) => outcome(launch([BINARY, ...words.split(' '), '--data-dir', dir]))

/** Runs a command on a pseudo-terminal. @param {string} dir @param {string} words @param {string} answer */
function onTerminal(dir, words, answer) {
  const script = ['script', '--quiet', '--return', '--command', `"$BINARY" ${words}`, '/dev/null']
  const terminal = launch(script, { env: { SHELL: '/bin/sh', BINARY, DATA_DIR: dir } })
  terminal.child.stdin.write(`${answer}\n`)
  return outcome(terminal)
}

/** @param {Parameters<typeof devNode>} args */
const dev = (...args) => serve(devNode(...args))

/** @param {string} words */
const openssl = words => execFileSync('openssl', words.split(' '), { cwd: root, stdio: 'pipe' })

/** Creates a key and a certificate. @param {string} name @param {string} [issuer] */
function issue(name, issuer, { extensions = 'subjectAltName=IP:127.0.0.1', curve = 'P-256', days = 90 } = {}) {
  const request = `req -newkey ec -pkeyopt ec_paramgen_curve:${curve} -nodes -keyout ${name}.key -subj /CN=${name}`
  if (issuer) {
    writeFileSync(join(root, 'extensions'), extensions)
    openssl(`${request} -out request`)
    const signing = `x509 -req -in request -CA ${issuer}.crt -CAkey ${issuer}.key -CAcreateserial -days ${days}`
    openssl(`${signing} -out ${name}.crt${extensions && ' -extfile extensions'}`)
  } else {
    openssl(`${request} -x509 -days 90 -out ${name}.crt`)
  }
  const [crt, key] = ['crt', 'key'].map(ending => readFileSync(join(root, `${name}.${ending}`), 'utf8'))
  return { crt, key }
}

const ca = issue('ca')
const middle = issue('middle', 'ca', { extensions: 'basicConstraints=critical,CA:TRUE' })
const game = issue('game', 'middle')
// OpenSSL before 3.2 creates version 1 without extensions.
const bare = issue('bare', 'middle', { extensions: '' })
const chain = game.crt + middle.crt

/** @param {string | Buffer} certificates @param {string | Buffer} [key] */
const tlsCerts = (certificates, key) => directory({ 'fullchain.pem': certificates, ...(key && { 'privkey.pem': key }) })

/** @param {Node} server @param {RegExp} expected */
async function assertRefused(server, expected) {
  assert.equal(await server.ready(), undefined, `started despite ${expected}`)
  assert.match(server.log, expected)
}

test('certificates are accepted as people have them, and served in full', OPTIONS, async () => {
  const daily = issue('daily', 'middle', { days: 1 })
  for (const [name, dir] of Object.entries({
    reversed: tlsCerts(ca.crt + middle.crt + game.crt, game.key),
    'one file': tlsCerts(game.key + chain),
    'byte order marks': tlsCerts(`\ufeff${chain}`.replaceAll('\n', '\r\n'), Buffer.from(`\ufeff${game.key}`, 'utf16le')),
    'version 1': tlsCerts(bare.crt + middle.crt, bare.key),
    'short-lived': tlsCerts(daily.crt + middle.crt, daily.key),
  })) {
    const server = dev({ TLS_CERTS: dir })
    const ready = await server.ready()
    assert.ok(ready, `${name}: ${server.log}`)
    const socket = connect({ host: '127.0.0.1', port: ready.port, ca: ca.crt, checkServerIdentity: () => undefined })
    await once(socket, 'secureConnect')
    socket.destroy()
    await server.kill()
    assert.doesNotMatch(server.log, /expires soon/, name)
  }
})

test('an unusable certificate is refused with its file and its problem', OPTIONS, async () => {
  const wide = issue('wide', 'middle', { curve: 'P-521' })
  const archive = openssl('pkcs12 -export -in game.crt -inkey game.key -passout pass:secret')
  const encrypted = (/** @type {string} */ how) => openssl(`${how} -in game.key -aes128 -passout pass:secret`)
  const peer = (/** @type {typeof game} */ own, trusted = ca) => ({
    PEER_CERTS: directory({ 'ca.crt': trusted.crt, 'tls.crt': own.crt + middle.crt, 'tls.key': own.key }),
  })
  const isVersion1 = String(openssl('x509 -in bare.crt -noout -text')).includes('Version: 1')
  const serverOnly = issue('server', 'middle', { extensions: 'extendedKeyUsage=serverAuth' })
  const cut = chain.slice(0, -200)
  const mail = { EMAIL_PROVIDER: 'smtp', SMTP_HOST: '127.0.0.1', EMAIL_FROM: 'game@example.com' }
  for (const [env, expected] of [
    [{ TLS_CERTS: tlsCerts(cut, game.key) }, /fullchain.pem: only 1 of its 2 certificates are intact/],
    [{ TLS_CERTS: tlsCerts(archive, game.key) }, /fullchain.pem: not in PEM format.*openssl pkcs12/],
    [{ TLS_CERTS: tlsCerts(openssl('x509 -in game.crt -outform DER'), game.key) }, /fullchain.pem: not in PEM format.*openssl x509/],
    [{ TLS_CERTS: tlsCerts(game.key, chain) }, /fullchain.pem: contains no certificate/],
    [{ TLS_CERTS: tlsCerts(chain, encrypted('pkey')) }, /privkey.pem: the key is encrypted/],
    [{ TLS_CERTS: tlsCerts(chain, encrypted('ec')) }, /privkey.pem: the key is encrypted/],
    [{ TLS_CERTS: tlsCerts(chain, bare.key) }, /privkey.pem: the key does not match/],
    [{ TLS_CERTS: tlsCerts(wide.crt, wide.key) }, /privkey.pem: the key is .* of an unsupported kind/],
    [{ TLS_CERTS: join(root, 'game.crt') }, /game.crt: it is a file/],
    [{ ...mail, SMTP_CA_FILE: join(tlsCerts(cut), 'fullchain.pem') }, /SMTP_CA_FILE .*fullchain.pem: only 1 of its 2/],
    [peer(game, issue('other')), /tls.crt: .* no CA in ca.crt has signed it/],
    [peer(serverOnly), /tls.crt: .* does not include clientAuth/],
    ...(isVersion1 ? [[peer(bare), /tls.crt: .* version 1/]] : []),
  ]) {
    await assertRefused(env.PEER_CERTS ? (await cluster(env, 1)).nodes[0] : dev(env), expected)
  }
})

test('a missing permission is reported with the file or directory that lacks it', OPTIONS, async () => {
  const archive = tlsCerts(chain, game.key)
  const [live, data] = [directory(), directory()]
  for (const name of readdirSync(archive)) symlinkSync(join(archive, name), join(live, name))
  const key = join(archive, 'privkey.pem')
  for (const path of [root, live, archive]) chmodSync(path, 0o755)
  chmodSync(join(archive, 'fullchain.pem'), 0o644)
  chmodSync(data, 0o777)
  const user = process.getuid() === 0 ? { uid: NOBODY, gid: NOBODY } : {}
  for (const [closed, expected] of [
    [live, `enter the directory ${live}`],
    [archive, `enter the directory ${archive}`],
    [key, `read ${join(live, 'privkey.pem')}`],
  ]) {
    chmodSync(closed, 0)
    const refused = assertRefused(dev({ TLS_CERTS: live }, data, user), new RegExp(`permission denied: .* may not ${expected} `))
    await refused.finally(() => chmodSync(closed, 0o755))
  }
})

test('a CA file that the Redis client would read in part is reported', OPTIONS, async () => {
  const server = dev({ SSL_CERT_FILE: join(directory({ 'cas.pem': `\ufeff${ca.crt}${middle.crt}` }), 'cas.pem') })
  assert.ok(await server.ready(), server.log)
  await server.logged(/SSL_CERT_FILE .*cas.pem: only 1 of its 2/)
})

/** Launches the first `count` of three nodes, in the subdirectories of one directory. @param {Record<string, string>} env */
async function cluster(env = {}, count = 3) {
  // A slow host must not get a node marked dead.
  const nodes = await clusterNodes({ ...PATIENT, NODE_GONE_AFTER_MS: '600000', LOG_FORMAT: 'pretty', DRAIN_NOTICE: '0', ...env })
  return { nodes: nodes.slice(0, count).map(serve), dir: (/** @type {number} */ id) => nodes[id - 1].dir }
}

/** @param {Node[]} nodes */
async function allReady(nodes) {
  for (const node of nodes) assert.ok(await node.ready(), node.tail)
}

test('a wrong cluster secret comes first, and an orderly shutdown logs no error', OPTIONS, async () => {
  const { nodes, dir } = await cluster()
  await allReady(nodes)
  assert.equal(await nodes[2].terminate(), 0, nodes[2].tail)
  nodes[2].env.CLUSTER_SECRET = 'the secret of another cluster'
  nodes[2].launch()
  const status = { text: '' }
  await until(() => `two refusals in:\n${status.text}`, async () => {
    Object.assign(status, await command(dir(3), 'cluster status'))
    return status.text.match(/wrong cluster secret/g)?.length === 2
  })
  assert.match(status.text, /^node 3 is waiting: .*wrong cluster secret/)
  assert.doesNotMatch(status.text, /no leader/)
  for (const { code, text } of await Promise.all(nodes.map(node => (node.signal('SIGTERM'), outcome(node))))) {
    assert.equal(code, 0, text)
    assert.doesNotMatch(text, / ERROR |=(Some\(|None\b|[[{]|\w+ \{)/)
  }
})

test('a terminal is asked before a removal, and a live node hands over its players first', OPTIONS, async t => {
  const { nodes, dir } = await cluster({ DRAIN_PERIOD: '20' })
  const parent = dirname(dir(1))
  await allReady(nodes)
  // Any member answers, except for commands about one node.
  await until('a status', async () => (await command(parent, 'cluster status')).code === 0)
  assert.match((await command(parent, 'drain')).text, /--data-dir .*node-1/)
  const declined = await onTerminal(dir(1), 'cluster remove 3', '')
  assert.equal(declined.code, 1, declined.text)
  assert.match(declined.text, /Node 3 at .*\[y\/N\].*cancelled/s)
  assert.match((await command(dir(1), 'cluster status --json')).text, /"node":3/)

  t.after(closeAll)
  const { socket, query } = await Guest.create(nodes[2].url, { reconnection: false })
  // The player moves, as behind a load balancer.
  socket.once('disconnect', () => {
    const moved = open(nodes[0].url, query)
    t.after(() => moved.close())
  })
  // A change whose outcome is unknown may be repeated.
  await until('the removal', async () => (await onTerminal(dir(1), 'cluster remove 3', 'y')).code === 0)
  await until('the handover', () => !socket.connected)
  await nodes[2].logged(/was removed from the cluster/)
  assert.match(nodes[2].log, /handing over the players.*was removed from the cluster/s)

  const stopping = await onTerminal(dir(1), 'drain', 'n')
  assert.equal(stopping.code, 1, stopping.text)
  assert.match(stopping.text, /not a quorum.*\[y\/N\]/s)
  await Promise.all(nodes.map(node => node.stop('SIGKILL')))
  const recovery = await onTerminal(dir(1), 'cluster recover --lose-the-others', 'n')
  assert.match(recovery.text, /\[y\/N\].*cancelled/s)
})

test('a terminal is asked before an erasure', OPTIONS, async () => {
  const dir = directory()
  const server = dev({}, dir)
  const { playerId } = await createGuest((await server.ready()).http)
  const erase = `player erase --id -- ${playerId}`
  assert.match((await onTerminal(dir, erase, 'n')).text, /erased permanently.*\[y\/N\].*cancelled/s)
  const erased = await onTerminal(dir, erase, 'y')
  assert.equal(erased.code, 0, erased.text)
})

test('a backup on a full disk fails with that reason, and the node keeps running', OPTIONS, async () => {
  const [dir, work] = [directory(), directory({ control: 'ok' })]
  const library = join(work, 'disk.so')
  execFileSync('cc', ['-shared', '-fPIC', '-o', library, join(SOURCES, 'tests/faults/disk.c'), '-ldl'])
  const setDisk = (/** @type {string} */ condition) => {
    writeFileSync(join(work, 'new'), condition)
    renameSync(join(work, 'new'), join(work, 'control'))
  }
  // The Raft log is left out, because it allocates its space in advance.
  const server = dev({ LD_PRELOAD: library, DISK_DIR: join(dir, 'snapshots'), DISK_CONTROL: join(work, 'control') }, dir)
  const { http } = await server.ready()
  setDisk('enospc')
  const backup = `backup --to ${join(work, 'backup')}`
  assert.match((await command(dir, backup)).text, /No space left on device.*BACKUP_FAILED/)
  assert.ok(!existsSync(join(work, 'backup')))
  await createGuest(http)
  setDisk('ok')
  const again = await command(dir, backup)
  assert.equal(again.code, 0, again.text)
})

test('no log field is written in debug form', () => {
  const found = []
  for (const top of ['src', 'crates', 'platform/src', 'raft/src', 'storage/src', 'rules/src']) {
    for (const name of readdirSync(join(SOURCES, top), { recursive: true }).filter(name => name.endsWith('.rs'))) {
      const source = readFileSync(join(SOURCES, top, name), 'utf8')
      for (const [call] of source.matchAll(/\b(error|warn|info|debug|trace|log_limited|\w*span)!\((?:[^()"]|"(?:[^"\\]|\\.)*"|\([^()]*\))*/gs)) {
        if (/[(,;=]\s*\?\w|:#?\?\}/.test(call)) found.push(`${top}/${name}: ${call}`)
      }
    }
  }
  assert.deepEqual(found, [])
})
