// A small, real file system for a node's data directory.

import { spawnSync } from 'node:child_process'
import { rmSync, statfsSync } from 'node:fs'
import { join } from 'node:path'

import { launch, run, temporary } from './programs.mjs'

export const MIB = 1024 * 1024
/** A mount in a namespace needs no root, and ends with its process. */
const NAMESPACE = ['--mount', ...(process.getuid() === 0 ? [] : ['--map-root-user'])]

/** The reason to skip a test that needs a volume, if there is one. */
export const withoutVolumes = () => spawnSync('unshare', [...NAMESPACE, 'true']).status !== 0 && 'needs the right to create a mount namespace'

/** Mounts 480 MiB, of which a node reserves 64. */
export async function smallVolume() {
  const point = temporary()
  const holder = launch(['unshare', ...NAMESPACE, 'sh', '-c', 'mount -t tmpfs -o size=480m none "$0" && echo mounted && exec cat', point])
  if ((await holder.line('mounted')) === undefined) throw new Error(`cannot mount a volume: ${holder.tail}`)
  const path = `/proc/${holder.pid}/root${point}`
  let files = 0
  return {
    path,
    close: () => holder.stop(),
    /** Adds a file that leaves this much space. @param {number} mib */
    leave(mib) {
      const { bavail, bsize } = statfsSync(path)
      return run('fallocate', ['-l', String(bavail * bsize - mib * MIB), join(path, `other-${files++}`)])
    },
    /** Removes those files. */
    free() {
      while (files > 0) rmSync(join(path, `other-${--files}`))
    },
  }
}
