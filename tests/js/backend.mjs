// A studio's backend for the tests: its secrets, its requests and its receiver of webhooks.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'

import { rest, Writer } from './rules/letters.mjs'
import { until } from './wait.mjs'

export const SECRETS = { BACKEND_SECRET: 'the-backend-secret-of-these-tests', EXTERNAL_LOGIN_SECRET: 'the-login-secret-of-all-these-tests', WEBHOOK_SECRET: `whsec_${btoa('w'.repeat(32))}` }

/** Calls a route under `/api/v1/backend`. A request with `json` is a POST. @param {{ url: string }} node @param {string} path @param {object} [json] */
export const backend = (node, path, json) => rest(node, `/backend${path}`, { token: SECRETS.BACKEND_SECRET, json })

/** @param {{ url: string }} node @param {string} externalId */
export const logIn = (node, externalId) => rest(node, '/external-login', { token: SECRETS.EXTERNAL_LOGIN_SECRET, json: { externalId } })

/** Connects a user of the studio. @param {{ url: string }} node @param {string} externalId */
export const user = async (node, externalId) => Writer.at(node, (await logIn(node, externalId)).data)

/** Starts a battle, and returns its id. @param {{ url: string }} node @param {{ id: string }[]} players */
export async function start(node, players, ruleSetId = 'days', more = {}) {
  const response = await backend(node, '/battles', { players: players.map(({ id }) => ({ id })), ruleSetId, ...more })
  assert.equal(response.status, 200, response.message)
  return response.data.roomId
}

/** Waits until a battle meets a condition, and returns it. @param {{ url: string }} node @param {string} roomId @param {(battle: any) => unknown} wanted */
export function battle(node, roomId, wanted) {
  let found
  return until(() => `another battle than ${JSON.stringify(found)}`, async () => {
    found = (await backend(node, `/battles/${roomId}`)).data
    return found && wanted(found) && found
  })
}

/** Starts a receiver that accepts every event. */
export async function startReceiver() {
  /** By their ids. @type {Map<unknown, any>} */
  const events = new Map()
  const server = createServer(async (request, response) => {
    const body = await text(request).catch(() => '')
    if (body) events.set(request.headers['webhook-id'], JSON.parse(body))
    response.writeHead(204).end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  /** @param {string} type @param {string} [roomId] */
  const all = (type, roomId) => [...events.values()].filter(it => it.type === type && it.data.roomId === roomId).map(({ data }) => data)
  return {
    env: { ...SECRETS, WEBHOOK_URL: `http://127.0.0.1:${server.address().port}/` },
    all,
    /** Waits for the `count`th such event, and returns its data. @param {string} type @param {string} [roomId] */
    next: (type, roomId, count = 1) => until(`the webhook ${type}`, () => all(type, roomId)[count - 1]),
    stop: () => (server.close(), server.closeAllConnections()),
  }
}
