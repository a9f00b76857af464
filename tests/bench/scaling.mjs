// Measures how capacity grows with the nodes, and what a scripted move costs. `docs/scaling.md` explains each part and
// option. Linux only.
//
//   make scaling SCALING="…"
//   SERVERV2_BIN=… node tests/bench/scaling.mjs [capacity] [counts] [light] [failover] [pack] [pressure] [flood] [--OPTION=VALUE]…

import { constants } from 'node:os'

import { capacity } from './scaling/capacity.mjs'
import { counts } from './scaling/counts.mjs'
import { failover } from './scaling/failover.mjs'
import { flood } from './scaling/flood.mjs'
import { light } from './scaling/light.mjs'
import { commandLine } from './scaling/options.mjs'
import { pack } from './scaling/pack.mjs'
import { pressure } from './scaling/pressure.mjs'

const PARTS = { capacity, counts, light, failover, pack, pressure, flood }

// By default a signal skips the exit handlers, which end the nodes and remove their cgroups.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(128 + constants.signals[signal]))

const { parts, options } = commandLine(Object.keys(PARTS))
for (const name of parts) {
  const began = performance.now()
  try {
    await PARTS[name](options)
    console.log(`${name} took ${((performance.now() - began) / 1_000).toFixed(0)} s\n`)
  } catch (error) {
    console.error(`${name} failed: ${error.stack}\n`)
    process.exitCode = 1
  }
}
// A part that has failed may have left requests that wait for their deadlines.
process.exit()
