// Limits the CPU time of nodes. Each gets a new cgroup, which is removed at exit. No existing cgroup is changed.

import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

import { children } from '../../js/programs.mjs'

/** With a short period, a node resembles a slow machine rather than one that stalls. */
const PERIOD_US = 20_000
/** The kernel refuses a smaller quota. */
const QUOTA_MIN_US = 1_000
const [REMOVE_DEADLINE_MS, REMOVE_POLL_MS] = [15_000, 50]

/** @type {string[]} */
const groups = []

// The handler of `programs.mjs` has run by now, and has killed the nodes. Rules processes exit soon after their node.
process.once('exit', () => {
  const deadline = performance.now() + REMOVE_DEADLINE_MS
  while (groups.length > 0) {
    try {
      rmdirSync(groups[0])
      groups.shift()
    } catch (error) {
      if (performance.now() > deadline) console.error(`cannot remove the cgroup ${groups.shift()}: ${error.code}`)
      else Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, REMOVE_POLL_MS)
    }
  }
})

/** Returns the directory of this process's cgroup for the CPU controller. */
function ownCgroup() {
  const rows = (/** @type {string} */ path, /** @type {string} */ separator) => readFileSync(path, 'utf8').trim().split('\n').map(it => it.split(separator))
  const hasCpu = (/** @type {string} */ list) => list.split(',').includes('cpu')
  const mounts = rows('/proc/mounts', ' ')
  const v1 = mounts.find(([, , type, flags]) => type === 'cgroup' && hasCpu(flags))
  const mount = v1 ?? mounts.find(([, , type]) => type === 'cgroup2')
  if (!mount) throw new Error('no cgroup file system is mounted')
  const [, , path] = rows('/proc/self/cgroup', ':').find(([id, controllers]) => (v1 ? hasCpu(controllers) : id === '0'))
  return join(mount[1], path)
}

/**
 * Creates a cgroup with a quota, and returns its directory.
 * @param {number} cores @param {string} [parent] By default, this process's cgroup.
 */
export function createAllowance(cores, parent) {
  const period = Math.max(PERIOD_US, Math.ceil(QUOTA_MIN_US / cores))
  const quota = Math.round(cores * period)
  try {
    const group = join(parent ?? ownCgroup(), `serverv2-scaling-${process.pid}-${groups.length}`)
    mkdirSync(group)
    groups.push(group)
    const isV1 = existsSync(`${group}/cpu.cfs_quota_us`)
    if (!isV1 && !existsSync(`${group}/cpu.max`)) throw new Error(`${group} has no CPU controller`)
    const files = isV1 ? { 'cpu.cfs_period_us': period, 'cpu.cfs_quota_us': quota } : { 'cpu.max': `${quota} ${period}` }
    for (const [name, value] of Object.entries(files)) writeFileSync(join(group, name), String(value))
    return group
  } catch (error) {
    throw new Error(`cannot give each node a CPU allowance: ${error.message}.
Run as root. With cgroup v2, also pass --cgroup=DIR, a cgroup whose cgroup.subtree_control lists "cpu". The other parts need neither.`)
  }
}

/** Moves a node and its rules processes into a cgroup. Later processes inherit it. @param {{ pid: number }} node @param {string} group */
export function confine(node, group) {
  const move = (/** @type {{ pid: number }} */ { pid }) => writeFileSync(`${group}/cgroup.procs`, String(pid))
  move(node)
  children(node.pid).forEach(move)
}
