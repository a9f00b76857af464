// What docs/watch gives to Prometheus and Grafana: it is valid, it asks for nothing that the server doesn't say, and
// whoever is woken by an alert finds it explained. No server is needed.

import assert from 'node:assert/strict'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'

import { load } from 'js-yaml'

import { SCENARIOS } from './alerts/scenarios.mjs'
import { run, temporary } from './programs.mjs'

const root = new URL('../../', import.meta.url)
const read = path => readFile(new URL(path, root), 'utf8')
const promtool = (...args) => run('promtool', args, { cwd: fileURLToPath(root) })

const rules = load(await read('docs/watch/alerts.yml')).groups.flatMap(group => group.rules)
const board = JSON.parse(await read('docs/watch/dashboards/serverv2.json'))
const asked = [
  ...board.panels.flatMap(({ title, targets = [] }) => targets.map(({ expr }) => ({ title, expr }))),
  ...board.annotations.list.map(({ name, expr }) => ({ title: name, expr })),
]

const TRIALS = ['docs/watch/alerts.test.yml', 'docs/watch/alerts.days.test.yml']
const KEYWORDS = ['and', 'or', 'unless', 'offset', 'bool']
/** Prometheus makes these itself. */
const ITS_OWN = ['up', 'ALERTS']

/** The metrics in an expression: words that are no function, keyword, label or text. */
function metricsIn(expr) {
  const bare = expr
    .replace(/"[^"]*"/g, '')
    .replace(/\{[^}]*\}|\[[^\]]*\]/g, ' ')
    .replace(/\b(by|without|on|ignoring|group_left|group_right)\s*\([^)]*\)/g, ' ')
  const words = [...bare.matchAll(/\b[a-z_][\w:]*\b(?!\s*\()/gi)].map(([word]) => word)
  return words.filter(word => !KEYWORDS.includes(word))
}

/** All that the server says: a test of its own compares that page with its code. */
async function exported() {
  const rows = (await read('docs/metrics.md')).matchAll(/^\| `(\w+)` \| (gauge|counter|histogram) \|/gm)
  const names = [...rows].flatMap(([, name, kind]) =>
    kind === 'histogram' ? ['_bucket', '_sum', '_count'].map(end => name + end) : [name],
  )
  assert.ok(names.length > 60, 'the tables are where this test looks for them')
  return new Set([...names, ...ITS_OWN])
}

test('Prometheus takes its configuration and the rules', () => promtool('check', 'config', 'docs/watch/prometheus.yml'))

test('no metric repeats the suffix that a counter gets', async () => assert.doesNotMatch(await read('docs/metrics.md'), /_total_total/))

test('alerts fire when they should', () => promtool('test', 'rules', ...TRIALS))

test('Prometheus understands what the board asks', async () => {
  const file = join(temporary(), 'board.yml')
  // Grafana puts the width of a rate in.
  const questions = asked.map(({ expr }, at) => ({ record: `question:${at}`, expr: expr.replaceAll('$__rate_interval', '1m') }))
  await writeFile(file, JSON.stringify({ groups: [{ name: 'board', rules: questions }] }))
  await promtool('check', 'rules', file)
})

test('alerts and board ask only for what the server says', async () => {
  const known = await exported()
  for (const { title, expr } of [...rules.map(({ alert, expr }) => ({ title: alert, expr })), ...asked]) {
    const metrics = metricsIn(expr)
    assert.ok(metrics.length > 0, `${title}: no metric in ${expr}`)
    assert.deepEqual(metrics.filter(name => !known.has(name)), [], title)
  }
})

test('alerts and board select our job only', () => {
  for (const { title, expr } of [...rules.map(({ alert, expr }) => ({ title: alert, expr })), ...asked]) {
    assert.deepEqual(metricsIn(expr.replace(/\w+\{job="serverv2"[^}]*\}/g, '0')), [], title)
  }
  for (const { alert, labels } of rules) assert.equal(labels.job, 'serverv2', `the board must list ${alert}`)
})

test('`make alerts` produces the cause of each alert', () => {
  const covered = new Set(SCENARIOS.flatMap(({ fires }) => fires))
  assert.deepEqual([...covered].sort(), rules.map(({ alert }) => alert).sort())
})

test('each alert is tried and explained', async () => {
  const page = await read('docs/troubleshooting.md')
  const fired = (await Promise.all(TRIALS.map(read)))
    .flatMap(text => load(text).tests)
    .flatMap(({ promql_expr_test: questions }) => questions)
    .filter(({ exp_samples: samples }) => samples)
    .map(({ expr }) => /alertname="(\w+)"/.exec(expr)[1])
  for (const { alert, labels, annotations } of rules) {
    const mark = alert.toLowerCase()
    assert.ok(page.includes(`\n| <a id="${mark}"></a>\`${alert}\` |`), `docs/troubleshooting.md has no row for ${alert}`)
    assert.equal(annotations.look, `docs/troubleshooting.md#${mark}`)
    assert.ok(annotations.summary && annotations.description, `${alert} says what it is about`)
    assert.ok(['page', 'ticket'].includes(labels.severity), `${alert} says whom it wakes`)
    assert.ok(fired.includes(alert), `docs/watch/alerts.test.yml never makes ${alert} fire`)
  }
})

test('all nodes of the compose file are asked', async () => {
  const { services } = load(await read('docker-compose.yml'))
  const { scrape_configs: jobs } = load(await read('docs/watch/prometheus.yml'))
  const games = Object.keys(services).filter(name => name.startsWith('game'))
  assert.deepEqual(jobs[0].static_configs[0].targets, games.map(name => `${name}:8102`))
})
