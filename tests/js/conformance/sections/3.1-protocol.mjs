// 3.1: Engine.IO and Socket.IO as their protocols describe them, packet by packet: what any client may rely on that
// somebody wrote by hand, with invalid packets, heartbeats and upgrades.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { get } from 'node:http'
import { test } from 'node:test'

import { Frames, Polling, beside } from '../support/engine.mjs'
import { send } from '../support/http.mjs'
import { guest } from '../support/players.mjs'
import { pause } from '../support/socket.mjs'

/** From an open packet to the first ping, by the interval that it names; timers may be a little early. */
const FIRST_PING_MS = 24_900
/** The delays of `ordered`. Twice the longest is below the 10 s in which a session must join the namespace. */
const DELAYS_MS = [100, 400, 1_600, 3_200]

/**
 * Runs a scenario in which the server must process one step before the next, but does not acknowledge it. The scenario
 * waits for the given time between the steps. It returns false if the second overtook the first, and is then repeated
 * with a longer delay.
 */
async function ordered(failure, scenario) {
  for (const delay of DELAYS_MS) if (await scenario(delay)) return
  assert.fail(`${failure} in all ${DELAYS_MS.length} attempts`)
}

const player = async () => (await guest()).playerId
const websocket = async () => `playerId=${await player()}&EIO=4&transport=websocket`

/** A websocket that is let into the namespace. */
async function joined() {
  const frames = new Frames(await websocket())
  await frames.next('0')
  frames.say('40')
  await frames.next('40')
  return frames
}

/** A session that has moved from polling to a websocket. */
async function upgraded() {
  const polling = await Polling.joined(await player())
  const frames = beside(polling)
  await frames.next('opened')
  frames.say('2probe')
  await frames.next('3probe')
  // Answered behind the upgrade: from here on the session is there.
  frames.say('5', '429["getServerState"]')
  await frames.next('439')
  return { polling, frames }
}

function handshakes() {
  for (const [what, query, method] of [
    ['no version', 'transport=polling'],
    ['an unknown version', 'EIO=abc&transport=polling'],
    ['no transport', 'EIO=4'],
    ['an unknown transport', 'EIO=4&transport=abc'],
    ['a session that nobody knows', 'EIO=4&transport=polling&sid=AAAAAAAAAAAAAAAA'],
    ['another method', 'EIO=4&transport=polling', 'POST'],
    ['another method still', 'EIO=4&transport=polling', 'PUT'],
  ]) {
    test(`3.1 a handshake with ${what} is refused with 400`, async () => {
      assert.equal((await send(method ?? 'GET', `/socket.io/?${query}`)).status, 400)
    })
    if (method) continue
    test(`3.1 a websocket with ${what} is not let in`, async () => {
      const frames = new Frames(query.replace('polling', 'websocket'))
      await frames.next('closed')
      assert.equal(frames.heard.filter(frame => frame.startsWith('0')).length, 0)
    })
  }
}

function packets() {
  test('3.1 several packets in one body are taken in their order', async () => {
    const polling = await Polling.joined(await player())
    await polling.say('421["getServerState"]', '422["getState"]', '423["getServerState"]')
    for (const answer of ['431', '432', '433']) {
      await polling.next('43').then(packet => assert.ok(packet.startsWith(answer), packet))
    }
  })

  test('3.1 a body that is no packet is refused with 400 and ends the session', async () => {
    const polling = await Polling.open(await player())
    assert.equal((await polling.post('abc')).status, 400)
    await polling.isGone()
  })

  test('3.1 two polls at once end the session: the first hears so, the second is refused', async () => {
    await ordered('the first poll was refused', async delay => {
      const polling = await Polling.open(await player())
      const [first, second] = await Promise.all([polling.poll(), pause(delay).then(() => polling.poll())])
      const isInOrder = first.status === 200
      const [ended, refused] = isInOrder ? [first, second] : [second, first]
      assert.ok([400, 500].includes(refused.status))
      assert.deepEqual([ended.status, ended.text], [200, '1'])
      await polling.isGone()
      return isInOrder
    })
  })

  test('3.1 a poll that its client gives up ends the session', async () => {
    await ordered('the session outlived the aborted poll', async delay => {
      const polling = await Polling.open(await player())
      const given = get(polling.node + polling.path, { agent: false }).on('error', () => {})
      // Given up sooner, it would never have come.
      await once(given, 'finish')
      await pause(delay)
      given.destroy()
      await pause(delay)
      // Check with a pong, because a second poll could itself end the session.
      if ((await polling.post('3')).status === 200) return false
      await polling.isGone()
      return true
    })
  })

  test('3.1 a client that closes its polling session ends the poll that waits', async () => {
    await ordered('the poll was refused', async delay => {
      const polling = await Polling.open(await player())
      const [{ status, text }] = await Promise.all([polling.poll(), pause(delay).then(() => polling.say('1'))])
      if (status === 400) return false
      assert.deepEqual([status, text], [200, '6'])
      await polling.isGone()
      return true
    })
  })

  for (const packet of ['abc', '1', '4abc']) {
    test(`3.1 the frame ${packet} closes a websocket`, async () => {
      const frames = new Frames(await websocket())
      await frames.next('0')
      frames.say(packet)
      await frames.next('closed')
    })
  }

  for (const packet of ['4abc', '42{}', '42abc["getServerState"]', '42["getServerState"']) {
    test(`3.1 the packet ${packet} closes a connection that was let in`, async () => {
      const frames = await joined()
      frames.say(packet)
      await frames.next('closed')
    })
  }

  test('3.1 a client leaves the namespace and comes back to it over the same connection', async () => {
    await ordered('the second join was ignored', async delay => {
      const frames = await joined()
      frames.say('41')
      await pause(delay)
      // The server ignores a join until it has processed the leave.
      frames.say('40')
      const isBack = await frames.next('40', 3_000).then(Boolean, () => false)
      assert.equal(frames.socket.readyState, frames.socket.OPEN)
      if (isBack) {
        frames.say('420["getServerState"]')
        await frames.next('430')
      }
      frames.close()
      return isBack
    })
  })

  test('3.1 a namespace that is not there is refused, and the connection goes on', async () => {
    const frames = await joined()
    frames.say('40/random,')
    assert.equal(await frames.next('44'), '44/random,{"message":"Invalid namespace"}')
    frames.say('420["getServerState"]')
    await frames.next('430')
    frames.close()
  })
}

