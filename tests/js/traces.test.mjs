// Trace export, received by a mock collector that decodes protobuf with OpenTelemetry's own definitions.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import http from 'node:http'
import https from 'node:https'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { test } from 'node:test'
import { gunzipSync } from 'node:zlib'

import { Player } from './player.mjs'
import { temporary } from './programs.mjs'
import { PATIENT, startCluster, startServer } from './server.mjs'
import { until } from './wait.mjs'

// Later versions of this package no longer have a decoder for requests.
const otlp = createRequire(import.meta.url)('@opentelemetry/otlp-transformer/build/src/generated/root.js')
const { ExportTraceServiceRequest, ExportTraceServiceResponse } = otlp.opentelemetry.proto.collector.trace.v1

const ERROR = 2
/** These tests need servers with their own settings. */
const options = { skip: Boolean(process.env.SERVERV2_URL) }
/** Exports promptly, and never gives up on a slow host. */
const PROMPT = { OTEL_BSP_SCHEDULE_DELAY: '20', OTEL_EXPORTER_OTLP_TIMEOUT: '0', OTEL_BSP_EXPORT_TIMEOUT: '0' }

/** @typedef {import('node:test').TestContext} TestContext */
/** @typedef {{ status?: number, headers?: Record<string, string>, body?: string | Uint8Array }} Answer */

/**
 * Starts a collector.
 * @param {TestContext} t
 * @param {(count: number) => Answer | undefined} answer The response to the nth request, or none at all.
 * @param {https.ServerOptions} [tls]
 */
async function startCollector(t, answer = () => ({}), tls = undefined) {
  const [requests, spans] = [[], []]
  const server = (tls ? https.createServer(tls) : http.createServer()).on('request', (request, response) => {
    const chunks = []
    request.on('data', chunk => chunks.push(chunk))
    request.on('end', () => {
      const sent = Buffer.concat(chunks)
      const bytes = request.headers['content-encoding'] === 'gzip' ? gunzipSync(sent) : sent
      const isJson = request.headers['content-type'] === 'application/json'
      const [message] = (isJson ? JSON.parse(bytes.toString()) : ExportTraceServiceRequest.decode(bytes)).resourceSpans
      const batch = message.scopeSpans.flatMap(scope => scope.spans)
      requests.push({ path: request.url, headers: request.headers, resource: attributes(message.resource), batch })
      const reply = answer(requests.length)
      if (!reply) return
      if (!reply.status) spans.push(...batch)
      response.writeHead(reply.status ?? 200, reply.headers).end(reply.body)
    })
  })
  await new Promise(resolve => server.listen(0, '127.0.0.1', resolve))
  t.after(() => server.close().closeAllConnections())
  const env = { OTEL_EXPORTER_OTLP_ENDPOINT: `${tls ? 'https' : 'http'}://127.0.0.1:${server.address().port}` }
  /** @param {string} name */
  const span = name => until(`span ${name}`, () => spans.find(it => it.name === name))
  return { env, requests, spans, span }
}

/**
 * @param {{ attributes: { key: string, value: { stringValue: string } }[] }} owner
 * @returns {Record<string, string>}
 */
function attributes(owner) {
  return Object.fromEntries(owner.attributes.map(it => [it.key, it.value.stringValue]))
}

/**
 * Starts a node and connects a player.
 * @param {TestContext} t
 * @param {Record<string, string>} env
 */
async function start(t, env) {
  const { node, stop } = await startServer(env)
  t.after(stop)
  const player = await Player.create(node.url, { team: 0 })
  t.after(() => player.close())
  /** @param {string} text */
  const logged = text => until(`log line with ${text}`, () => node.lines(text)[0])
  return { node, player, logged }
}

test('unsupported values are ignored with one warning each', options, async t => {
  const collector = await startCollector(t)
  const unsupported = {
    OTEL_TRACES_SAMPLER: 'xray',
    OTEL_EXPORTER_OTLP_PROTOCOL: 'grpc',
    OTEL_EXPORTER_OTLP_COMPRESSION: 'zstd',
    OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: 'not a URL',
    OTEL_BSP_MAX_QUEUE_SIZE: '99999999999999',
    OTEL_BSP_MAX_EXPORT_BATCH_SIZE: '0',
    OTEL_PROPAGATORS: 'b3',
  }
  const { node, player, logged } = await start(t, { ...collector.env, ...PROMPT, ...unsupported })
  await player.join()
  assert.equal((await collector.span('joinMatchmaking')).status?.code ?? 0, 0)
  assert.equal(collector.requests[0].headers['content-type'], 'application/json')
  await logged('exporting traces')
  for (const name of Object.keys(unsupported)) assert.equal(node.lines(`${name} is `).length, 1, name)
})

