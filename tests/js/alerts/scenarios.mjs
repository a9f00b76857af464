// The scenarios of `make alerts`. watch.test.mjs fails if an alert has none.

import { FAULTS } from './faults.mjs'
import { HEALTHY } from './healthy.mjs'

/**
 * After `run`, every alert must clear. Exactly those in `fires` must have fired, apart from those in `mayFire`.
 * @typedef {object} Scenario
 * @property {string} name
 * @property {string[]} fires
 * @property {string[]} [mayFire] true consequences of the fault, whose timing is not certain
 * @property {(cluster: import('./cluster.mjs').Cluster) => Promise<void>} run
 */

/** @type {Scenario[]} */
export const SCENARIOS = [...HEALTHY, ...FAULTS]
