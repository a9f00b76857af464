#!/usr/bin/env node
// A project's `dev` script: rebuilds the game on every save, and serves it. It ends when the server does, and in the same way.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { constants } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'

import { findBinary } from './binary.js'

// The build may change the current directory.
const [binary, cwd] = [findBinary(), process.cwd()]
const args = process.argv.splice(2, Infinity, '--watch')
await import(pathToFileURL(join(cwd, 'build.mjs')).href)

const server = spawn(binary, ['dev', '--packs-dir', '.', ...args], { cwd, stdio: 'inherit' })
process.on('SIGTERM', signal => server.kill(signal)).on('SIGINT', signal => server.kill(signal))
const [code, signal] = /** @type {[number | null, NodeJS.Signals]} */ (await once(server, 'exit'))
process.exit(code ?? 128 + constants.signals[signal])
