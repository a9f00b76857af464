// Messages name the real cause: certificates as people have them, a wrong cluster secret, a full disk, questions on a
// terminal, and the logs of an orderly shutdown. Needs `openssl`, `script` and `cc`.

import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, existsSync, mkdtempSync, readdirSync, readFileSync, realpathSync } from 'node:fs'
import { renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'node:tls'

import { io } from 'socket.io-client'

import { createGuest, freePorts } from './server.mjs'

const BINARY = process.env.SERVERV2_BIN ?? ''
const OPTIONS = { skip: !BINARY && 'needs SERVERV2_BIN' }
const SOURCES = new URL('../..', import.meta.url).pathname
const DEADLINE_MS = 120_000
const NOBODY = 65534
const root = realpathSync(mkdtempSync(join(tmpdir(), 'serverv2-messages-')))
/** @type {Set<Run>} */
const running = new Set()

after(async () => {
  await Promise.all([...running].map(run => run.stop('SIGKILL')))
  rmSync(root, { recursive: true, force: true })
})

/** A process and its output. */
class Run {
  text = ''
  hasEnded = false

  /** @param {string[]} args @param {import('node:child_process').SpawnOptions} options */
  constructor(args, { env, ...options } = {}, program = BINARY) {
    this.child = spawn(program, args, { cwd: root, env: { PATH: process.env.PATH, ...env }, ...options })
    for (const stream of [this.child.stdout, this.child.stderr]) stream.on('data', data => (this.text += data))
    running.add(this)
    this.ended = once(this.child, 'close').then(([code]) => {
      this.hasEnded = true
      running.delete(this)
      return { code, text: this.text }
    })
  }

  /** Returns the server's READY line, or `undefined` if it has exited. */
  async ready() {
    const line = () => this.text.match(/READY (\{.*\})\n/)?.[1]
    await until(() => line() || this.hasEnded, this)
    return line() && JSON.parse(line())
  }

  /** @param {NodeJS.Signals} signal */
  stop(signal = 'SIGTERM') {
    this.child.kill(signal)
    return this.ended
  }
}

/** @param {() => unknown} condition @param {{ text: string }} [about] */
async function until(condition, about) {
  for (const deadline = Date.now() + DEADLINE_MS; !(await condition()); await sleep(50)) {
    assert.ok(Date.now() < deadline, `timed out: ${condition}\n${about?.text}`)
  }
}

/** Creates a directory. @param {Record<string, string | Buffer>} files */
function directory(files = {}) {
  const dir = mkdtempSync(join(root, 'dir-'))
  for (const [name, contents] of Object.entries(files)) writeFileSync(join(dir, name), contents)
  return dir
}

/** @param {string} dir @param {string} words */
const command = (dir, words) => new Run([...words.split(' '), '--data-dir', dir]).ended

/** Runs a command on a pseudo-terminal. @param {string} dir @param {string} words @param {string} answer */
function onTerminal(dir, words, answer) {
  const args = ['--quiet', '--return', '--command', `"$BINARY" ${words}`, '/dev/null']
  const run = new Run(args, { env: { SHELL: '/bin/sh', BINARY, DATA_DIR: dir } }, 'script')
  run.child.stdin.write(`${answer}\n`)
  return run.ended
}

/** @param {Record<string, string>} env */
const dev = (env, dir = directory(), options = {}) => new Run(['dev', '--port', '0', '--data-dir', dir], { env, ...options })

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

/** @param {Run} server @param {RegExp} expected */
async function assertRefused(server, expected) {
  assert.equal(await server.ready(), undefined, `started despite ${expected}`)
  assert.match(server.text, expected)
}

test('certificates are accepted as people have them, and served in full', OPTIONS, async () => {
  const daily = issue('daily', 'middle', { days: 1 })
  const der = (/** @type {string} */ name) => openssl(`x509 -in ${name}.crt -outform DER`)
  for (const [name, dir] of Object.entries({
    reversed: tlsCerts(ca.crt + middle.crt + game.crt, game.key),
    'one file': tlsCerts(game.key + chain),
    'no line end between': tlsCerts(game.crt.trim() + middle.crt, game.key),
    'byte order marks': tlsCerts(`\ufeff${game.crt}\ufeff${middle.crt}`.replaceAll('\n', '\r\n'), Buffer.from(`\ufeff${game.key}`, 'utf16le')),
    DER: tlsCerts(Buffer.concat([der('game'), der('middle')]), openssl('pkey -in game.key -outform DER')),
    'version 1': tlsCerts(bare.crt + middle.crt, bare.key),
    'short-lived': tlsCerts(daily.crt + middle.crt, daily.key),
  })) {
    const server = dev({ TLS_CERTS: dir })
    const ready = await server.ready()
    assert.ok(ready, `${name}: ${server.text}`)
    const socket = connect({ host: '127.0.0.1', port: ready.port, ca: ca.crt, checkServerIdentity: () => undefined })
    await once(socket, 'secureConnect')
    socket.destroy()
    assert.doesNotMatch((await server.stop('SIGKILL')).text, /expires soon/, name)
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
    [{ TLS_CERTS: tlsCerts(cut, game.key) }, /fullchain.pem: line \d+: the CERTIFICATE is truncated/],
    [{ TLS_CERTS: tlsCerts(game.crt + middle.crt.slice(3), game.key) }, /fullchain.pem: line \d+ is part of a damaged/],
    [{ TLS_CERTS: tlsCerts(archive, game.key) }, /fullchain.pem: it is a PKCS#12 archive/],
    [{ TLS_CERTS: tlsCerts(game.key, chain) }, /fullchain.pem: contains no certificate: it starts with BEGIN PRIVATE KEY/],
    [{ TLS_CERTS: tlsCerts(chain, encrypted('pkey')) }, /privkey.pem: the key is encrypted/],
    [{ TLS_CERTS: tlsCerts(chain, encrypted('ec')) }, /privkey.pem: the key is encrypted/],
    [{ TLS_CERTS: tlsCerts(chain, bare.key) }, /privkey.pem: the key does not match/],
    [{ TLS_CERTS: tlsCerts(wide.crt, wide.key) }, /privkey.pem: the curve P-521 is not supported/],
    [{ TLS_CERTS: join(root, 'game.crt') }, /game.crt: it is a file/],
    [{ ...mail, SMTP_CA_FILE: join(tlsCerts(cut), 'fullchain.pem') }, /SMTP_CA_FILE .*fullchain.pem: line \d+: .* truncated/],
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
  assert.ok(await server.ready(), server.text)
  await until(() => /SSL_CERT_FILE .*cas.pem: only 1 of its 2/.test(server.text), server)
  await server.stop('SIGKILL')
})

/** Starts the first `count` of three nodes in the subdirectories of one directory. @param {Record<string, string>} env */
async function cluster(env = {}, count = 3) {
  const [ports, parent] = [await freePorts(3), directory()]
  const dir = (/** @type {number} */ id) => join(parent, `node-${id}`)
  const start = (/** @type {number} */ id, other = {}) =>
    new Run(['run', '--port', '0', '--data-dir', dir(id)], {
      env: {
        NODE_ID: String(id),
        PEERS: ports.map((port, at) => `${at + 1}=127.0.0.1:${port}`).join(','),
        PEER_BIND: `127.0.0.1:${ports[id - 1]}`,
        BIND_HOST: '127.0.0.1',
        JWT_SECRET: 'a secret for tokens',
        CLUSTER_SECRET: 'a secret of three nodes',
        LOG_FORMAT: 'pretty',
        DRAIN_NOTICE: '0',
        // A slow host must not get a node marked dead.
        NODE_GONE_AFTER_MS: '600000',
        ...env,
        ...other,
      },
    })
  return { parent, dir, start, nodes: [1, 2, 3].slice(0, count).map(id => start(id)) }
}

/** @param {Run[]} nodes */
async function allReady(nodes) {
  const lines = await Promise.all(nodes.map(node => node.ready()))
  assert.ok(lines.every(Boolean), nodes.map(node => node.text).join('\n'))
  return lines
}

test('a wrong cluster secret comes first, and an orderly shutdown logs no error', OPTIONS, async () => {
  const { nodes, dir, start } = await cluster()
  await allReady(nodes)
  await nodes[2].stop()
  const wrong = start(3, { CLUSTER_SECRET: 'the secret of another cluster' })
  const status = { text: '' }
  await until(async () => {
    Object.assign(status, await command(dir(3), 'cluster status'))
    return status.text.match(/wrong cluster secret/g)?.length === 2
  }, status)
  assert.match(status.text, /^node 3 is waiting: .*wrong cluster secret/)
  assert.doesNotMatch(status.text, /no leader/)
  for (const { code, text } of await Promise.all([wrong, ...nodes].map(node => node.stop()))) {
    assert.equal(code, 0, text)
    assert.doesNotMatch(text, / ERROR |=(Some\(|None\b|[[{]|\w+ \{)/)
  }
})

test('a terminal is asked before a removal, and a live node hands over its players first', OPTIONS, async t => {
  const { nodes, dir, parent } = await cluster({ DRAIN_PERIOD: '20' })
  const urls = (await allReady(nodes)).map(line => line.http)
  // Any member answers, except for commands about one node.
  await until(async () => (await command(parent, 'cluster status')).code === 0, nodes[0])
  assert.match((await command(parent, 'drain')).text, /--data-dir .*node-1/)
  const declined = await onTerminal(dir(1), 'cluster remove 3', '')
  assert.equal(declined.code, 1, declined.text)
  assert.match(declined.text, /Node 3 at .*\[y\/N\].*cancelled/s)
  assert.match((await command(dir(1), 'cluster status --json')).text, /"node":3/)

  const guest = await createGuest(urls[2])
  const open = (/** @type {string} */ url) => {
    const socket = io(url, { auth: { token: guest.auth?.accessToken }, query: { playerId: guest.playerId, sessionId: 'moving' }, transports: ['websocket'] })
    t.after(() => socket.close())
    return socket
  }
  const socket = open(urls[2])
  await until(() => socket.connected)
  // The player moves, as behind a load balancer.
  socket.io.reconnection(false)
  socket.once('disconnect', () => open(urls[0]))
  // A change whose outcome is unknown may be repeated.
  await until(async () => (await onTerminal(dir(1), 'cluster remove 3', 'y')).code === 0, nodes[0])
  await until(() => !socket.connected && nodes[2].text.includes('was removed from the cluster'), nodes[2])
  assert.match(nodes[2].text, /handing over the players.*was removed from the cluster/s)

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
  await server.stop('SIGKILL')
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
  await server.stop('SIGKILL')
})

test('no log field is written in debug form', () => {
  const found = []
  for (const top of ['src', 'crates', 'raft/src', 'storage/src', 'rules/src']) {
    for (const name of readdirSync(join(SOURCES, top), { recursive: true }).filter(name => name.endsWith('.rs'))) {
      const source = readFileSync(join(SOURCES, top, name), 'utf8')
      for (const [call] of source.matchAll(/\b(error|warn|info|debug|trace|log_limited|\w*span)!\((?:[^()"]|"(?:[^"\\]|\\.)*"|\([^()]*\))*/gs)) {
        if (/[(,;=]\s*\?\w|:#?\?\}/.test(call)) found.push(`${top}/${name}: ${call}`)
      }
    }
  }
  assert.deepEqual(found, [])
})
