#!/usr/bin/env node
// Replaces this process with the server, which so gets its signals and streams, and sets its exit code.

import { findBinary } from './binary.js'

/** The flags of a deployment without which it would do something else. */
const DECISIVE = ['dry-run', 'rollback', 'url', 'default', 'from', 'data-dir']
const { env } = process
const args = process.argv.slice(2)
const has = (/** @type {string} */ flag) => args.some(it => it.split('=')[0] === `--${flag}`)

/** Returns why a deployment that npm has started is not the one that its user means. */
function misunderstanding() {
  // npm keeps the flags before `--` for itself, and only notes them in the environment.
  const kept = DECISIVE.find(flag => env[`npm_config_${flag.replace('-', '_')}`] && !has(flag))
  if (kept) return `npm has kept --${kept} for itself. Put -- before the flags, as in: npm run deploy -- --${kept}`
  // The project's own data directory is that of `npm run dev`.
  const hasTarget = env.DEPLOY_URL?.trim() || env.DATA_DIR || ['url', 'data-dir', 'config', 'help'].some(has)
  if (env.npm_lifecycle_event === 'deploy' && !hasTarget) return "set DEPLOY_URL to the cluster's address, such as https://game.example"
}

const problem = ['deploy', 'games'].includes(args[0]) && misunderstanding()
if (problem) {
  console.error(`serverv2 ${args[0]}: ${problem}`)
  process.exit(2)
}

const binary = findBinary()
if (!process.execve) throw new Error(`serverv2 needs Node.js 26 or newer, but this is ${process.version}`)
process.execve(binary, [binary, ...args])