function heartbeats() {
  test('3.1 a websocket is pinged after pingInterval, not before', async () => {
    const began = performance.now()
    const frames = new Frames(await websocket())
    await frames.next('0')
    frames.say('40')
    await frames.next('40')
    assert.deepEqual(frames.heard, ['opened'], 'the answer to 40 is the first that it hears')
    await frames.next('2', 40_000)
    assert.ok(performance.now() - began > FIRST_PING_MS, 'too early')
    frames.say('3', '420["getServerState"]')
    await frames.next('430')
    frames.close()
  })

  test('3.1 a polling session is pinged after pingInterval, not before', async () => {
    const began = performance.now()
    const polling = await Polling.open(await player())
    await polling.say('40')
    assert.match((await polling.poll()).text, /^40/, 'the answer to 40 is the first that it hears')
    assert.equal(await polling.next('2'), '2')
    assert.ok(performance.now() - began > FIRST_PING_MS, 'too early')
    await polling.say('3')
    await polling.lives()
  })
}

function upgrades() {
  test('3.1 a session moves to a websocket: its poll ends, and what was said meanwhile comes there', async () => {
    const polling = await Polling.joined(await player())
    const waiting = polling.poll()
    const frames = beside(polling)
    await frames.next('opened')
    frames.say('2probe')
    await frames.next('3probe')
    // With whatever came before; else with nothing, so that the client can move.
    assert.equal((await waiting).status, 200)
    assert.equal((await polling.poll()).text, '6')
    await polling.say('421["getServerState"]')
    frames.say('5', '422["getServerState"]')
    await frames.next('431')
    await frames.next('432')
    frames.close()
  })

  test('3.1 after that, requests and websockets of the same session are refused, and it goes on', async () => {
    const { polling, frames } = await upgraded()
    await polling.isGone()
    assert.equal((await polling.post('421["getServerState"]')).status, 400)
    const second = beside(polling)
    await second.next('closed')
    frames.say('422["getServerState"]')
    await frames.next('432')
    frames.close()
  })

  const failures = {
    'loses its headers on the way': async polling => {
      const path = polling.path.replace('polling', 'websocket')
      assert.equal((await send('GET', path, { node: polling.node })).status, 400)
    },
    'is closed at once': async polling => {
      const frames = beside(polling)
      await frames.next('opened')
      frames.close()
    },
    'is closed after its probe': async polling => {
      const frames = beside(polling)
      await frames.next('opened')
      frames.say('2probe')
      await frames.next('3probe')
      frames.close()
    },
    'says something else': async polling => {
      const frames = beside(polling)
      await frames.next('opened')
      frames.say('2prob')
      await frames.next('closed')
    },
    'says something else after its probe': async polling => {
      const frames = beside(polling)
      await frames.next('opened')
      frames.say('2probe')
      await frames.next('3probe')
      frames.say('abc')
      await frames.next('closed')
    },
    'says nothing': async polling => {
      await beside(polling).next('opened')
    },
  }
  for (const [what, fail] of Object.entries(failures)) {
    test(`3.1 a session goes on by polling when its websocket ${what}`, async () => {
      const polling = await Polling.joined(await player())
      await polling.lives()
      await fail(polling)
      for (let times = 0; times < 3; times += 1) await polling.lives()
    })
  }

  test('3.1 after a websocket that failed another one may follow', async () => {
    const polling = await Polling.joined(await player())
    await failures['is closed after its probe'](polling)
    await polling.lives()
    const frames = beside(polling)
    await frames.next('opened')
    frames.say('2probe')
    await frames.next('3probe')
    frames.say('5', '421["getServerState"]')
    await frames.next('431')
    frames.close()
  })
}

export function tests() {
  const websocket = async playerId => {
    const frames = new Frames(`playerId=${playerId}&EIO=4&transport=websocket`)
    await frames.next('0')
    return frames
  }
  for (const [transport, open] of Object.entries({ websocket, polling: Polling.open })) {
    test(`3.1 an event right behind the connect packet waits for the handshake, by ${transport} (ours)`, async () => {
      const session = await open((await guest()).playerId)
      await session.say('40', '421["getServerState"]', '422["getServerState"]')
      for (const ack of ['431', '432']) assert.match(await session.next(ack), /SUCCESS/)
      await session.say('1')
    })
  }

  test('3.1 a rejected client with an event behind its connect packet gets the reason (ours)', async () => {
    const frames = await websocket('nobody')
    frames.say('40', '421["getServerState"]')
    await frames.next('44')
    await frames.next('closed')
  })

  handshakes()
  packets()
  heartbeats()
  upgrades()
}