test('protobuf, gzip, headers, resource attributes and limits apply', options, async t => {
  const partialSuccess = { rejectedSpans: 1, errorMessage: 'over the quota' }
  const collector = await startCollector(t, () => ({ body: ExportTraceServiceResponse.encode({ partialSuccess }).finish() }))
  const { player, logged } = await start(t, {
    ...collector.env,
    ...PROMPT,
    OTEL_EXPORTER_OTLP_PROTOCOL: 'http/protobuf',
    OTEL_EXPORTER_OTLP_TRACES_COMPRESSION: 'gzip',
    OTEL_EXPORTER_OTLP_HEADERS: 'general=1',
    OTEL_EXPORTER_OTLP_TRACES_HEADERS: 'api-key=a%20secret',
    OTEL_RESOURCE_ATTRIBUTES: 'team=Game Backend,service.name=battles',
    OTEL_BSP_MAX_EXPORT_BATCH_SIZE: '1',
    OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT: '2',
    OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT: '2',
  })
  await player.join()
  const [root, log] = [await collector.span('joinMatchmaking'), await collector.span('log')]
  assert.deepEqual([log.traceId, log.parentSpanId], [root.traceId, root.spanId])
  assert.deepEqual([attributes(root), root.droppedAttributesCount], [{ 'request.id': 'n1', 'node.id': '1' }, 1])
  for (const { path, headers, resource, batch } of collector.requests) {
    assert.deepEqual([path, batch.length], ['/v1/traces', 1])
    assert.deepEqual([headers['content-type'], headers['content-encoding']], ['application/x-protobuf', 'gzip'])
    assert.deepEqual([headers['api-key'], headers.general], ['a secret', undefined])
    assert.deepEqual([resource.team, resource['service.name']], ['Game Backend', 'battles'])
  }
  await logged('over the quota')
})

test('a batch is retried after a transient error, and only then', options, async t => {
  const statuses = [503, 429, 502, 504, 400]
  const collector = await startCollector(t, count => ({ status: statuses[count - 1], headers: { 'retry-after': '0' } }))
  const { player, logged } = await start(t, { ...collector.env, ...PROMPT })
  await player.join()
  assert.match(await logged('trace export failed'), /400 Bad Request/)
  await player.ok('cancelMatchmaking')
  await collector.span('cancelMatchmaking')
  const ids = collector.requests.map(it => it.batch[0].spanId)
  assert.equal(ids.lastIndexOf(ids[0]), statuses.length - 1)
})

test('a stopping node exports its last spans', options, async t => {
  const collector = await startCollector(t)
  const { node, player } = await start(t, { ...collector.env, OTEL_BSP_SCHEDULE_DELAY: '3600000' })
  await player.join()
  // Events are handled in order, so the first one's span has ended after this.
  await player.ok('getServerState')
  assert.equal(await node.terminate(), 0)
  // On a stalled host the node may give up, but it must say so.
  const isExported = () => collector.spans.some(it => it.name === 'joinMatchmaking')
  await until('last span', () => isExported() || node.lines('the last spans were not exported')[0])
})

test('a collector that hangs affects neither players nor shutdown', options, async t => {
  const collector = await startCollector(t, () => undefined)
  const { node, player, logged } = await start(t, { ...collector.env, ...PROMPT, OTEL_BSP_MAX_QUEUE_SIZE: '2' })
  for (let round = 0; round < 3; round += 1) {
    await player.join()
    await player.ok('cancelMatchmaking')
  }
  await logged('the trace queue is full')
  assert.equal(await node.terminate(), 0)
})

test('an export ends at its timeout', options, async t => {
  const collector = await startCollector(t, () => undefined)
  const { player, logged } = await start(t, { ...collector.env, ...PROMPT, OTEL_EXPORTER_OTLP_TIMEOUT: '50' })
  await player.join()
  await logged('no response within 50 ms')
})

test('failed events have an error status', options, async t => {
  const collector = await startCollector(t)
  const { nodes, stop } = await startCluster({ ...PATIENT, ...collector.env, ...PROMPT })
  t.after(stop)
  const player = await Player.create(nodes[0].url, { team: 0 })
  t.after(() => player.close())
  const rejected = await player.ask('getState')
  const query = await collector.span('getState')
  assert.deepEqual([query.status.code, attributes(query)['error.type']], [ERROR, rejected.code])

  await Promise.all(nodes.slice(1).map(node => node.kill()))
  assert.equal((await player.ask('joinMatchmaking', player.team)).status, 'ERROR')
  assert.equal((await collector.span('joinMatchmaking')).status.code, ERROR)
})

test('a private authority and a client certificate are used', options, async t => {
  const dir = temporary()
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2'
  const leaf = '-CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1'
  for (const [name, more] of [['ca', ''], ['collector', leaf], ['node', leaf]]) {
    const args = `${request} -subj /CN=${name} -keyout ${name}.key -out ${name}.crt ${more}`
    execFileSync('openssl', args.trim().split(' '), { cwd: dir, stdio: 'pipe' })
  }
  const [ca, cert, key] = ['ca.crt', 'collector.crt', 'collector.key'].map(name => readFileSync(join(dir, name)))
  const collector = await startCollector(t, undefined, { ca, cert, key, requestCert: true })
  const env = {
    ...collector.env,
    ...PROMPT,
    OTEL_EXPORTER_OTLP_CERTIFICATE: join(dir, 'ca.crt'),
    OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE: join(dir, 'node.crt'),
    OTEL_EXPORTER_OTLP_CLIENT_KEY: join(dir, 'node.key'),
  }
  await (await start(t, env)).player.join()
  await collector.span('joinMatchmaking')

  const { logged } = await start(t, { ...env, OTEL_EXPORTER_OTLP_TRACES_CERTIFICATE: join(dir, 'missing.crt') })
  assert.match(await logged('trace export failed'), /cannot read .*missing\.crt/)
})
