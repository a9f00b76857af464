#!/usr/bin/env node
// Replaces this process with the server, which so gets its signals and streams, and sets its exit code.

import { findBinary } from './binary.js'

const binary = findBinary()
if (!process.execve) throw new Error(`serverv2 needs Node.js 26 or newer, but this is ${process.version}`)
process.execve(binary, [binary, ...process.argv.slice(2)])
