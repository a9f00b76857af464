// The like-for-like peer of `tests/bench/compare.rs`: Socket.IO in several processes that acknowledge a join or a choice
// only once Redis has synced it and one replica has confirmed it. Clients get the same messages and pings as from our
// nodes. It runs no rules and writes no reports: it replays battles that `transcript.mjs` recorded.
//
//   REDIS_URL=redis://… TRANSCRIPT=FILE node durable.mjs      prints READY and its port

import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'

import { Redis } from 'ioredis'
import { Server } from 'socket.io'

/**
 * @typedef {{ id: string, name: string, node: string }} Seat
 * @typedef {{ room: string, battle: number, seats: Seat[] }} Match
 * @typedef {{ room: string, number: number, input: unknown }} Input
 * @typedef {Match & { applied: number, early: Map<number, unknown> }} Room
 * @typedef {{ socket: import('socket.io').Socket, room?: Room, seat?: number, pongedAt: number }} Player
 */

const NODE = `node:${process.pid}`
const REPLICA_TIMEOUT_MS = 5_000
const PING_INTERVAL_MS = 5_000
const PONG_TIMEOUT_MS = 10_000
const ENDED_ROOM_SECONDS = 600
/** Stores the team, then either queues the ticket, or creates the room and returns the opponent's ticket. */
const JOIN = `
  redis.call('SET', KEYS[2], ARGV[2])
  local other = redis.call('LPOP', KEYS[1])
  if other then redis.call('HSET', KEYS[3], 'a', other, 'b', ARGV[1]) else redis.call('RPUSH', KEYS[1], ARGV[1]) end
  return other`

/** @type {import('./transcript.mjs').Step[][]} */
const battles = JSON.parse(readFileSync(process.env.TRANSCRIPT, 'utf8'))
// WAIT blocks its connection, so messages between processes have their own.
const [writer, publisher, subscriber] = Array.from({ length: 3 }, () => new Redis(process.env.REDIS_URL))
const joinScript = await writer.script('LOAD', JOIN)
/** @type {Map<string, Player>} */
const players = new Map()
/** @type {Map<string, Room>} The rooms that have a player in this process. */
const rooms = new Map()

/** @type {{ command: unknown[], resolve: (reply: any) => void, reject: (error: Error) => void }[]} */
const uncommitted = []
let isCommitting = false

/** Runs a command, and resolves with its reply once it is durable. @param {...unknown} command */
function commit(...command) {
  if (!isCommitting) setImmediate(commitBatches)
  isCommitting = true
  return new Promise((resolve, reject) => uncommitted.push({ command, resolve, reject }))
}

/** Group commit: commands that arrive while one batch is in flight share the next round trip, sync and WAIT. */
async function commitBatches() {
  while (uncommitted.length > 0) {
    const batch = uncommitted.splice(0)
    const replies = await writer.pipeline(batch.map(({ command }) => command)).wait(1, REPLICA_TIMEOUT_MS).exec()
    const [failure, replicas] = replies.pop()
    batch.forEach(({ resolve, reject }, at) => {
      const [error, reply] = replies[at]
      if (error || !(replicas >= 1)) reject(error ?? failure ?? new Error('no replica confirmed the write'))
      else resolve(reply)
    })
  }
  isCommitting = false
}

/** @type {Map<string, (Match | Input)[]>} Unpublished messages, by process. */
const outgoing = new Map()

/** Delivers a committed match or input to both players' processes. @param {Seat[]} seats @param {Match | Input} message */
function distribute(seats, message) {
  const other = seats.find(({ node }) => node !== NODE)?.node
  if (other) {
    if (outgoing.size === 0) queueMicrotask(publish)
    if (!outgoing.get(other)?.push(message)) outgoing.set(other, [message])
  }
  receive(message)
}

/** Publishes once per process and batch. */
function publish() {
  for (const [node, messages] of outgoing) publisher.publish(node, JSON.stringify(messages))
  outgoing.clear()
}

/** @param {Match | Input} message */
function receive(message) {
  if ('seats' in message) return open(message)
  const room = rooms.get(message.room)
  if (!room) return
  // The opponent's input can arrive after a later one of this process.
  room.early.set(message.number, message.input)
  while (room.early.delete(room.applied + 1)) apply(room)
}

