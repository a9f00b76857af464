// Finds the server's binary.

import { spawnSync } from 'node:child_process'
import { accessSync, closeSync, constants, openSync, readSync } from 'node:fs'
import { createRequire } from 'node:module'
import { delimiter, isAbsolute, join } from 'node:path'

const require = createRequire(import.meta.url)
const { version } = require('./package.json')
const PLATFORM = `${process.platform}-${process.arch}`
/** The platforms for which `make package` can build. */
const PLATFORMS = ['linux-x64', 'linux-arm64']

/** Returns the path of the binary in this platform's package, or else of one on the `PATH`. Exits if there is none. */
export function findBinary() {
  const binary = inPackage() ?? onPath()
  if (binary) return binary
  console.error(`serverv2: ${advice()}`)
  process.exit(1)
}

function inPackage() {
  try {
    return require.resolve(`serverv2-${PLATFORM}/serverv2`)
  } catch {
    return undefined
  }
}

function onPath() {
  const dirs = (process.env.PATH ?? '').split(delimiter).filter(isAbsolute)
  const binary = dirs.map(dir => join(dir, 'serverv2')).find(isBinary)
  const found = binary && spawnSync(binary, ['-V'], { encoding: 'utf8' }).stdout?.split(' ')[1]
  if (found && found !== version) console.error(`serverv2: warning: ${binary} is version ${found}, but this package is for ${version}`)
  return binary
}

/** A script does not count, because it may lead back to this package. @param {string} path */
function isBinary(path) {
  try {
    accessSync(path, constants.X_OK)
    const [file, start] = [openSync(path, 'r'), Buffer.alloc(2)]
    try {
      readSync(file, start)
    } finally {
      closeSync(file)
    }
    return start.toString() !== '#!'
  } catch {
    return false
  }
}

function advice() {
  const build = 'build the server with cargo, and put it on your PATH'
  if (process.platform === 'win32') return 'there is no binary for Windows. Use WSL 2.'
  if (!PLATFORMS.includes(PLATFORM)) return `there is no package for ${PLATFORM}, only for ${PLATFORMS.join(' and ')}. Instead, ${build}.`
  return `the package serverv2-${PLATFORM} is not installed, and there is no serverv2 binary on your PATH.
  If optional dependencies were omitted, run: npm install --include=optional
  If the project lacks it, copy its tarball to vendor/, and run: npm install --save-optional ./vendor/serverv2-${PLATFORM}-${version}.tgz
  Outside a project, keep that tarball beside serverv2-${version}.tgz. It is not on the npm registry.
  Without the tarball, or without glibc, ${build}.`
}
