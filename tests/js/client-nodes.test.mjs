// The npm client's requests to the REST API go on to another node.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { createGuest, ruleSets } from '../../web/client/client.js'
import { freePorts } from './programs.mjs'
import { startServer } from './server.mjs'

test('a request goes past a dead node, and says so if there is no other', async t => {
  const [{ url, stop }, [port]] = await Promise.all([startServer(), freePorts(1)])
  t.after(stop)
  const dead = `http://127.0.0.1:${port}`
  const fetched = t.mock.method(globalThis, 'fetch')
  assert.equal((await createGuest([dead, url], 'Ann')).name, 'Ann')
  assert.deepEqual(fetched.mock.calls.map(it => new URL(it.arguments[0]).origin), [dead, url, url])
  await assert.rejects(ruleSets(dead), { code: 'UNREACHABLE' })
  await assert.rejects(createGuest([url, dead], 'a'.repeat(31)), { code: 'VALIDATION_ERROR' })
})
