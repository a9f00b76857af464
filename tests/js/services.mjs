// Private instances of the services that a node can use. `env` has a node's settings for one.

import { execFileSync } from 'node:child_process'
import { chmod, chown, readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

import { freePorts, launch, onPath, run, temporary } from './programs.mjs'
import { devNode } from './server.mjs'
import { eventually } from './wait.mjs'

/**
 * @param {string} configuration
 * @param {...string} flags
 */
export async function startRedis(configuration = 'save ""', ...flags) {
  const [[port], cwd] = [await freePorts(1), temporary()]
  await writeFile(join(cwd, 'redis.conf'), `port ${port}\nbind 127.0.0.1\n${configuration}\n`)
  const server = launch(['redis-server', join(cwd, 'redis.conf'), ...flags], { cwd })
  await server.logged(/Ready to accept|Sentinel ID/i)
  const call = (...args) => run('redis-cli', ['-p', String(port), ...args])
  return { server, port, call, env: { REDIS_URL: `redis://127.0.0.1:${port}` } }
}

/**
 * Starts a database that has had its first start. Nodes use the role of docs/database.md, and `sql` runs as the owner.
 * @param {{ isEmpty?: boolean, syncs?: boolean }} [options] An empty one has no tables, and nodes connect as its owner.
 */
export async function startPostgres({ isEmpty = false, syncs = false } = {}) {
  const [port, data] = [String((await freePorts(1))[0]), temporary()]
  const [version] = await readdir('/usr/lib/postgresql').catch(() => [])
  const program = name => (version && !onPath('initdb') ? `/usr/lib/postgresql/${version}/bin/${name}` : name)
  // It refuses to run as root.
  const id = flag => Number(execFileSync('id', [flag, 'postgres']))
  const options = { cwd: data, ...(process.getuid() === 0 && { uid: id('-u'), gid: id('-g') }) }
  await chmod(data, 0o700)
  if (options.uid) await chown(data, options.uid, options.gid)
  await run(program('initdb'), ['--no-sync', '--encoding=UTF8', '--locale=C', '--auth=trust', '--username=owner', data], options)
  const command = [program('postgres'), '-D', data, '-p', port, '-k', '', '-h', '127.0.0.1', ...(syncs ? [] : ['-F'])]
  const server = launch(command, { ...options, endSignal: 'SIGQUIT' })
  await eventually('PostgreSQL', () => run(program('pg_isready'), ['-h', '127.0.0.1', '-p', port]))
  const envOf = user => ({ DATABASE_URL: `postgres://${user}@127.0.0.1:${port}/postgres` })
  const sql = async text => (await run(program('psql'), [envOf('owner').DATABASE_URL, '-XAtc', text])).stdout.trim()
  if (isEmpty) return { server, sql, env: envOf('owner') }
  await (await devNode(envOf('owner')).start()).kill()
  // The next cluster finds the database unused.
  await sql("delete from serverv2.requests where scope = 'epoch'")
  await sql(/```sql\n(create role[^`]+)/.exec(await readFile(new URL('../../docs/database.md', import.meta.url), 'utf8'))[1])
  return { server, sql, env: envOf('game') }
}

/** Starts the mail relay of `tests/py`. `mails` returns what it has received. */
export async function startRelay() {
  const cwd = fileURLToPath(new URL('../py/', import.meta.url))
  const server = launch([`${cwd}.venv/bin/python`, '-B', 'relay.py'], { cwd })
  const port = await server.line('PORT ')
  if (!port) throw new Error(`the mail relay did not start:\n${server.tail}`)
  const mails = () => server.stdout.split('\n').slice(1, -1).map(line => JSON.parse(line))
  return { server, mails, env: { EMAIL_PROVIDER: 'smtp', SMTP_HOST: '127.0.0.1', SMTP_PORT: port } }
}
