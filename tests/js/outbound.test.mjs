// Outgoing HTTP reaches unusual receivers, or names the cause.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer as createTlsServer } from 'node:https'
import { createServer } from 'node:net'
import { test } from 'node:test'

import { freePorts, run, temporary } from './programs.mjs'
import { devNode } from './server.mjs'

/** @import { Server } from 'node:net' */

/** Sends a webhook from a new node. @param {string} url @param {Record<string, string>} [env] */
async function send(url, env) {
  const node = await devNode({ WEBHOOK_URL: url, WEBHOOK_SECRET: `whsec_${'a'.repeat(32)}`, ...env }).start()
  await node.cli('webhook', 'test', '--timeout', 60).finally(() => node.kill())
}

/** @param {Server} server */
async function addressOf(server) {
  await once(server.listen(0, '127.0.0.1').unref(), 'listening')
  return `127.0.0.1:${server.address().port}`
}

/** Starts a receiver that answers anything with this text. @param {string} text */
const answering = text => addressOf(createServer(socket => socket.on('error', () => {}).once('data', () => socket.write(text))))

/** Starts a receiver with a self-signed certificate. @param {string[]} flags For OpenSSL. @param {object} [options] */
async function secure(flags, options) {
  const cwd = temporary()
  const make = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out cert -subj /CN=127.0.0.1'
  await run('openssl', [...make.split(' '), ...flags], { cwd })
  const server = createTlsServer({ key: readFileSync(`${cwd}/key`), cert: readFileSync(`${cwd}/cert`), ...options }, (_, response) => response.end())
  return [`https://${await addressOf(server)}`, { SSL_CERT_FILE: `${cwd}/cert` }]
}

test('a self-signed certificate is accepted only if the host trusts it and it names the receiver', async () => {
  const [url, env] = await secure(['-addext', 'subjectAltName=IP:127.0.0.1'])
  await send(url, env)
  await assert.rejects(send(url), /UnknownIssuer.*SSL_CERT_FILE/)
  await assert.rejects(send(...(await secure([]))), /common name is ignored/)
})

test('malformed headers do not fail a delivery', async () => {
  await send(`http://${await answering('HTTP/1.1 204 OK\r\nA : b\r\nC: d\r\n e\r\nF G: h\r\n\r\n')}`)
})

test('a failed handshake names its cause', async () => {
  await assert.rejects(send(`https://${await answering('HTTP/1.1 400 Bad Request\r\n\r\n')}`), /may expect http:/)
  await assert.rejects(send(...(await secure([], { maxVersion: 'TLSv1.2', ciphers: 'ECDHE-ECDSA-AES128-SHA' }))), /AES-GCM/)
})

test('a failed connection names a proxy that is not used', async () => {
  const url = `http://127.0.0.1:${(await freePorts(1))[0]}`
  await assert.rejects(send(url, { HTTP_PROXY: url }), /tcp connect error: .*refused.*HTTP_PROXY is set/)
})

test('a timeout names its stage', async () => {
  await assert.rejects(send(`https://${await answering('')}`), /TLS handshake failed: timed out/)
})
