// What a studio would write by hand around its rules: check the choice, play it, store the state, and send each seat its
// view, its choices and its messages. It has no accounts, clocks, reconnection, reports or failover.

import rules from './rules.js'

export class Table {
  #sockets = []
  #state = rules.start([{}, {}])
  #store

  /** @param {(state: string) => unknown} store Nothing is sent before its promise resolves. */
  constructor(store) {
    this.#store = store
  }

  /** Seats a player, and returns the handler of their messages. @param {{ send: (text: string) => void }} socket */
  join(socket) {
    const seat = this.#sockets.push(socket) - 1
    if (seat === 1) this.#send([])
    return text => this.#play(seat, text)
  }

  async #play(seat, text) {
    if (!rules.choices(this.#state, seat).some(it => JSON.stringify(it) === text)) throw new Error(`not offered: ${text}`)
    const told = []
    rules.choose(this.#state, seat, JSON.parse(text), (to, type, data) => told.push({ to, type, data }))
    await this.#store(JSON.stringify(this.#state))
    this.#send(told)
  }

  #send(told) {
    for (const [seat, socket] of this.#sockets.entries()) {
      const [view, choices] = [rules.view(this.#state, seat), rules.choices(this.#state, seat)]
      socket.send(JSON.stringify({ view, choices, told: told.filter(it => it.to === 'all' || it.to === seat) }))
    }
  }
}
