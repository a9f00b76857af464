/** Error thrown when the server rejects a request or the client is closed. */
export class BattleError extends Error {
  name = 'BattleError'

  /**
   * @param {string} what The request that failed.
   * @param {string} code The machine-readable error code.
   * @param {string} [details]
   * @param {number} [retryAfter] With `CLUSTER_BUSY`, the seconds after which to try again.
   */
  constructor(what, code, details = '', retryAfter) {
    super(`${what}: ${[code, details].filter(Boolean).join(': ')}`)
    this.code = code
    this.details = details
    if (retryAfter !== undefined) this.retryAfter = retryAfter
  }
}

/** @param {unknown} error @param {string} code */
export const hasCode = (error, code) => error instanceof BattleError && error.code === code
