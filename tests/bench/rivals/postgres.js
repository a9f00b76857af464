// One Node.js process that commits each state to PostgreSQL.
//
//   PORT=… DATABASE_URL=… node postgres.js

import pg from 'pg'
import { WebSocketServer } from 'ws'

import { Table } from './table.js'

const STORE = { name: 'store', text: 'insert into battles values ($1, $2) on conflict (id) do update set state = $2' }

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL, max: 8 })
await pool.query('create table battles (id text primary key, state text)')
const tables = new Map()
new WebSocketServer({ host: '127.0.0.1', port: Number(process.env.PORT) }).on('connection', (socket, { url: id }) => {
  const table = tables.getOrInsertComputed(id, () => new Table(state => pool.query({ ...STORE, values: [id, state] })))
  const play = table.join(socket)
  socket.on('message', data => play(String(data)))
})
