// A real Prometheus with the configuration and rules of docs/watch, with shorter durations.

import assert from 'node:assert/strict'
import { readFile, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'

import { dump, load } from 'js-yaml'

import { freePorts, launch } from '../programs.mjs'
import { eventually } from '../wait.mjs'

const SECONDS = { s: 1, m: 60, h: 3_600, d: 86_400 }
/** No scenario waits longer than this for a `for` or a window. */
const DURATION_MAX_S = 90

/** @param {string} name */
export const readWatchFile = name => readFile(new URL(`../../../docs/watch/${name}`, import.meta.url), 'utf8')

/**
 * Divides each `for`, window and offset by `speed`. The windows of `last_over_time` stay, because nothing waits for them.
 * @param {{ alert: string, expr: string, for?: string }} rule
 * @param {number} speed
 * @param {[string, string]} [threshold] a part of the expression, and its replacement
 */
function shorten(rule, speed, threshold) {
  const scale = text => `${Math.min(Math.ceil((Number.parseInt(text, 10) * SECONDS[text.at(-1)]) / speed), DURATION_MAX_S)}s`
  let expr = rule.expr.replace(/(?<!last_over_time\([^()]*)(?<=\[|offset )\d+[smhd]/g, scale)
  if (threshold) {
    assert.ok(expr.includes(threshold[0]), `${rule.alert} no longer contains "${threshold[0]}"`)
    expr = expr.replace(...threshold)
  }
  return { ...rule, expr, ...(rule.for && { for: scale(rule.for) }) }
}

export class Prometheus {
  /**
   * @param {import('./cluster.mjs').Cluster} cluster
   * @param {string[]} targets
   * @param {{ speed?: number, thresholds?: Record<string, [string, string]>, scheme?: string }} options
   */
  static async start(cluster, targets, { speed = 10, thresholds = {}, scheme = 'http' }) {
    const it = new Prometheus()
    it.dir = cluster.dir
    it.address = `127.0.0.1:${(await freePorts(1))[0]}`
    const alerts = load(await readWatchFile('alerts.yml'))
    for (const group of alerts.groups) group.rules = group.rules.map(rule => shorten(rule, speed, thresholds[rule.alert]))
    const config = load(await readWatchFile('prometheus.yml'))
    config.global = { scrape_interval: '1s', evaluation_interval: '1s' }
    const { static_configs: _, ...job } = config.scrape_configs[0]
    config.scrape_configs = [
      { ...job, scheme, tls_config: { insecure_skip_verify: true }, file_sd_configs: [{ files: ['targets.json'] }] },
      // Another job with metrics of the same names, as in a shared Prometheus.
      { job_name: 'prometheus', static_configs: [{ targets: [it.address] }] },
    ]
    // Without rules at first: a shortened `for` could pass before the first scrape.
    await writeFile(join(it.dir, 'alerts.yml'), 'groups: []')
    await writeFile(join(it.dir, 'prometheus.yml'), dump(config))
    const server = cluster.own(launch(['prometheus', '--config.file=prometheus.yml', '--storage.tsdb.path=tsdb', `--web.listen-address=${it.address}`], { cwd: it.dir }))
    await it.scrape(targets)
    await writeFile(join(it.dir, 'alerts.yml'), dump(alerts))
    server.signal('SIGHUP')
    await eventually('the first evaluation', async () => {
      const { groups } = await it.#get('rules')
      return groups.length > 0 && groups.every(({ rules }) => rules.every(({ health }) => health === 'ok'))
    })
    return it
  }

  async #get(path) {
    const { data, error } = await (await fetch(`http://${this.address}/api/v1/${path}`)).json()
    assert.equal(error, undefined, path)
    return data
  }

  /**
   * Sets the targets, and waits until each has been scraped.
   * @param {string[]} targets
   */
  async scrape(targets) {
    await writeFile(join(this.dir, 'targets.new'), JSON.stringify([{ targets }]))
    await rename(join(this.dir, 'targets.new'), join(this.dir, 'targets.json'))
    await eventually('a scrape of each target', async () => (await this.query('up{job="serverv2"}')).length === targets.length)
  }

  /**
   * @param {string} expr
   * @returns {Promise<{ metric: Record<string, string>, value: [number, string] }[]>}
   */
  async query(expr) {
    return (await this.#get(`query?query=${encodeURIComponent(expr)}`)).result
  }

  /**
   * Waits until each alert fires.
   * @param {...string} names
   */
  async fires(...names) {
    for (const name of names) {
      await eventually(`${name} to fire`, async () => (await this.query(`ALERTS{alertname="${name}", alertstate="firing"}`)).length > 0)
    }
  }

  /** Waits until several evaluations in a row have found no alert, not even a pending one. */
  async isQuiet() {
    const since = Date.now()
    await eventually('all alerts to clear', async () => {
      const active = await this.query('last_over_time(ALERTS[4s])')
      assert.deepEqual(active.map(({ metric }) => metric.alertname), [])
      return Date.now() - since > 5_000
    })
  }

  /** Returns the names of the alerts that have fired at any time. Fails if a rule could not be evaluated. */
  async fired() {
    assert.deepEqual(await this.query('prometheus_rule_evaluation_failures_total > 0'), [])
    const found = await this.query('count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1d]))')
    return found.map(({ metric }) => metric.alertname).sort()
  }
}
