// Measures how capacity grows with the nodes, and what a scripted move costs. `docs/scaling.md` explains each part and
// option. Linux only.
//
//   make scaling SCALING="…"
//   SERVERV2_BIN=… node tests/bench/scaling.mjs [PART]… [--OPTION=VALUE]…

import { writeFileSync } from 'node:fs'
import { constants } from 'node:os'

import { availability } from './scaling/availability.mjs'
import { capacity } from './scaling/capacity.mjs'
import { counts } from './scaling/counts.mjs'
import { failover } from './scaling/failover.mjs'
import { flood } from './scaling/flood.mjs'
import { light } from './scaling/light.mjs'
import { commandLine } from './scaling/options.mjs'
import { pack } from './scaling/pack.mjs'
import { plot } from './scaling/plot.mjs'
import { pressure } from './scaling/pressure.mjs'

const USUAL_PARTS = { capacity, counts, light, failover, pack, pressure, flood }
const PARTS = { ...USUAL_PARTS, availability }
const PLOTTED = ['capacity', 'pressure']

// By default a signal skips the exit handlers, which end the nodes and remove their cgroups.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(128 + constants.signals[signal]))

const { parts, options } = commandLine(Object.keys(PARTS), Object.keys(USUAL_PARTS))
if (options.plot && !PLOTTED.every(it => parts.includes(it))) throw new Error(`--plot needs the parts ${PLOTTED.join(' and ')}`)
const results = {}
for (const name of parts) {
  const began = performance.now()
  try {
    results[name] = await PARTS[name](options)
    console.log(`${name} took ${((performance.now() - began) / 1_000).toFixed(0)} s\n`)
  } catch (error) {
    console.error(`${name} failed: ${error.stack}\n`)
    process.exitCode = 1
  }
}
if (options.plot && PLOTTED.every(it => results[it])) writeFileSync(options.plot, plot(results))
// A part that has failed may have left requests that wait for their deadlines.
process.exit()
