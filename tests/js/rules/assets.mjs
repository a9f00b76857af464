// Packs with assets, and what the tests and the benchmark of assets observe.

import { readFileSync } from 'node:fs'
import { connect } from 'node:net'

import { writeFiles } from '../server.mjs'
import { lettersPack } from './letters.mjs'

/** @typedef {import('../server.mjs').Node} Node */

export const MIB = 1024 * 1024

/** Adds a look and these files to a pack. @param {Record<string, string | Buffer>} files */
export function withAssets(files, dir = lettersPack(), assets = 'art') {
  const manifest = JSON.stringify({ id: 'letters', version: '1.0.0', rules: 'rules.js', look: 'look.js', assets })
  return writeFiles({ 'pack.json': manifest, 'look.js': 'export default () => "letters"', ...files }, dir)
}

/** Deploys the pack in a node's directory. Returns its digest, and the bytes that were uploaded. @param {Node} node */
export async function deploy(node) {
  const { games, uploadedBytes } = await node.operate('deploy', node.env.PACKS_DIR)
  return { digest: games[0].to.split('@')[1], uploaded: uploadedBytes }
}

/** Returns a process's private memory. @param {number | string} pid */
export const privateMib = pid => Number(/RssAnon:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1] ?? 0) / 1024

/**
 * Starts downloads that stop reading after their first bytes, and returns their sockets.
 * @param {Node} node
 * @param {string} path
 * @param {number} count
 * @returns {Promise<import('node:net').Socket[]>}
 */
export function stalledDownloads({ url }, path, count) {
  const start = (resolve, reject) => {
    const socket = connect(Number(new URL(url).port), '127.0.0.1').on('error', reject)
    socket.once('data', head => (/^HTTP\/1.1 200/.test(String(head)) ? resolve(socket.pause()) : reject(new Error(String(head)))))
    socket.write(`GET ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n`)
  }
  return Promise.all(Array.from({ length: count }, () => new Promise(start)))
}
