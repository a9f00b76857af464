// The players of a battle, for each protocol. They share the host with the servers, so they parse as little as they can.

import assert from 'node:assert/strict'

import WebSocket from 'ws'

import { within } from '../../js/wait.mjs'

/** @param {string} url */
function connect(url) {
  // Without masking, a frame is sent as it is.
  const socket = new WebSocket(url, { perMessageDeflate: false, skipUTF8Validation: true, generateMask: mask => mask.fill(0) })
  return socket.on('error', error => console.error(error.message))
}

/** Two players who take turns. */
export class Battle {
  /** @type {import('ws').WebSocket[]} */
  sockets = []
  /** Resolves with the function that makes the next move. @type {PromiseWithResolvers<() => unknown>} */
  turn = Promise.withResolvers()

  /** Resolves when the opponent has the new view and their choices. */
  async move() {
    const choose = await this.turn.promise
    this.turn = Promise.withResolvers()
    await Promise.all([choose(), this.turn.promise])
  }

  close() {
    for (const socket of this.sockets) socket.terminate()
  }
}

/** @param {number} port @param {number} number */
export function rivalBattle(port, number) {
  const battle = new Battle()
  battle.sockets = [0, 1].map(() => connect(`ws://127.0.0.1:${port}/${number}`))
  for (const socket of battle.sockets) {
    socket.on('message', text => {
      const [choice] = JSON.parse(text).choices
      if (choice) battle.turn.resolve(() => socket.send(JSON.stringify(choice)))
    })
  }
  return battle
}

/** Connects a guest who sends what the npm client sends. @param {Battle} battle @param {string} url */
async function ourPlayer(battle, url) {
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"token":true}' }
  const { playerId, auth } = (await (await fetch(`${url}/api/v1/auth/create-guest`, request)).json()).data
  const query = new URLSearchParams({ EIO: '4', transport: 'websocket', extended: 'true', steps: 'true', playerId, sessionId: playerId })
  const socket = connect(`${url.replace('http', 'ws')}/socket.io/?${query}`)
  battle.sockets.push(socket)
  const [connected, matched, acks] = [Promise.withResolvers(), Promise.withResolvers(), new Map()]
  let sent = 0
  const ask = async (name, args = [], options = {}) => {
    const id = sent++
    socket.send(`42${id}${JSON.stringify([name, ...args, { requestId: `r${id}`, ...options }])}`)
    const ack = await new Promise(resolve => acks.set(id, resolve))
    acks.delete(id)
    assert.equal(ack.status, 'SUCCESS', ack.details)
    return ack
  }
  const offer = ([choice], prompt) => battle.turn.resolve(() => ask('submitPlayerSelection', [choice], { prompt }))
  const isOwnTurn = message => message.type === 'TURN_ACTION' && message.data.player.includes(playerId)
  const fetchChoices = () => ask('getAvailableSelection').then(it => offer(it.data, it.prompt))
  const events = {
    ping: () => socket.send('42["pong"]'),
    matchSuccess: matched.resolve,
    battleEvent: message => isOwnTurn(message) && fetchChoices(),
    battleStep: ({ messages, choices, prompt }) => messages.some(isOwnTurn) && (choices ? offer(choices, prompt) : fetchChoices()),
  }
  socket.on('message', data => {
    const text = String(data)
    if (text[0] === '0') return socket.send(`40${JSON.stringify({ token: auth.accessToken })}`)
    if (text === '2') return socket.send('3')
    if (text[1] === '0') return connected.resolve()
    const [first, argument] = JSON.parse(text.slice(text.indexOf('[')))
    if (text[1] === '3') acks.get(Number.parseInt(text.slice(2), 10))(first)
    else events[first]?.(argument)
  })
  await within('a connection', connected.promise)
  return async () => {
    await ask('joinMatchmaking', [{ id: playerId, team: null }])
    await within('a match', matched.promise)
    await ask('ready')
  }
}

/** Opponents are on different nodes, if there are several. @param {{ url: string }[]} nodes @param {number} number */
export async function ourBattle(nodes, number) {
  const battle = new Battle()
  const joins = await Promise.all([number, number + 1].map(at => ourPlayer(battle, nodes[at % nodes.length].url)))
  await Promise.all(joins.map(join => join()))
  return battle
}
