// Runs the commands of docs/migrate.md. Only hosts, ports, directories and the number of test battles are changed.

import assert from 'node:assert/strict'
import { cpSync, symlinkSync } from 'node:fs'
import { test } from 'node:test'

import { startBalancer } from './balancer.mjs'
import { blocks, replace, section } from './deploy/manual.mjs'
import { begin, closeAll, twoPlayers } from './player.mjs'
import { freePorts, launch, temporary } from './programs.mjs'
import { PATIENT } from './server.mjs'
import { startPostgres, startRelay } from './services.mjs'
import { eventually } from './wait.mjs'

const PAGE = 'migrate.md'

test('the migration guide leads to a battle on three nodes behind HAProxy', async t => {
  const [dir, [port, peerPort, agent], database, relay] = await Promise.all([temporary(), freePorts(3), startPostgres({ isEmpty: true }), startRelay()])
  const programs = [database.server, relay.server]
  t.after(closeAll)
  t.after(() => Promise.all(programs.map(program => program.stop())))
  symlinkSync(process.env.SERVERV2_BIN, `${dir}/serverv2`)
  cpSync(new URL('../../examples/pets', import.meta.url), `${dir}/DIR`, { recursive: true })
  const secrets = { JWT_SECRET: 'a secret for tokens', CLUSTER_SECRET: 'a secret of all the nodes' }

  /** @param {number} id The host. @param {string} commands */
  function startOn(id, commands) {
    const host = `127.0.0.${id}`
    const addresses = { BIND_HOST: host, PEER_BIND: `${host}:${peerPort}`, AGENT_BIND: `${host}:${agent}` }
    const env = { ...PATIENT, ...database.env, ...relay.env, ...secrets, ...addresses, PATH: `${dir}:${process.env.PATH}` }
    const local = { game: '127.0.0.', 18202: peerPort, 8202: port, '/var/lib/serverv2': `data-${id}`, 'serverv2 run': 'exec serverv2 run' }
    const script = commands.replace(new RegExp(Object.keys(local).join('|'), 'g'), found => local[found])
    programs.push(launch(['sh', '-ec', script], { env, cwd: dir }))
    return programs.at(-1)
  }
  /** @param {string} commands */
  async function runOnFirst(commands) {
    const shell = startOn(1, commands)
    assert.equal(await shell.ended, 0, shell.tail)
    return true
  }

  await runOnFirst(blocks('2. Copy the settings', PAGE)[0])
  await eventually('the test email', () => relay.mails().length === 1)
  await runOnFirst(replace(/serverv2 rules test[^`]+/.exec(section('3. Package your engine', PAGE))[0], '--seconds 240', '--battles 2 --seed 1'))
  const first = startOn(1, blocks('4. Try one node alongside the Node server', PAGE)[0])
  assert.ok(await first.line('READY '), first.tail)
  for (const id of [2, 3]) {
    const [start, add] = blocks('5. Grow to three nodes', PAGE).map(block => block.replace(/(?<=game|[= ])2\b/g, id))
    const node = startOn(id, start)
    // The new node may not be listening yet.
    await eventually(`node ${id} to be added`, () => runOnFirst(add))
    assert.ok(await node.line('READY '), node.tail)
  }
  const balancer = await startBalancer([1, 2, 3].map(id => ({ url: `http://127.0.0.${id}:${port}`, agent })))
  programs.push(balancer)
  const pair = await begin(await twoPlayers([balancer.url], { transports: ['polling'], reconnection: false }))
  await Promise.all(pair.map(player => player.play(1)))
  await Promise.all(pair.map(player => player.hears('TURN_START')))
})