/** @param {Match} match */
function open(match) {
  const room = { ...match, applied: 0, early: new Map() }
  match.seats.forEach(({ id }, seat) => {
    const player = players.get(id)
    if (!player) return
    rooms.set(match.room, room)
    Object.assign(player, { room, seat })
    const opponent = match.seats[1 - seat]
    player.socket.emit('matchSuccess', success({ roomId: match.room, opponent: { id: opponent.id, name: opponent.name } }))
  })
}

/** Sends the events of the room's next input. @param {Room} room */
function apply(room) {
  const steps = battles[room.battle]
  const { events } = steps[room.applied++]
  room.seats.forEach(({ id }, seat) => {
    const socket = players.get(id)?.socket
    if (socket) for (const [name, data] of events[seat]) socket.emit(name, data)
  })
  if (room.applied < steps.length) return
  rooms.delete(room.room)
  if (room.seats[0].node !== NODE) return
  for (const key of ['room', 'inputs']) commit('expire', `${key}:${room.room}`, ENDED_ROOM_SECONDS).catch(console.error)
}

/** @param {unknown} data */
const success = data => ({ status: 'SUCCESS', data })
/** @param {Error} error */
const failed = error => ({ status: 'ERROR', details: error.message })

const http = createServer()
const io = new Server(http, { pingInterval: 25_000, pingTimeout: 60_000, serveClient: false })

io.on('connection', socket => {
  const id = socket.handshake.query.playerId
  /** @type {Player} */
  const player = { socket, pongedAt: Date.now() }
  players.set(id, player)

  // Engine.IO writes each packet separately. Corking sends the packets of one flush with one system call.
  const tcp = socket.request.socket
  const uncork = () => tcp.uncork()
  socket.conn.on('flush', () => {
    tcp.cork()
    process.nextTick(uncork)
  })

  let pings = 0
  const heartbeat = setInterval(() => {
    if (Date.now() - player.pongedAt > PONG_TIMEOUT_MS) return socket.disconnect(true)
    socket.emit('ping')
    if (pings++ % 2 > 0) return
    socket.emit('updateState', { onlinePlayers: players.size, matchmakingQueue: 0, rooms: rooms.size, playersInRooms: 2 * rooms.size })
  }, PING_INTERVAL_MS)
  socket.on('pong', () => (player.pongedAt = Date.now()))
  socket.on('disconnect', () => {
    clearInterval(heartbeat)
    if (players.get(id) === player) players.delete(id)
    if (player.room?.seats.every(seat => !players.has(seat.id))) rooms.delete(player.room.room)
  })

  socket.on('joinMatchmaking', (team, ack) => {
    const [seat, room] = [{ id, name: team.name, node: NODE }, randomUUID()]
    const keys = ['queue', `team:${id}`, `room:${room}`]
    commit('evalsha', joinScript, keys.length, ...keys, JSON.stringify(seat), JSON.stringify(team)).then(
      other => {
        ack(success({ status: 'QUEUED' }))
        if (!other) return
        const seats = [JSON.parse(other), seat]
        distribute(seats, { room, battle: Math.floor(Math.random() * battles.length), seats })
      },
      error => ack(failed(error)),
    )
  })

  /** @param {unknown} input @param {string} status @param {(answer: object) => void} ack */
  const append = (input, status, ack) => {
    if (!rooms.has(player.room?.room)) return ack(failed(new Error('NOT_IN_BATTLE')))
    const { room, seats } = player.room
    commit('rpush', `inputs:${room}`, JSON.stringify([player.seat, input])).then(
      number => {
        ack(success({ status }))
        distribute(seats, { room, number, input })
      },
      error => ack(failed(error)),
    )
  }
  socket.on('ready', ack => append('ready', 'READY', ack))
  socket.on('submitPlayerSelection', (choice, ack) => append(choice, 'ACTION_ACCEPTED', ack))
  socket.on('getAvailableSelection', ack => {
    const { room, seat } = player
    ack(success(battles[room?.battle]?.[room.applied - 1]?.offers[seat] ?? []))
  })
})

subscriber.on('message', (_, messages) => JSON.parse(messages).forEach(receive))
await subscriber.subscribe(NODE)
http.listen(0, '127.0.0.1', () => console.log(`READY ${http.address().port}`))
