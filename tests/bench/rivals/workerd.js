// One Durable Object per battle. workerd holds back outgoing messages until the write has been synced.

import { DurableObject } from 'cloudflare:workers'

import { Table } from './table.js'

export class Battle extends DurableObject {
  table = new Table(text => this.ctx.storage.kv.put('state', text))

  fetch() {
    const [client, server] = Object.values(new globalThis.WebSocketPair())
    server.accept()
    const play = this.table.join(server)
    server.addEventListener('message', ({ data }) => play(data))
    return new Response(null, { status: 101, webSocket: client })
  }
}

export default { fetch: (request, { BATTLES }) => BATTLES.get(BATTLES.idFromName(new URL(request.url).pathname)).fetch(request) }
