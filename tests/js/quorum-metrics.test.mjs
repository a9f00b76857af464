// The metrics on which the alerts about the majority depend. `make alerts` tests the alerts themselves.

import { test } from 'node:test'

import { PATIENT, startCluster } from './server.mjs'
import { eventually } from './wait.mjs'

/**
 * @param {import('./server.mjs').Node} node
 * @param {RegExp} pattern
 */
const exports = async (node, pattern) => pattern.test(await node.metrics())

test('a leader reports a dead voter, and no leader once it has lost the majority', async t => {
  const { nodes, stop } = await startCluster({ ...PATIENT, NODE_GONE_AFTER_MS: '1500' })
  t.after(stop)
  const leader = await eventually('a leader', async () => {
    for (const node of nodes) if (await exports(node, /^serverv2_raft_is_leader\S* 1$/m)) return node
  })
  const [first, second] = nodes.filter(node => node !== leader)
  await first.kill()
  const dead = new RegExp(`^serverv2_raft_member_live\\S*node_id="${first.env.NODE_ID}",role="voter"\\S* 0$`, 'm')
  await eventually('the voter to be dead', () => exports(leader, dead))
  await second.kill()
  await eventually('no leader', () => exports(leader, /^serverv2_raft_is_leader\S* 0$[\s\S]*^serverv2_raft_has_leader\S* 0$/m))
})
