// A legacy client. It has no session id, knows no rule sets or private rooms, and forgets everything when it loses
// its connection.

import { Client } from './client.mjs'

export class LegacyClient extends Client {
  isLegacy = true

  /** @param {number} [node] */
  async load(node) {
    this.drop()
    await this.connect(node)
  }

  /** @param {number} [node] */
  reconnect(node) {
    return this.load(node)
  }

  drop() {
    // There is nothing to lose before the first connection.
    if (this.link) super.drop()
    Object.assign(this, { searching: 'no', battle: undefined })
  }

  notice(name, arg) {
    if (name === 'matchmakingError') this.searching = 'no'
    if (name !== 'matchSuccess' || this.searching === 'yes') super.notice(name, arg)
  }

  /** Queueing forfeits a battle that the client has forgotten. */
  queue() {
    this.player.forfeitedAt = performance.now()
    return this.ask('joinMatchmaking', this.player.schema, () => (this.searching = 'yes'))
  }
}
