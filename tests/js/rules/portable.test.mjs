// An author's commands with the fallbacks that systems other than Linux use (platform). Needs a debug build.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'

import { closeAll } from '../player.mjs'
import { children, temporary } from '../programs.mjs'
import { devNode, Node, OWN_ENGINE, serverv2, writeFiles } from '../server.mjs'
import { until } from '../wait.mjs'
import { lettersPack, meet, writers } from './letters.mjs'

const PORTABLE = { SERVERV2_PORTABLE: '1' }
Object.assign(process.env, PORTABLE)

/** Writes a pack whose only move runs this code. @param {string} code @param {string} [engine] */
const packWith = (code, engine, onLoad = '') =>
  writeFiles({
    'pack.json': JSON.stringify({ id: 'faulty', version: '1.0.0', rules: 'rules.js', engine }),
    'rules.js': `${onLoad}\nexport default { start: () => ({}), choices: () => [1], choose() { ${code} }, end: () => null }`,
  })

/** Returns the CPU ticks of a process, or nothing once it has exited. @param {number} pid */
function ticks(pid) {
  try {
    const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').at(-1).split(' ')
    return fields[0] === 'Z' ? undefined : Number(fields[11])
  } catch {}
}

test('dev plays scripted rules, and takes commands in a directory with a long path', async t => {
  const node = await devNode({ ...PORTABLE, PACKS_DIR: lettersPack(), DRAIN_NOTICE: '0' }, join(temporary(), 'x'.repeat(120))).start()
  t.after(() => Promise.all([closeAll(), node.kill()]))
  const [ann, bob] = await writers(node, node)
  await meet([ann, bob])
  await ann.choose('one')
  await bob.sees('one')
  const metrics = await node.metrics()
  assert.match(metrics, /^process_max_fds\b/m)
  assert.doesNotMatch(metrics, /^process_(open_fds|resident_memory_bytes)\b/m)
  await closeAll()
  await node.cli('drain', '--yes')
  assert.equal(await node.ended, 0)
})

test('the demo runs', () => serverv2('demo'))

test('a new game passes rules test', async () => {
  const dir = join(temporary(), 'game')
  await serverv2('rules', 'new', dir)
  await serverv2('rules', 'test', dir, '--battles', '2', '--seed', '1', '--compare-engines')
})

test('rules test reports an endless loop and a lack of memory', async () => {
  const fails = (pack, stdout) => assert.rejects(serverv2('rules', 'test', pack, '--battles', '1', '--seed', '1'), { code: 1, stdout })
  for (const engine of [undefined, OWN_ENGINE]) await fails(packWith('for (;;);', engine), /more than \d+ ms/)
  await fails(packWith('new ArrayBuffer(600 << 20)'), /out of memory/)
})

test('an endless loop in Node.js ends with its parent', async () => {
  const parent = new Node(['rules', 'test', packWith('', OWN_ENGINE, 'for (;;);')], PORTABLE).launch()
  const { pid } = await until('the loop', () => children(parent.pid).find(it => ticks(it.pid) > 100))
  await parent.kill()
  await until('its end', () => ticks(pid) === undefined).finally(() => ticks(pid) && process.kill(pid, 'SIGKILL'))
})
