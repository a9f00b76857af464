// One Socket.IO connection. Acks and pushes reach their handlers in the order in which they arrived.

import { open } from '../player.mjs'
import { within } from '../wait.mjs'
import { Finding } from './finding.mjs'

/** The server holds back a query for up to 30 s while a battle moves to another node. */
const ANSWER_MS = 40_000
/** @typedef {{status: 'SUCCESS' | 'ERROR' | 'LOST', data?: any, code?: string, details?: string}} Answer */
/** @type {Answer} */
const LOST = { status: 'LOST' }

export class Link {
  #socket
  #unanswered = new Set()

  /**
   * @param {string} url
   * @param {Record<string, string>} query
   * @param {string} transport
   * @param {{push: (name: string, arg: any) => void, lost: (reason: string) => void}} handlers
   */
  constructor(url, query, transport, { push, lost }) {
    /** Resolves to nothing, or to the reason why the connection was rejected. */
    this.rejection = new Promise(resolve => {
      this.#socket = open(url, query, { transports: [transport], reconnection: false })
        .once('connect', () => resolve(undefined))
        .once('connect_error', error => resolve(error.message))
        .onAny((name, arg) => name === 'ping' || push(name, arg))
        .once('disconnect', reason => {
          this.#abandon()
          lost(reason)
        })
    })
  }

  get isOpen() {
    return this.#socket.connected
  }

  /**
   * @param {string} name
   * @param {any} [payload]
   * @param {(answer: Answer) => void} [onAnswer] runs before any later push is handled
   * @returns {Promise<Answer>}
   */
  async ask(name, payload, onAnswer) {
    if (!this.isOpen) return LOST
    const answered = new Promise(resolve => {
      this.#unanswered.add(resolve)
      this.#socket.emit(name, ...(payload === undefined ? [] : [payload]), answer => {
        if (!this.#unanswered.delete(resolve)) return
        onAnswer?.(answer)
        resolve(answer)
      })
    })
    return await within(`ack of ${name}`, answered, ANSWER_MS).catch(error => {
      throw new Finding('protocol', 'no-ack', error.message)
    })
  }

  /** Closes the transport without leaving the namespace, as a lost connection does. No handler runs afterwards. */
  cut() {
    this.#socket.offAny().off('disconnect')
    this.#abandon()
    this.#socket.io.engine?.close()
  }

  #abandon() {
    for (const resolve of this.#unanswered) resolve(LOST)
    this.#unanswered.clear()
  }
}
