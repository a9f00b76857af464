// Tries a served game before a deployment. trial-play.js plays it in a worker, because a move may never return.

/** @import { Finding } from './trial-play.js' */

import { once } from 'node:events'
import { SourceMap } from 'node:module'
import { dirname, relative, resolve } from 'node:path'
import { Worker } from 'node:worker_threads'

import { OWN_DIR } from './bundler.js'

/** The CPU time that all games of a deployment share, and the least that each gets. */
const CPU_MS = 2_000
const CPU_MS_MIN = 400
/** A trial that takes this many times its CPU time is stopped. */
const PATIENCE = 10
const HEAP_MB = 1_024

/**
 * Returns what random play finds, each with its place in the source.
 * @param {{ name: string, place: string, result: import('esbuild').BuildResult, outfile: string, calls: object, minor: number }} built
 * @param {number} games How many the deployment has.
 * @returns {Promise<{ isError: boolean, text: string }[]>}
 */
export async function trialOf({ name, place, result, outfile, calls, minor }, games) {
  const [code, map] = [outfile, `${outfile}.map`].map(path => String(result.outputFiles?.find(it => it.path === path)?.text))
  const cpuMs = Math.max(CPU_MS / games, CPU_MS_MIN)
  const worker = new Worker(new URL('trial-play.js', import.meta.url), {
    workerData: { code, cpuMs, calls: Object.keys(calls), minor },
    resourceLimits: { maxOldGenerationSizeMb: HEAP_MB },
    execArgv: [],
  })
  /** @type {Finding[]} */
  const findings = []
  worker.on('message', it => findings.push(it))
  try {
    await once(worker, 'exit', { signal: AbortSignal.timeout(PATIENCE * Math.max(cpuMs, CPU_MS)) })
  } catch (error) {
    const { name: kind, message } = /** @type {Error} */ (error)
    findings.push({
      isError: false,
      text: `random play has stopped early: ${kind === 'AbortError' ? 'a move does not return, or this computer is busy' : message}`,
      at: [],
    })
    await worker.terminate()
  }
  const sources = new SourceMap(JSON.parse(map))
  /** @param {[number, number]} position */
  function placesOf([line, column]) {
    const { originalSource, originalLine } = /** @type {import('node:module').SourceMapping} */ (sources.findEntry(line, column))
    const file = originalSource && resolve(dirname(outfile), originalSource.replace(/\?game$/, ''))
    return file && !file.includes('node_modules') && dirname(file) !== OWN_DIR ? [`${relative('.', file)}:${originalLine + 1}`] : []
  }
  return findings.map(({ isError, text, at }) => ({ isError, text: `${at.flatMap(placesOf)[0] ?? place}: ${name}: ${text}` }))
}
